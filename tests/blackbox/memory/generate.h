/* Writes a segment and its index in the released format, as if a broker had run for weeks. Exits on any error. */
#ifndef TESTS_MEMORY_GENERATE_H
#define TESTS_MEMORY_GENERATE_H

#include <stdint.h>

enum { GENERATE_FIRST_SECOND = 1600000000, GENERATE_CHUNK_RECORDS = 5 };

/* The record at offset N was appended N seconds after GENERATE_FIRST_SECOND. Its payload is the same in every record. */
struct generate_shape {
	int64_t records;
	int64_t record_bytes;	/* with the header; from 9 to 4096 */
	int64_t interval_bytes;	/* between the marks of the index */
	int64_t small_chunks;	/* chunks since the last compaction; one large chunk holds the earlier records, at least one */
};

void generate_segment(const char *directory, int64_t base, const struct generate_shape *shape);

#endif
