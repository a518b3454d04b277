/*
 * Small files in memory, and their changes as entries of a piece. The consumers' files and directories have absolute paths.
 * broker.ini and clock.steps have only their names. Functions that return int return 0, or -1 with errno.
 */
#ifndef CLIENT_FILESET_H
#define CLIENT_FILESET_H

#include <sys/stat.h>

#include "client/tool/continuous/format/pack.h"

#define FILESET_CONFIG "broker.ini"
#define FILESET_STEPS "clock.steps"

/* The limits for one round. The bytes include the paths. */
enum { FILESET_FILES_MAX = 20000, FILESET_BYTES_MAX = PACK_PAYLOAD_MAX_BYTES };

/* In a set, the four texts follow each other in one allocation, as in an entry. */
struct fileset_file {
	const char *path, *user, *group, *content;
	size_t size;	/* of the content */
	mode_t mode;	/* with S_IFREG or S_IFDIR */
};

/* Sorted by path, so a directory precedes its files. A zeroed set is empty. */
struct fileset {
	struct fileset_file *files;
	size_t count, capacity;
	size_t bytes;
};

void fileset_clear(struct fileset *set);
const struct fileset_file *fileset_find(const struct fileset *set, const char *path);

/* Adds a copy of the file, or replaces the one with its path. */
int fileset_put(struct fileset *set, const struct fileset_file *file);
/* Removes the path and everything below it. */
void fileset_remove(struct fileset *set, const char *path);

/*
 * Packs the differences, and applies them to `sent`. That may know less than the folder holds, as after a restart. A tree that
 * `now` lacks as a whole keeps its earlier copy.
 */
void fileset_pack_changes(struct fileset *sent, const struct fileset *now, struct pack *pack);

/* Applies a PACK_FILE. Accepts no path that could lead out of a directory. */
int fileset_take_entry(struct fileset *set, const struct pack_entry *entry);

#endif
