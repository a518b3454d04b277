/*
 * Notices that a worker's producers keep waiting for flushes of more than a second, and logs when that begins and ends.
 * Reads only the board. The result is a warning: a restart would not help, so health does not depend on it.
 *
 * A long flush alone is normal, because a bulk stream with visibility = written causes it and no producer waits for it.
 * stall.h covers a flush that does not end.
 */
#ifndef SUPERVISOR_SLOW_FLUSHES_H
#define SUPERVISOR_SLOW_FLUSHES_H

#include <stdbool.h>
#include <stdint.h>

#include "common/board.h"

/* For the log and the status. live/health.js has the same advice. */
#define SLOW_FLUSHES_TEXT "the disk is slow: producers wait for flushes of more than 1 s, and may time out; " \
	"check the device of data_dir and its other load with iostat -x, or move to a faster disk"

/* The report ends this long after the last delay. Without an append since then, the disk may still be slow. */
enum { SLOW_FLUSHES_OVER_S = 60, SLOW_FLUSHES_IDLE_OVER_S = 600 };

/* Of one worker, across its restarts. Zero-initialise. A delay is a long flush that a producer has waited for. */
struct slow_flushes {
	uint64_t long_flushes;	/* the board's count at the last check */
	int64_t wait_ns;	/* the board's long_wait_ns at the last delay */
	int64_t appends;	/* the board's count at the last delay */
	int64_t delayed_ns;	/* when the last delay was seen */
	int delays;		/* since the last end */
};

/* Call once a second. */
void slow_flushes_watch(struct slow_flushes *slow, int32_t worker, const struct board_worker *board, int64_t now_ns);

bool slow_flushes_is_reported(const struct slow_flushes *slow);

#endif
