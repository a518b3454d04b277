/*
 * Distinguishes a worker that waits for the disk from one that hangs. Killing the first kind would only disconnect its
 * clients: the next process would wait for the same disk.
 * Reads thread states in /proc and hints on the board, never the disk.
 *
 * It also distinguishes a slow disk from a stalled one. The disk is slow if a thread sleeps uninterruptibly, but a request of
 * the block device or a flush of the worker has completed since the last probe. Only a stalled disk is reported.
 */
#ifndef SUPERVISOR_STALL_H
#define SUPERVISOR_STALL_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "common/board.h"

enum { STALL_OPERATION_MAX_S = 120 };	/* a longer job or call is stalled, even if the device serves others */

/* The disk waits of one process. Zero-initialise. */
struct stall {
	int64_t since_ns;	/* when the current wait was first seen; 0: none */
	int64_t seen_ns;	/* when the process was last seen waiting; 0: never */
	int64_t slow_ns;	/* the same, for a disk that made progress */
	uint64_t completed;	/* the disk's progress at the last probe; only a change matters; 0: unknown */
	int64_t recovered_bytes, recovered_ns;	/* recovery's progress on the board, and when it last changed */
	bool reported;		/* the current wait is long enough for the log and for health */
};

/* Returns true if the process is waiting for the disk. `board` is NULL unless the process owns the board. */
bool stall_probe(pid_t pid, const struct board_worker *board, int64_t now_ns);

/* Probes a process of `worker`, and logs a stall and its end. `device` holds the data directory. Call once a second. */
void stall_watch(struct stall *stall, int32_t worker, pid_t pid, const struct board_worker *board, dev_t device, int64_t now_ns);

/* A timeout of `limit_ns`, due at `due_ns`, starts again after each wait. Returns when it is due now. */
int64_t stall_deadline_ns(const struct stall *stall, int64_t due_ns, int64_t limit_ns);

#endif
