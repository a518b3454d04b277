/* Executes the current request of a session. Each function returns true when it is done, and false when it waits. */
#ifndef CLIENT_KAFKA_SERVE_REQUESTS_H
#define CLIENT_KAFKA_SERVE_REQUESTS_H

#include "client/kafka/serve/session.h"

void requests_parse(struct call *call, size_t bytes);
bool requests_execute(struct session *session);

/* In metadata.c, fetch.c, find.c and times.c. The session has no writes in flight. */
bool requests_metadata(struct session *session);
bool requests_fetch(struct session *session, struct served_partition *partition);
bool requests_find(struct session *session, struct served_partition *partition);
bool requests_times(struct session *session, struct served_partition *partition);

void requests_open_find(void);
/* Counts the readers that have not reached the end. They share the cache for reading ahead. */
void requests_set_behind(struct session *session, bool behind);

#endif
