/*
 * Measures how long a producer has waited for the broker, without the time that its caller spent elsewhere.
 *
 * The library cannot see whether an event loop waits or works between two turns. So it asks for a turn at every tick, and
 * counts a longer pause as two ticks. A caller that is always late still reaches the timeout in the end.
 */
#ifndef CLIENT_LIB_STOPWATCH_H
#define CLIENT_LIB_STOPWATCH_H

#include <sys/param.h>

#include <stdint.h>

#include "common/clock.h"

struct lb_stopwatch {
	int64_t tick_ns;
	int64_t counted_ns;	/* the reading at the last turn */
	int64_t turn_ns;	/* CLOCK_MONOTONIC of the last turn */
};

static inline struct lb_stopwatch
lb_stopwatch_new(int timeout_ms)
{
	return (struct lb_stopwatch){ .tick_ns = MIN(timeout_ms / 16 + 1, 250) * (int64_t)CLOCK_NS_PER_MS };
}

/* The highest possible reading until the next turn. It needs no clock, so it is cheap enough for every record. */
static inline int64_t
lb_stopwatch_read_max(const struct lb_stopwatch *watch)
{
	return watch->counted_ns + 2 * watch->tick_ns;
}

static inline int64_t
lb_stopwatch_read(const struct lb_stopwatch *watch, int64_t now_ns)
{
	return MIN(watch->counted_ns + now_ns - watch->turn_ns, lb_stopwatch_read_max(watch));
}

static inline void
lb_stopwatch_turn(struct lb_stopwatch *watch, int64_t now_ns)
{
	watch->counted_ns = lb_stopwatch_read(watch, now_ns);
	watch->turn_ns = now_ns;
}

/* The time since the last turn was spent in callbacks and does not count. */
static inline void
lb_stopwatch_skip(struct lb_stopwatch *watch, int64_t now_ns)
{
	watch->turn_ns = now_ns;
}

/* CLOCK_MONOTONIC of the next turn on the way to this reading. */
static inline int64_t
lb_stopwatch_due_ns(const struct lb_stopwatch *watch, int64_t reading_ns)
{
	return watch->turn_ns + MIN(reading_ns - watch->counted_ns, watch->tick_ns);
}

#endif
