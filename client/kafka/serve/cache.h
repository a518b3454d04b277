/* Recently fetched records in the format of FETCH answers, shared by all readers. Drops the oldest when it is full. */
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

void cache_open(void);

/* `*filling` is the chunk that the caller added to last, or NULL. The cache keeps it up to date. */
void cache_add(struct cache_chunk **filling, const struct served_partition *partition, int64_t offset, const void *payload,
    size_t bytes);
/* `reason` must be a constant. */
void cache_add_unreadable(const struct served_partition *partition, int64_t offset, int64_t end, const char *reason);
/* The first offset from `offset` on that is not known to be unreadable. */
int64_t cache_skip_unreadable(const struct served_partition *partition, int64_t offset);

/* Copies consecutive records, cut at `max_bytes`. With `to` NULL it only measures them. */
struct cache_span cache_read(const struct served_partition *partition, int64_t offset, uint8_t *to, size_t max_bytes);

#endif
