/*
 * Reads and writes backup.list, which alone defines what belongs to a backup. It is text with decimal numbers; sums are CRC-32C.
 *
 *   logbroker-backup 1 RUN                   version; number of the run that wrote it, 0 until the first one ends
 *   directory NAME IDENTITY START END        a log, or "." for the files beside the logs
 *   file NAME RUN BYTES MODIFIED_NS SUM      a file in the directory above
 *   sum SUM                                  of all earlier lines
 *
 * A run never changes bytes that the list names. A segment only grows, so it keeps its name (its RUN is 0) and may be longer
 * than listed. Any other file is stored as NAME.RUN. A run never writes to a file that has another hard link, so a copy made
 * with `cp -al` stays as it is.
 *
 * Functions that return int report their errors and return an enum tool_exit.
 */
#ifndef CLIENT_CATALOG_H
#define CLIENT_CATALOG_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "client/tool/backup/folder.h"

#define CATALOG_NAME "backup.list"
#define CATALOG_TEMPORARY_NAME "backup.list.tmp"
#define CATALOG_SEGMENT_TEMPORARY_NAME "segment.tmp"

enum { CATALOG_WORD_BYTES = 48, CATALOG_STORED_BYTES = CATALOG_WORD_BYTES + 24 };

struct catalog_file {
	char name[CATALOG_WORD_BYTES];
	int64_t run, bytes, modified_ns;
	uint32_t sum;
};

struct catalog_dir {
	char name[NAME_MAX + 1];
	char identity[CATALOG_WORD_BYTES];	/* "-": none */
	int64_t start, end;			/* -1: the backup has no copy of this log */
	int64_t copied_bytes;			/* segment bytes that this run has copied; not stored */
	struct catalog_file *files;
	size_t count, capacity;
};

struct catalog {
	int64_t run;
	struct catalog_dir *dirs;
	size_t count, capacity;
};

void catalog_free(struct catalog *catalog);

/* Returns the new entry, or NULL if memory is short or the name is neither "." nor TOPIC-PARTITION. */
struct catalog_dir *catalog_add_dir(struct catalog *catalog, const char *name, int64_t start, int64_t end);
int catalog_add_file(struct catalog_dir *dir, const struct catalog_file *file);
/* Replaces the content of `to`. Without `from`, it becomes a log that has no copy. */
int catalog_assign(struct catalog_dir *to, const struct catalog_dir *from);
bool catalog_is_log_name(const char *name);
bool catalog_is_log(const struct catalog_dir *dir);

/* Look-ups need a sorted catalog. Reading and writing sort it. `dir` may be NULL. */
void catalog_sort(struct catalog *catalog);
struct catalog_dir *catalog_find_dir(const struct catalog *catalog, const char *name);
const struct catalog_file *catalog_find_file(const struct catalog_dir *dir, const char *name);

/* Writes the file's name in the backup into `to`, of CATALOG_STORED_BYTES, and returns it. */
const char *catalog_stored_name(const struct catalog_file *file, char *to);

int catalog_read(struct catalog *catalog, const struct folder *backup);
/* Replaces the list. The caller flushes the listed files before, and the directory after. An error leaves the old list. */
int catalog_write(struct catalog *catalog, const struct folder *backup);

#endif
