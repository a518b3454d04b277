/* Notices a reader that saves its checkpoint so often that the disk wears out. Knows no clock and prints nothing. */
#ifndef CLIENT_WEAR_H
#define CLIENT_WEAR_H

#include <stdbool.h>
#include <stdint.h>

#include "common/clock.h"

enum { WEAR_SAVES = 1200, WEAR_PERIOD_S = 600, WEAR_ADVISED_LINGER_MS = 5000 };

struct wear {
	int partitions;		/* the caller counts them */
	int backlogs;		/* that have ended; each partition has one, and its last save does not count */
	int saves;		/* in this period */
	int64_t period_end_ns;
	bool reported;
};

/*
 * Counts a save at the end of a log. Returns true only once, when a period has WEAR_SAVES of them. Each partition lingers by
 * itself, so with the advised linger each may have that many. linger_ms is negative without --linger.
 */
static inline bool
wear_count_save(struct wear *wear, int linger_ms, int64_t now_ns)
{
	int limit = linger_ms >= WEAR_ADVISED_LINGER_MS ? WEAR_SAVES * wear->partitions : WEAR_SAVES;

	if (wear->reported || linger_ms == 0)
		return false;
	if (wear->backlogs < wear->partitions) {
		wear->backlogs++;
		return false;
	}
	if (now_ns >= wear->period_end_ns) {
		wear->period_end_ns = now_ns + WEAR_PERIOD_S * (int64_t)CLOCK_NS_PER_S;
		wear->saves = 0;
	}
	wear->saves++;
	wear->reported = wear->saves >= limit;
	return wear->reported;
}

#endif
