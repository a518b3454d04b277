/* The served topics, their settings in Kafka, and the state of their partitions. The set is fixed after the start. */
#ifndef CLIENT_KAFKA_SERVE_SERVED_H
#define CLIENT_KAFKA_SERVE_SERVED_H

#include "client/kafka/admin.h"
#include "client/kafka/serve/loop.h"
#include "client/kafka/serve/setup.h"

#define SERVED_DURABLE_ADVICE "set min.insync.replicas=2 with at least 2 replicas, or flush.messages=1, on the Kafka topic"

struct served_partition {
	const struct topic *topic;
	int32_t number;
	int32_t index;		/* in served.partitions; other modules index their own state with it */
	int64_t start, end;	/* -1 until Kafka has reported them; they never decrease */
	int64_t out_of_range;	/* an offset that Kafka has refused since the last offset query, or 0 */
	int64_t confirmed_ns;	/* all records that Kafka had received by this time are below `end` or have been reported */
	bool lost;		/* Kafka has lost records: closed until a restart */
	struct waiters readers;
};

struct served {
	const struct kafka_options *options;
	struct topics topics;
	struct served_partition *partitions;
	int32_t partition_count;
};

extern struct served served;

/* Checks the topics in Kafka and creates missing ones. Blocks. Returns an enum kafka_exit. */
int served_open(const struct kafka_options *options);

/* NULL if the topic is NULL or lacks the partition. */
struct served_partition *served_find(const struct topic *topic, int32_t number);
void served_raise_end(struct served_partition *partition, int64_t end);
void served_report_loss(struct served_partition *partition, int64_t kafka_end);

/* These follow changes in Kafka within a few seconds. */
bool served_is_durable(const struct topic *topic);
int64_t served_max_batch_bytes(const struct topic *topic);
int32_t served_max_record_bytes(const struct topic *topic);

#endif
