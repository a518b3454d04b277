#include "client/kafka/serve/cache.h"

#include <stdlib.h>
#include <sys/param.h>

enum { CHUNK_MIN_BYTES = 4 * KIB, CHUNK_MAX_BYTES = 64 * KIB };

/* Consecutive records. Chunks may overlap. */
struct cache_chunk {
	LIST_ENTRY(cache_chunk) in_partition;
	STAILQ_ENTRY(cache_chunk) by_age;
	struct cache_chunk **filling;
	int64_t first, end;
	const char *unreadable;	/* why these offsets have no records, or NULL */
	int64_t mark_offset;	/* the last lookup; the next one is usually near it */
	size_t mark_position;
	size_t bytes, capacity;
	uint8_t data[];
};

static LIST_HEAD(, cache_chunk) *partitions;
static STAILQ_HEAD(, cache_chunk) chunks = STAILQ_HEAD_INITIALIZER(chunks);
static size_t used_bytes;

void
cache_open(void)
{
	partitions = loop_check(calloc((size_t)served.partition_count, sizeof(*partitions)));
}

static void
drop_oldest(void)
{
	struct cache_chunk *chunk = STAILQ_FIRST(&chunks);

	STAILQ_REMOVE_HEAD(&chunks, by_age);
	LIST_REMOVE(chunk, in_partition);
	if (chunk->filling != NULL && *chunk->filling == chunk)
		*chunk->filling = NULL;
	used_bytes -= chunk->capacity;
	free(chunk);
}

static struct cache_chunk *
add_chunk(const struct served_partition *partition, int64_t offset, size_t capacity)
{
	struct cache_chunk *chunk;

	while (used_bytes + capacity > CACHE_BYTES && !STAILQ_EMPTY(&chunks))
		drop_oldest();
	chunk = loop_check(malloc(sizeof(*chunk) + capacity));
	*chunk = (struct cache_chunk){ .first = offset, .end = offset, .mark_offset = offset, .capacity = capacity };
	LIST_INSERT_HEAD(&partitions[partition->index], chunk, in_partition);
	STAILQ_INSERT_TAIL(&chunks, chunk, by_age);
	used_bytes += capacity;
	return chunk;
}

void
cache_add(struct cache_chunk **filling, const struct served_partition *partition, int64_t offset, const void *payload, size_t bytes)
{
	enum record_format format = (enum record_format)partition->topic->log.record_format;
	size_t encoded = record_header_bytes(format) + bytes;
	struct cache_chunk *chunk = *filling;

	if (chunk == NULL || chunk->end != offset || encoded > chunk->capacity - chunk->bytes) {
		size_t capacity = chunk == NULL ? CHUNK_MIN_BYTES : MIN(2 * chunk->capacity, CHUNK_MAX_BYTES);

		chunk = add_chunk(partition, offset, MAX(capacity, encoded));
		chunk->filling = filling;
		*filling = chunk;
	}
	record_put(chunk->data + chunk->bytes, format, payload, bytes);
	chunk->bytes += encoded;
	chunk->end++;
}

void
cache_add_unreadable(const struct served_partition *partition, int64_t offset, int64_t end, const char *reason)
{
	struct cache_chunk *chunk = add_chunk(partition, offset, CHUNK_MIN_BYTES);

	chunk->end = end;
	chunk->unreadable = reason;
}

static struct cache_chunk *
find_chunk(const struct served_partition *partition, int64_t offset)
{
	struct cache_chunk *chunk = offset < partition->end ? LIST_FIRST(&partitions[partition->index]) : NULL;

	while (chunk != NULL && (offset < chunk->first || offset >= chunk->end))
		chunk = LIST_NEXT(chunk, in_partition);
	return chunk;
}

int64_t
cache_skip_unreadable(const struct served_partition *partition, int64_t offset)
{
	for (const struct cache_chunk *chunk; (chunk = find_chunk(partition, offset)) != NULL && chunk->unreadable != NULL;)
		offset = chunk->end;
	return offset;
}

static size_t
find_position(struct cache_chunk *chunk, int64_t offset, enum record_format format)
{
	if (offset < chunk->mark_offset) {
		chunk->mark_offset = chunk->first;
		chunk->mark_position = 0;
	}
	for (; chunk->mark_offset < offset; chunk->mark_offset++)
		chunk->mark_position += record_header_bytes(format) + bytes_get_u32(chunk->data + chunk->mark_position);
	return chunk->mark_position;
}

struct cache_span
cache_read(const struct served_partition *partition, int64_t offset, uint8_t *to, size_t max_bytes)
{
	struct cache_span span = { .next = offset };
	struct cache_chunk *chunk;

	while (span.bytes < max_bytes && (chunk = find_chunk(partition, span.next)) != NULL) {
		size_t position, bytes;

		span.unreadable = chunk->unreadable;
		if (span.unreadable != NULL)
			break;
		position = find_position(chunk, span.next, (enum record_format)partition->topic->log.record_format);
		bytes = MIN(chunk->bytes - position, max_bytes - span.bytes);
		if (to != NULL)
			memcpy(to + span.bytes, chunk->data + position, bytes);
		span.bytes += bytes;
		span.next = chunk->end;
	}
	return span;
}
