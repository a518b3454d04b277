/* Detects the record format of a log that has no current manifest. Recovery in the wrong format would cut all records. */
#ifndef WORKER_FORMAT_H
#define WORKER_FORMAT_H

#include "worker/recovery/listing.h"

/* From the least to the most certain. */
enum format_found {
	FORMAT_EMPTY,		/* no segment has content */
	FORMAT_UNKNOWN,
	FORMAT_AMBIGUOUS,	/* one plain record, or a torn one in crc32c */
	FORMAT_PLAIN,
	FORMAT_CRC32C,
};

/* Reads only. Prefers `assumed` where the bytes allow it. Returns 0, or -1 with errno. */
int format_detect(int dir_fd, const struct listing *listing, enum record_format assumed, enum format_found *found);

/* The same for one open file. `sealed`: its end cannot be torn. */
int format_detect_file(int fd, int64_t file_bytes, bool sealed, enum record_format assumed, enum format_found *found);

#endif
