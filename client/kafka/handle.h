/* librdkafka's handles, their log, and blocking queries. Any thread may call these functions. */
#ifndef CLIENT_KAFKA_HANDLE_H
#define CLIENT_KAFKA_HANDLE_H

#include <stdbool.h>
#include <stdint.h>

#include <librdkafka/rdkafka.h>

#define KAFKA_CONNECT_ADVICE "; check that Kafka runs, and check bootstrap.servers and the TLS and SASL settings"
/* Only the mirror's fillers have this key. Copied records have no key. */
#define KAFKA_FILLER_KEY "logbroker-filler"
/* Fillers must not be newer than the first real records, or Kafka's time index would give wrong results. */
enum { KAFKA_FILLER_TIME_MS = 1 };

/* Why a call failed. The text names the topic and holds no secret. The caller decides whether to log it. */
struct kafka_error {
	rd_kafka_resp_err_t code;
	char text[768];
};

/* Identifies a record, to compare the last one of a Kafka partition with the broker's. */
struct kafka_fingerprint {
	int64_t offset;
	size_t bytes;
	uint32_t crc;
	bool keyed;
	int64_t time_ms;
};

/*
 * Consumes `conf`, which comes from kafka_settings_build() and may have the caller's callbacks. librdkafka's warnings and
 * errors go to the log at a limited rate, without polling. Logs and returns NULL on failure (KAFKA_EXIT_USAGE).
 */
rd_kafka_t *kafka_handle_open(rd_kafka_type_t type, rd_kafka_conf_t *conf);
/* Waits a few seconds at most, because rd_kafka_destroy() can hang in rare cases. */
void kafka_handle_close(rd_kafka_t *handle);

/* Returns 0, or -1 with `error`. `replicas` is the smallest replica count of the partitions. */
int kafka_handle_query_partitions(rd_kafka_t *handle, const char *topic, int32_t *partitions, int32_t *replicas, int timeout_ms,
    struct kafka_error *error);

/* Finds the first offset at or after a time, or -1. `time_ms` may be RD_KAFKA_OFFSET_END. */
rd_kafka_resp_err_t kafka_handle_query_offset(rd_kafka_t *handle, const char *topic, int32_t partition, int64_t time_ms,
    int64_t *offset, int timeout_ms);

/* Use this instead of rd_kafka_query_watermark_offsets(), which ignores its timeout while the leader is silent. */
rd_kafka_resp_err_t kafka_handle_query_watermarks(rd_kafka_t *handle, const char *topic, int32_t partition, int64_t *start,
    int64_t *end, int timeout_ms);

/* Like rd_kafka_consume_start(), but first discards what an earlier read has left. The partition must be stopped. */
int kafka_handle_start_reading(rd_kafka_topic_t *topic, int32_t partition, int64_t offset);
/* Returns the next record or error of a partition that is being consumed, or NULL after the timeout. The caller destroys it. */
rd_kafka_message_t *kafka_handle_await_message(rd_kafka_t *handle, rd_kafka_topic_t *topic, int32_t partition, int timeout_ms);
/* Reads the first record at or after `offset`. */
rd_kafka_resp_err_t kafka_handle_read_fingerprint(rd_kafka_t *handle, const char *topic, int32_t partition, int64_t offset,
    struct kafka_fingerprint *record, int timeout_ms);
bool kafka_fingerprint_matches(const struct kafka_fingerprint *record, const void *payload, size_t bytes);
bool kafka_message_is_filler(const rd_kafka_message_t *message);

/*
 * A partition accepts any sequence number from a producer that it does not know or has forgotten. If it rejected the first
 * batch, it would store the second in its place. So only one record may be in flight while this function returns true.
 * `acknowledged_ns` is the time of the partition's last acknowledgement to this producer, or 0.
 */
enum { KAFKA_FORGET_S = 5 };
bool kafka_producer_is_forgotten(int64_t acknowledged_ns);

/* Sets `error` to "cannot ACTION Kafka topic 'TOPIC': DETAIL" and returns -1. `detail` may be NULL. */
int kafka_error_set(struct kafka_error *error, rd_kafka_resp_err_t code, const char *action, const char *topic,
    const char *detail);
/* KAFKA_EXIT_UNREACHABLE if a retry may succeed, otherwise KAFKA_EXIT_REFUSED. */
int kafka_error_exit_code(rd_kafka_resp_err_t code);

#endif
