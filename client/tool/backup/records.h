/* Verifies the records of a segment as it is read, in blocks of any size. Does no I/O. */
#ifndef CLIENT_RECORDS_H
#define CLIENT_RECORDS_H

#include <stdbool.h>

#include "common/record.h"

/* The owner sets the first three members and zeroes the rest. */
struct records {
	enum record_format format;
	int64_t offset;		/* of the current record; begins as the segment's base */
	int64_t end;		/* only zeros may follow the records below this offset */
	int64_t position;	/* of the current record */
	const char *damage;	/* what is wrong with the current record; NULL: nothing so far */

	uint8_t header[RECORD_HEADER_MAX_BYTES];
	size_t seen;		/* bytes of the current record, with its header */
	uint32_t sum;		/* CRC-32C of its payload so far */
};

/* Does nothing after the first damage. */
void records_check(struct records *records, const uint8_t *bytes, size_t size);

/* Call this at the end of the segment. */
void records_finish(struct records *records);

#endif
