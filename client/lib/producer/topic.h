/* Topic handles, for the threaded producer. logbroker.h declares the other functions of topic.c. */
#ifndef CLIENT_LIB_TOPIC_H
#define CLIENT_LIB_TOPIC_H

#include "client/lib/logbroker.h"

/* Like lb_topic_open for a topic that is not open yet, but uses the caller's metadata and never waits. */
enum lb_code lb_topic_add(struct lb_topic **opened, struct lb_producer *producer, const struct lb_topic_metadata *found,
    struct lb_error *error);

#endif
