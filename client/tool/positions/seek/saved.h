/*
 * A reader's saved positions: a consumer's directory, a follower's file or the tool's checkpoint. Asks no broker.
 * The functions that return int report their errors and return an enum tool_exit.
 */
#ifndef CLIENT_SEEK_SAVED_H
#define CLIENT_SEEK_SAVED_H

#include "client/tool/positions/seek/moves.h"

struct saved {
	const struct options *options;
	struct checkpoint positions;
	int *locks;	/* a directory's files by partition, or a follower's FILE.lock; -1: not locked */
	int lock_count;
};

/* Reads --checkpoint without a lock. Close it in any case. */
int saved_read(struct saved *saved, const struct options *options);
void saved_close(struct saved *saved);

/* Locks the chosen partitions until saved_close, and reads the positions again. */
int saved_lock(struct saved *saved, const struct target *target);

/* Writes and flushes the changes. After a kill or a power cut, each partition has its old or its new position. */
int saved_write(struct saved *saved, const struct moves *moves);

#endif
