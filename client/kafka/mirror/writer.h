/*
 * An idempotent Kafka producer that checks each delivered offset, and never sends a batch again.
 *
 * Kafka expires a producer by the timestamps of its records, and these are old. So it may store a repeated batch twice.
 * After a failed request the mirror closes its writers, and looks up Kafka's end as it does at startup.
 */
#ifndef CLIENT_KAFKA_MIRROR_WRITER_H
#define CLIENT_KAFKA_MIRROR_WRITER_H

#include "client/kafka/mirror/pairs.h"

struct writer {
	struct mirror *mirror;
	rd_kafka_t *handle;
	rd_kafka_topic_t **topics;	/* one for each pair */
	bool fillers;			/* this writer sends fillers: compressed, and with their key */
	int64_t queued_bytes;
	int64_t polled_ns;		/* the time of the last poll; it avoids reading the clock for each record */
	int failure;			/* the exit code of the first failed delivery */
};

int writer_open(struct writer *writer, struct mirror *mirror, bool fillers);
/* Drops the queued records, and zeroes the writer. Accepts a zeroed writer. */
void writer_close(struct writer *writer);

/* Returns how many records the pair may send now: 0, 1 or WRITER_BURST. Their total size must not exceed one fetch. */
enum { WRITER_BURST = 120000 };
int64_t writer_get_allowance(const struct writer *writer, const struct pair *pair);
/* Copies and queues the pair's next record. */
int writer_send(struct writer *writer, struct pair *pair, const struct lb_record *record, int64_t timestamp_ms);
/* Handles delivery reports, and waits up to `timeout_ms` for the first. A failure is permanent. Accepts a zeroed writer. */
int writer_poll(struct writer *writer, int timeout_ms);
/* Stops both writers: they drop their queues, and wait only for the requests in flight. Any thread may call it. */
void writer_interrupt(struct mirror *mirror);
/* How long a partition may wait for an acknowledgement before the caller must interrupt the writers. */
int writer_get_ack_timeout_ms(const struct mirror *mirror);

#endif
