/* A librdkafka handle that knows the served topics. Opening and closing block. */
#ifndef CLIENT_KAFKA_SERVE_UPLINK_H
#define CLIENT_KAFKA_SERVE_UPLINK_H

#include "client/kafka/serve/served.h"
#include "client/kafka/settings.h"

enum { UPLINK_TIMEOUT_MS = 2000 };
/*
 * librdkafka counts a partition's commands in 31 bits, and ignores them after the overflow. A cycle has at most two commands for
 * a partition: pause and resume, start and stop, or a seek. The owner renews an old handle, and never uses one past the maximum.
 */
enum { UPLINK_OLD_CYCLES = 500000000, UPLINK_MAX_CYCLES = 1000000000 };
extern int32_t uplink_first_cycle;	/* 0; tests raise it */

struct uplink {
	rd_kafka_t *handle;		/* NULL while it is closed */
	rd_kafka_queue_t *queue;	/* delivery reports, or fetched records */
	rd_kafka_topic_t **topics;
	int32_t cycles;			/* the owner counts them */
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
