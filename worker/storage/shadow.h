/*
 * A copy in memory of adjacent, unflushed records of a segment. The journal and the readers take these records from here. The
 * page cache cannot serve them: after a failed write-back the kernel may drop them, and replay truncates the file, which also
 * zeroes pages that sendfile has queued in a socket. Only for the thread that owns the segment.
 */
#ifndef WORKER_SHADOW_H
#define WORKER_SHADOW_H

#include <stdbool.h>

#include "common/record.h"
#include "worker/storage/index.h"

/* Up to this size, an answer from the shadow is one system call. A shadow that only serves followers is no larger. */
enum { SHADOW_RECENT_BYTES = 16 * 1024 };

/* A zeroed shadow is empty. */
struct shadow {
	struct index_mark begin, end;
	uint8_t *records;
	size_t capacity;
};

/* Adds the records from `begin` to `end`. Unless they continue the shadow, they replace it. Returns 0, or -1 with ENOMEM. */
int shadow_add(struct shadow *shadow, const uint8_t *records, struct index_mark begin, struct index_mark end);

/* Frees the records before `at`. */
void shadow_drop_before(struct shadow *shadow, struct index_mark at);
void shadow_free(struct shadow *shadow);

/* Moves `at` from a mark at or before `offset` to that offset. Returns false if the shadow neither holds it nor ends there. */
bool shadow_seek(const struct shadow *shadow, enum record_format format, int64_t offset, struct index_mark *at);

/* Returns the number of bytes from `position` to the end of the shadow; 0 if the position is outside. */
static inline int64_t
shadow_bytes_from(const struct shadow *shadow, int64_t position)
{
	return position >= shadow->begin.position && position < shadow->end.position ? shadow->end.position - position : 0;
}

static inline const uint8_t *
shadow_at(const struct shadow *shadow, int64_t position)
{
	return shadow->records + (position - shadow->begin.position);
}

#endif
