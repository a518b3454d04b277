/* A librdkafka handle that knows the served topics. Opening and closing block. */
#ifndef CLIENT_KAFKA_SERVE_UPLINK_H
#define CLIENT_KAFKA_SERVE_UPLINK_H

#include "client/kafka/serve/served.h"
#include "client/kafka/settings.h"

enum { UPLINK_TIMEOUT_MS = 2000 };
extern int32_t uplink_first_cycle;	/* 0; tests raise it */

struct uplink {
	rd_kafka_t *handle;		/* NULL while it is closed */
	rd_kafka_queue_t *queue;	/* delivery reports, or fetched records */
	rd_kafka_topic_t **topics;
	int32_t cycles;			/* the owner counts them; see renewal.h */
	bool optional;			/* if it cannot open or Kafka does not answer it, it stays closed */
};

/*
 * `fixed` overrides the user's settings without an error, because the other verbs may need them.
 * librdkafka signals events on `wake_fd`, unless it is -1.
 */
void uplink_open(struct uplink *uplink, rd_kafka_type_t type, rd_kafka_conf_t *conf, const struct kafka_setting *fixed,
    int wake_fd);
/* Idempotent. */
void uplink_close(struct uplink *uplink);
rd_kafka_topic_t *uplink_topic(const struct uplink *uplink, const struct served_partition *partition);

#endif
