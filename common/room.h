/* Measures the free space and inodes of a file system, and explains which of them ran out. Any thread; the calls may block. */
#ifndef COMMON_ROOM_H
#define COMMON_ROOM_H

#include <stdbool.h>
#include <stdint.h>

struct room {
	int64_t bytes, inodes;	/* free; -1: unknown, or not counted by this file system */
	int64_t total_bytes;
};

struct room room_measure(int fd);

bool room_lacks_inodes(struct room room);

/* Returns a text to put after strerror(error) if that alone would mislead, else "". `fd` is on the file system. Keeps errno. */
const char *room_explain(int fd, int error);

/* The same for a file that could not be created. */
const char *room_explain_path(const char *path, int error);

#endif
