/*
 * Keeps a partition's writers near its disk, so that a roll, which stops all appends, finds little to flush.
 *
 * A partition has an allowance of unflushed bytes, which shrinks near the end of its segment. A flush begins well below the
 * allowance. Above it, each batch is followed by a pause that grows with the square of the excess. So producers
 * that are faster than the disk settle at its speed, whatever that is, and none waits for a whole flush.
 */
#ifndef WORKER_PACE_H
#define WORKER_PACE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct lane;

/* Zeroed: no pause. */
struct pace {
	int64_t resume_ns;	/* the end of the pause */
	bool has_put_off;	/* a producer waits for it */
};

/* Returns true if the lane's segment is due for a flush because of its unflushed bytes. */
bool pace_wants_flush(const struct lane *lane);

/* Returns true if a batch of `bytes` may be staged now, and counts it. Otherwise pace_step resumes the producer later. */
bool pace_admit(struct lane *lane, size_t bytes);

/* Call when the lane's alarm is due, and after a flush. */
void pace_step(struct lane *lane);

#endif
