/*
 * Tells a worker that waits for the disk from one that hangs. Killing the first kind would only cut its clients: the next
 * process would wait for the same disk. Reads thread states in /proc and hints on the board, never the disk.
 */
#ifndef SUPERVISOR_STALL_H
#define SUPERVISOR_STALL_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "common/board.h"

/* Of one process. Zero-initialise. */
struct stall {
	int64_t since_ns;	/* when the current wait was first seen; 0: none */
	int64_t seen_ns;	/* when the process was last seen waiting; 0: never */
	bool reported;		/* the current wait is long enough for the log and for health */
};

/* Does the process wait for the disk at this moment? `board` is NULL unless the process owns the board. */
bool stall_probe(pid_t pid, const struct board_worker *board, int64_t now_ns);

/* Probes a process of `worker` unless its board shows progress, and logs a long wait and its end. Call once a second. */
void stall_watch(struct stall *stall, int32_t worker, pid_t pid, const struct board_worker *board, int64_t now_ns);

/* A timeout of `limit_ns`, due at `due_ns`, starts again after each wait. Returns when it is due now. */
int64_t stall_deadline_ns(const struct stall *stall, int64_t due_ns, int64_t limit_ns);

#endif
