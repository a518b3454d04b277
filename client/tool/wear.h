/* Notices a reader that saves its checkpoint so often that the disk wears out. Knows no clock and prints nothing. */
#ifndef CLIENT_WEAR_H
#define CLIENT_WEAR_H

#include <stdbool.h>
#include <stdint.h>

#include "common/clock.h"

enum { WEAR_SAVES = 1200, WEAR_PERIOD_S = 60 };

struct wear {
	int backlogs;		/* the caller adds one for each partition, because the last save of a backlog does not count */
	int saves;		/* in this period */
	int64_t period_end_ns;
};

/* Counts a save at the end of a log. Returns true only once, when a period has WEAR_SAVES of them. */
static inline bool
wear_count_save(struct wear *wear, int64_t now_ns)
{
	if (wear->saves == WEAR_SAVES)
		return false;
	if (wear->backlogs > 0) {
		wear->backlogs--;
		return false;
	}
	if (now_ns >= wear->period_end_ns)
		*wear = (struct wear){ .period_end_ns = now_ns + WEAR_PERIOD_S * (int64_t)CLOCK_NS_PER_S };
	wear->saves++;
	return wear->saves == WEAR_SAVES;
}

#endif
