/*
 * Measures how long a producer has waited for the broker, without the time that its caller spent elsewhere.
 *
 * The library cannot see whether an event loop waits or works between two turns. So it asks for a turn at every tick, and
 * counts a longer pause as two ticks. A caller that is always late still reaches the timeout in the end.
 */
#ifndef CLIENT_LIB_STOPWATCH_H
#define CLIENT_LIB_STOPWATCH_H

#include <stdint.h>

struct lb_stopwatch {
	int64_t tick_ns;
	int64_t counted_ns;	/* the reading at the last turn */
	int64_t turn_ns;	/* CLOCK_MONOTONIC of the last turn */
};

struct lb_stopwatch lb_stopwatch_new(int timeout_ms);
/* The highest possible reading until the next turn. It needs no clock, so it is cheap enough for every record. */
int64_t lb_stopwatch_read_max(const struct lb_stopwatch *watch);
int64_t lb_stopwatch_read(const struct lb_stopwatch *watch, int64_t now_ns);
void lb_stopwatch_turn(struct lb_stopwatch *watch, int64_t now_ns);
/* Discards the time since the last turn, which was spent in callbacks. */
void lb_stopwatch_skip(struct lb_stopwatch *watch, int64_t now_ns);
/* Returns the CLOCK_MONOTONIC time of the next turn: when `reading_ns` is reached, or after one tick at most. */
int64_t lb_stopwatch_due_ns(const struct lb_stopwatch *watch, int64_t reading_ns);

#endif
