/* See buffer.h. */
#include "client/gateway/buffer.h"

#include <stdlib.h>
#include <string.h>

#include "client/gateway/site.h"

enum { FIRST_BYTES = 512 };

static int64_t used_bytes;
static bool was_short;

static bool
may_grow(size_t from, size_t to)
{
	bool fits = used_bytes + (int64_t)(to - from) <= site.rules->buffer_bytes / (to > BUFFER_SMALL_BYTES ? 2 : 1);

	was_short |= !fits;
	return fits;
}

bool
buffer_fits(size_t bytes)
{
	return may_grow(0, bytes);
}

static bool
resize_buffer(struct buffer *buffer, size_t capacity)
{
	uint8_t *bytes = realloc(buffer->bytes, capacity);

	if (bytes == NULL) {
		was_short = true;
		return false;
	}
	site.board->buffer_bytes = used_bytes += (int64_t)(capacity - buffer->capacity);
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
	return buffer_reserve(buffer, buffer->size + size) && buffer_force(buffer, bytes, size);
}

void
buffer_free(struct buffer *buffer)
{
	if (buffer->capacity > 0)
		site.board->buffer_bytes = used_bytes -= (int64_t)buffer->capacity;
	free(buffer->bytes);
	*buffer = (struct buffer){ 0 };
}

bool
buffer_was_short(void)
{
	bool result = was_short;

	was_short = false;
	return result;
}
