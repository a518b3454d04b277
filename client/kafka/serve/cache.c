#include "client/kafka/serve/cache.h"

#include <stdlib.h>
#include <sys/param.h>

enum { CHUNK_MIN_BYTES = 4 * KIB, CHUNK_MAX_BYTES = 64 * KIB };

/* The time of a chunk's records from `index` to the next stamp. */
struct stamp {
	uint32_t index;
	uint32_t second;	/* since 1970, or 0 if unknown */
};

/* Consecutive records. Their stamps grow backwards from the end of `data`. Chunks may overlap. */
struct cache_chunk {
	LIST_ENTRY(cache_chunk) in_partition;
	STAILQ_ENTRY(cache_chunk) by_age;
	struct cache_chunk **filling;
	int64_t first, end;
	const char *unreadable;	/* why these offsets have no records, or NULL */
	int64_t latest_ms;	/* unreadable offsets were written by this time */
	int64_t mark_offset;	/* the last lookup; the next one is usually near it */
	size_t mark_position;
	size_t bytes, capacity, stamp_count;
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

static struct stamp *
get_stamp(struct cache_chunk *chunk, size_t number)
{
	return (struct stamp *)(void *)(chunk->data + chunk->capacity) - 1 - number;
}

/* Rounds down, so that FIND with the result includes the record. A time that does not fit is probably not in milliseconds. */
static void
stamp_next_record(struct cache_chunk *chunk, int64_t time_ms)
{
	uint32_t second = time_ms >= 0 && time_ms / 1000 <= UINT32_MAX ? (uint32_t)(time_ms / 1000) : 0;

	if (chunk->stamp_count == 0 || get_stamp(chunk, chunk->stamp_count - 1)->second != second)
		*get_stamp(chunk, chunk->stamp_count++) = (struct stamp){ (uint32_t)(chunk->end - chunk->first), second };
}

void
cache_add(struct cache_chunk **filling, const struct served_partition *partition, int64_t offset, const void *payload, size_t bytes,
    int64_t time_ms)
{
	enum record_format format = (enum record_format)partition->topic->log.record_format;
	size_t encoded = record_header_bytes(format) + bytes, needed = encoded + sizeof(struct stamp);
	struct cache_chunk *chunk = *filling;

	if (chunk == NULL || chunk->end != offset ||
	    chunk->bytes + needed + chunk->stamp_count * sizeof(struct stamp) > chunk->capacity) {
		size_t capacity = chunk == NULL ? CHUNK_MIN_BYTES : MIN(2 * chunk->capacity, CHUNK_MAX_BYTES);

		chunk = add_chunk(partition, offset, MAX(capacity, roundup(needed, sizeof(struct stamp))));
		chunk->filling = filling;
		*filling = chunk;
	}
	stamp_next_record(chunk, time_ms);
	record_put(chunk->data + chunk->bytes, format, payload, bytes);
	chunk->bytes += encoded;
	chunk->end++;
}

void
cache_add_unreadable(const struct served_partition *partition, int64_t offset, int64_t end, const char *reason, int64_t latest_ms)
{
	struct cache_chunk *chunk = add_chunk(partition, offset, CHUNK_MIN_BYTES);

	chunk->end = end;
	chunk->unreadable = reason;
	chunk->latest_ms = latest_ms;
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

/* A gap at the end of the log gets no time bound, because a reader that stops at this gap has already read all records. */
static struct cache_run
find_run(const struct served_partition *partition, struct cache_chunk *chunk, int64_t offset)
{
	size_t low = 0, high = chunk->stamp_count;
	int64_t second;

	if (chunk->unreadable != NULL)
		return (struct cache_run){ offset, chunk->end, ~(chunk->end < partition->end ? chunk->latest_ms : INT64_MAX) };
	while (high - low > 1) {
		size_t middle = (low + high) / 2;

		if (chunk->first + get_stamp(chunk, middle)->index <= offset)
			low = middle;
		else
			high = middle;
	}
	second = get_stamp(chunk, low)->second;
	return (struct cache_run){ offset, high < chunk->stamp_count ? chunk->first + get_stamp(chunk, high)->index : chunk->end,
	    second > 0 ? second * 1000 : ~INT64_MAX };
}

int32_t
cache_read_times(const struct served_partition *partition, int64_t offset, struct cache_run *runs, int32_t max_count)
{
	int32_t count = 0;

	for (struct cache_chunk *chunk = find_chunk(partition, offset); chunk != NULL;) {
		struct cache_run run = find_run(partition, chunk, offset);

		if (count > 0 && runs[count - 1].time_ms == run.time_ms)
			runs[count - 1].end = run.end;
		else if (count < max_count)
			runs[count++] = run;
		else
			break;
		offset = run.end;
		if (offset == chunk->end)
			chunk = find_chunk(partition, offset);
	}
	return count;
}
