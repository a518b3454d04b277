/*
 * Memory for requests and unsent answers, from one budget: buffer_bytes. Large buffers may fill only half of it, so that small
 * requests are served while large ones are refused.
 */
#ifndef GATEWAY_BUFFER_H
#define GATEWAY_BUFFER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { BUFFER_SMALL_BYTES = 64 * 1024 };

#define BUFFER_USED_UP "the gateway's memory is in use"

struct buffer {
	uint8_t *bytes;
	size_t size, capacity;
};

/* Would the budget allow a new buffer of that size? */
bool buffer_fits(size_t bytes);

/* Is less than a quarter of the budget in use? Only then may a page grow beyond its usual size. */
bool buffer_is_ample(void);

/* Both return false if the budget or the memory is used up. */
bool buffer_reserve(struct buffer *buffer, size_t capacity);
bool buffer_append(struct buffer *buffer, const void *bytes, size_t size);

/* Appends even beyond the budget, for the rest of an answer that has begun. Returns false if memory is out. */
bool buffer_force(struct buffer *buffer, const void *bytes, size_t size);

/* Reserves exactly `capacity` for the copy of a buffer that the caller then frees at once. The copy may use the whole budget. */
bool buffer_reserve_copy(struct buffer *buffer, size_t capacity);

void buffer_free(struct buffer *buffer);

/* Counts other memory of a request in the budget, or with a negative number releases it. Ask buffer_fits first. */
void buffer_count(int64_t bytes);

/*
 * These two account for the memory that the library keeps for a connection to the broker. buffer_hold changes *held to `bytes`,
 * even beyond the budget. Connections may hold a quarter of it; connections for reads stop at an eighth.
 */
bool buffer_may_hold(size_t held, size_t bytes, bool writes);
void buffer_hold(size_t *held, size_t bytes);

/* Returns free memory to the system after the use has fallen. Call it every second. */
void buffer_sweep(void);

/* Has the budget refused something since the last call? */
bool buffer_was_short(void);

#endif
