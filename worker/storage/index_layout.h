/* The sizes of an index file's parts, for the modules that read and write it. index_file.h has the drawing. */
#ifndef WORKER_INDEX_LAYOUT_H
#define WORKER_INDEX_LAYOUT_H

#include <stdint.h>

#include "common/bytes.h"
#include "worker/storage/index.h"

enum {
	HEADER_BYTES = 28,
	HEAD_BYTES = 52,	/* of a chunk, without its number of time marks */
	MARK_BYTES = 16,
	SUM_BYTES = 4,
	COUNT_BYTES = 4,
	RANGE_BYTES = 32 + SUM_BYTES,
};

#define HAS_TIMES (UINT32_C(1) << 31)

/* The bytes of a chunk after its last mark. */
static inline int64_t
index_layout_trailer_bytes(int64_t time_count)
{
	return time_count * MARK_BYTES + (time_count > 0 ? RANGE_BYTES : 0) + SUM_BYTES;
}

static inline struct index_mark
index_layout_get_mark(const uint8_t *p)
{
	return (struct index_mark){ bytes_get_i64(p), bytes_get_i64(p + 8) };
}

static inline struct time_mark
index_layout_get_time_mark(const uint8_t *p)
{
	return (struct time_mark){ bytes_get_i64(p), bytes_get_i64(p + 8) };
}

#endif
