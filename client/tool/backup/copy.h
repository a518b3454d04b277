/* Copies, sums and verifies one file, and shows progress on a terminal. Reports errors and returns an enum tool_exit. */
#ifndef CLIENT_COPY_H
#define CLIENT_COPY_H

#include <stdint.h>

#include "client/tool/backup/folder.h"
#include "client/tool/backup/records.h"

struct copy {
	const struct folder *folder;	/* of the source, for messages */
	const char *name;
	int fd;
	int64_t position;		/* how far the source was read */
	uint32_t sum;			/* CRC-32C of the bytes before `position` */
	struct records *records;	/* verifies the bytes that are read; NULL: no check */
};

/* Reads up to the position `end`. Returns TOOL_CORRUPTION if the source is shorter or unreadable. */
int copy_read(struct copy *copy, int64_t end);

/*
 * Like copy_read, and writes the bytes at the same positions of the file `name`, which then ends at `end`. From position 0, it
 * creates the file. Does not flush. Returns TOOL_INTERNAL if writing fails.
 */
int copy_write(struct copy *copy, int64_t end, const struct folder *to, const char *name, int64_t modified_ns);

/* Names the damaged record that was read, if any, and adds `advice`. Returns true if there is one. */
bool copy_report_damage(const struct copy *copy, const char *advice);

#endif
