/* See buffer.h. */
#include "client/gateway/buffer.h"

#include <malloc.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "client/gateway/site.h"

enum { FIRST_BYTES = 512, TRIM_BYTES = 4 * 1024 * 1024 };

static int64_t used_bytes, held_bytes;	/* memory of buffers, and of connections to the broker */
static int64_t recent_peak, old_peak;	/* the highest total since the last sweep, and since the last trim */
static bool was_short;

static bool
may_add(size_t bytes, bool within_half)
{
	int64_t budget = site.rules->buffer_bytes;
	bool fits = used_bytes + (int64_t)bytes <= (within_half ? budget / 2 : budget - held_bytes);

	was_short |= !fits;
	return fits;
}

static bool
may_grow(size_t from, size_t to)
{
	return may_add(to - from, to > BUFFER_SMALL_BYTES);
}

bool
buffer_fits(size_t bytes)
{
	return may_grow(0, bytes);
}

bool
buffer_is_ample(void)
{
	return used_bytes < site.rules->buffer_bytes / 4;
}

static void
count_bytes(int64_t *counter, size_t from, size_t to)
{
	*counter += (int64_t)to - (int64_t)from;
	site.board->buffer_bytes = used_bytes + held_bytes;
	recent_peak = MAX(recent_peak, used_bytes + held_bytes);
	old_peak = MAX(old_peak, used_bytes + held_bytes);
}

/* Returns free memory to the system if the use has fallen well below its peak, to `level`. */
static void
trim_heap(int64_t level)
{
	if (old_peak - level < TRIM_BYTES)
		return;
	malloc_trim(0);
	old_peak = level;
}

static bool
resize_buffer(struct buffer *buffer, size_t capacity)
{
	uint8_t *bytes;

	/* Large buffers may take half of the budget in new pages, because they do not fit the gaps that small ones have left. */
	if (capacity > BUFFER_SMALL_BYTES && old_peak - (used_bytes + held_bytes) > site.rules->buffer_bytes / 2)
		trim_heap(used_bytes + held_bytes);
	bytes = realloc(buffer->bytes, capacity);
	if (bytes == NULL) {
		was_short = true;
		return false;
	}
	count_bytes(&used_bytes, buffer->capacity, capacity);
	buffer->bytes = bytes;
	buffer->capacity = capacity;
	return true;
}

bool
buffer_reserve(struct buffer *buffer, size_t capacity)
{
	size_t rounded = FIRST_BYTES;

	if (capacity <= buffer->capacity)
		return true;
	while (rounded < capacity)
		rounded *= 2;
	return may_grow(buffer->capacity, rounded) && resize_buffer(buffer, rounded);
}

bool
buffer_reserve_copy(struct buffer *buffer, size_t capacity)
{
	return may_add(capacity, false) && resize_buffer(buffer, capacity);
}

bool
buffer_force(struct buffer *buffer, const void *bytes, size_t size)
{
	if (size == 0)
		return true;
	if (buffer->size + size > buffer->capacity && !resize_buffer(buffer, buffer->size + size))
		return false;
	memcpy(buffer->bytes + buffer->size, bytes, size);
	buffer->size += size;
	return true;
}

bool
buffer_append(struct buffer *buffer, const void *bytes, size_t size)
{
	if (buffer->size + size > buffer->capacity && !buffer_reserve(buffer, buffer->size + size))
		return false;
	return buffer_force(buffer, bytes, size);
}

void
buffer_free(struct buffer *buffer)
{
	if (buffer->capacity > 0)
		count_bytes(&used_bytes, buffer->capacity, 0);
	free(buffer->bytes);
	*buffer = (struct buffer){ 0 };
}

void
buffer_count(int64_t bytes)
{
	count_bytes(&used_bytes, (size_t)MAX(-bytes, 0), (size_t)MAX(bytes, 0));
}

bool
buffer_may_hold(size_t held, size_t bytes, bool writes)
{
	return bytes <= held || held_bytes + (int64_t)(bytes - held) <= site.rules->buffer_bytes / (writes ? 4 : 8);
}

void
buffer_hold(size_t *held, size_t bytes)
{
	if (*held != bytes)
		count_bytes(&held_bytes, *held, bytes);
	*held = bytes;
}

void
buffer_sweep(void)
{
	trim_heap(recent_peak);
	recent_peak = used_bytes + held_bytes;
}

bool
buffer_was_short(void)
{
	bool result = was_short;

	was_short = false;
	return result;
}
