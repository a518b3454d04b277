/* Recently fetched records in the format of FETCH answers, and their times. All readers share it. Drops the oldest when full. */
#ifndef CLIENT_KAFKA_SERVE_CACHE_H
#define CLIENT_KAFKA_SERVE_CACHE_H

#include "client/kafka/serve/served.h"

enum { CACHE_BYTES = 32 * MIB };

struct cache_chunk;

struct cache_span {
	size_t bytes;
	int64_t next;		/* the first offset after the chunks that were read */
	const char *unreadable;	/* why the protocol cannot carry that offset, or NULL */
};

/* Offsets with the same time. */
struct cache_run {
	int64_t first, end;
	int64_t time_ms;	/* as in a TIMES answer, but a bound may be in the future */
};

void cache_open(void);

/* `*filling` is the chunk that the caller added to last, or NULL. The cache keeps it up to date. */
void cache_add(struct cache_chunk **filling, const struct served_partition *partition, int64_t offset, const void *payload,
    size_t bytes, int64_t time_ms);
/* `reason` must be a constant. The offsets were written by `latest_ms`. */
void cache_add_unreadable(const struct served_partition *partition, int64_t offset, int64_t end, const char *reason,
    int64_t latest_ms);
/* Returns the first offset from `offset` on that is not known to be unreadable. */
int64_t cache_skip_unreadable(const struct served_partition *partition, int64_t offset);

/* Copies consecutive records, cut at `max_bytes`. With `to` NULL it only measures them. */
struct cache_span cache_read(const struct served_partition *partition, int64_t offset, uint8_t *to, size_t max_bytes);
/* Fills `runs` with the times of the consecutive cached offsets from `offset` on. Returns their count. */
int32_t cache_read_times(const struct served_partition *partition, int64_t offset, struct cache_run *runs, int32_t max_count);

#endif
