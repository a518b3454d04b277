/*
 * Writes requests to Kafka in order and checks the delivered offsets. Records never time out in librdkafka, because later ones
 * could then overtake them. Any failure ends all writes in flight, and a new producer replaces the old one.
 *
 * Kafka stores each of its batches at consecutive offsets, but another writer can come between two batches. So with --shared, a
 * partition's writes go in rounds. A round has whole writes and becomes one batch; the next begins when it is acknowledged.
 *
 * Each round ages the producer (renewal.h). Its successor takes over each partition that has no record in flight.
 * So a renewal fails no write, and a partition without a leader delays no other.
 */
#ifndef CLIENT_KAFKA_SERVE_DELIVERY_H
#define CLIENT_KAFKA_SERVE_DELIVERY_H

#include "client/kafka/serve/quota.h"
#include "client/kafka/serve/served.h"

enum write_outcome {
	WRITE_PENDING,
	WRITE_STORED,
	WRITE_FAILED,		/* nothing is stored */
	WRITE_UNKNOWN,		/* a prefix may be stored, or all of it at offsets that no answer can express */
};

/* One PRODUCE. */
struct write {
	struct served_partition *partition;
	struct codec_request request;
	uint8_t *frame;		/* this module frees it and releases the allocation */
	struct allocation allocation;
	struct waiter *owner;	/* woken when the write ends; if it is NULL, this module frees the write */
	STAILQ_ENTRY(write) in_owner;
	int64_t started_ns;
	enum write_outcome outcome;
	int64_t base_offset;

	/* Private to delivery.c. */
	TAILQ_ENTRY(write) entry;
	int64_t known_end;
	int32_t enqueued, delivered;
	bool chosen;		/* it belongs to the round that is about to begin */
	bool misplaced, uncertain;
};

void delivery_open(void);
/*
 * Returns false if the waiter must wait. Otherwise the caller may submit one write. A conditional write waits for the earlier
 * writes of its partition, because Kafka could store it in the place of one that fails.
 */
bool delivery_admit(const struct served_partition *partition, bool conditional, struct waiter *waiter);
void delivery_submit(struct write *write);
/* True during the first write after a pause, which reaches Kafka in two parts. The readers are woken when it ends. */
bool delivery_is_splitting(const struct served_partition *partition);
bool delivery_is_writing(const struct served_partition *partition);
bool delivery_is_idle(void);
/* The offset that the next write gets, counting those in flight. It is only as certain as the partition's end. */
int64_t delivery_accepted_end(const struct served_partition *partition);
/* Returns when the current producer was opened, or 0 if it has failed and is not yet replaced. */
int64_t delivery_opened_ns(void);

#endif
