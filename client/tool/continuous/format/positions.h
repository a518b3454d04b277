/* Reads the consumers' directories into a set, and writes them back with their owners and modes. */
#ifndef CLIENT_POSITIONS_H
#define CLIENT_POSITIONS_H

#include <stdio.h>

#include "client/tool/continuous/format/fileset.h"

/* restore --checkpoint moves surviving files into a subdirectory with this name and a number. */
#define POSITIONS_ASIDE_PREFIX ".before-restore."

/* Returns true for the names in a consumer's directory that are not the consumer's. */
bool positions_is_ignored(const char *name);

/* Stores the path that the directory has in a set. Returns 0, or -1 with errno. */
int positions_resolve(const char *directory, char path[PATH_MAX]);

/* Adds a regular file as `path`. Returns 0, or -1 with errno; EFBIG if the set would exceed its limits. */
int positions_read_file(struct fileset *set, int dir_fd, const char *name, const char *path);

/*
 * Adds each whole tree, or nothing of it and a line to `lacks`. Each link gets a line in `notices`, or in `lacks` if it leads to a
 * position outside these trees.
 */
void positions_read_trees(struct fileset *set, const char *const *directories, int count, FILE *lacks, FILE *notices);

/*
 * Writes and flushes the files with absolute paths below the empty `top`. With a `tree` from the set, `top` becomes that directory
 * instead. Reports errors and returns an enum tool_exit.
 */
int positions_write(const struct fileset *set, const struct fileset_file *tree, const struct folder *top);

#endif
