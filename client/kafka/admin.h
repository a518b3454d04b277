/*
 * Kafka's admin requests. librdkafka's mock cluster has none of them, so the tests link their own version of this module.
 * The calls block, work on any handle and thread, and return 0, or -1 with `error`.
 */
#ifndef CLIENT_KAFKA_ADMIN_H
#define CLIENT_KAFKA_ADMIN_H

#include <stdbool.h>
#include <stdint.h>

#include "client/kafka/handle.h"

/* In the other order, Kafka would delete the old records. */
#define KAFKA_COMPACTED_ADVICE "first set retention.ms and retention.bytes to -1, and then cleanup.policy=delete"

/* max.message.bytes of new topics: 9 MiB, which has room for the broker's largest record. */
#define KAFKA_MESSAGE_BYTES "9437184"
/* The value that lifts a limit of a topic. */
#define KAFKA_UNLIMITED "9223372036854775807"
/* An upper limit of what Kafka adds to a record that is alone in its batch. */
enum { KAFKA_OVERHEAD_BYTES = 74 };

struct kafka_topic {
	int32_t partitions;
	int32_t replicas;	/* the smallest count of any partition; Kafka caps min.insync.replicas at this */
	bool compacted;
	int64_t max_message_bytes;
	int64_t min_insync_replicas;
	int64_t flush_messages;
	int64_t retention_ms;	/* -1: unlimited */
	int64_t retention_bytes;
};

/* A missing topic fails with RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART. */
int kafka_admin_describe_topic(rd_kafka_t *handle, const char *topic, struct kafka_topic *description, int timeout_ms,
    struct kafka_error *error);

/*
 * Creates the topic with unlimited retention, no compaction and the cluster's default replica count, and describes it as soon
 * as the nodes know it. If the cluster allows it, the topic is durable and takes any timestamp. An existing topic is no error.
 */
int kafka_admin_create_topic(rd_kafka_t *handle, const char *topic, int32_t partitions, struct kafka_topic *description,
    int timeout_ms, struct kafka_error *error);

/* Raises the partition's start offset to `start`. */
int kafka_admin_delete_records(rd_kafka_t *handle, const char *topic, int32_t partition, int64_t start, int timeout_ms,
    struct kafka_error *error);

#endif
