/* Reads the consumers' directories into a set, and writes them back with their owners and modes. */
#ifndef CLIENT_POSITIONS_H
#define CLIENT_POSITIONS_H

#include <stdio.h>

#include "client/tool/continuous/fileset.h"

/* Adds a regular file as `path`. Returns 0, or -1 with errno; EFBIG if the set would exceed its limits. */
int positions_read_file(struct fileset *set, int dir_fd, const char *name, const char *path);

/* Adds the whole tree, or nothing of it and a line to `lacks`. Each link in it gets a line in `notices`. */
void positions_read_tree(struct fileset *set, const char *directory, FILE *lacks, FILE *notices);

/* Writes and flushes the files with absolute paths below the empty `top`. Reports errors and returns an enum tool_exit. */
int positions_write(const struct fileset *set, const struct folder *top);

#endif
