/*
 * Fills the cache from Kafka and wakes the readers. A librdkafka handle has one position in each partition, and one long poll
 * delays all its partitions. So there are two handles: one follows the ends, and readers of older records take turns on the other.
 */
#ifndef CLIENT_KAFKA_SERVE_STREAMS_H
#define CLIENT_KAFKA_SERVE_STREAMS_H

#include "client/kafka/serve/served.h"

void streams_open(void);

/*
 * Starts to load about `bytes` bytes from `offset` on, or one record if `bytes` is 0.
 * Call it again after each wake-up, because the stream may have served another reader.
 */
void streams_load(struct served_partition *partition, int64_t offset, size_t bytes);
/* Extends the read-ahead after a reader has taken `bytes` bytes at `offset`. */
void streams_extend(const struct served_partition *partition, int64_t offset, size_t bytes);
bool streams_is_following(const struct served_partition *partition);
/* When Kafka last refused to fetch at `offset`, or 0. */
int64_t streams_failed_ns(const struct served_partition *partition, int64_t offset);

#endif
