/* A binary heap of timers, so that a subscription finds its due partitions without looking at the others. */
#ifndef CLIENT_LIB_TIMERS_H
#define CLIENT_LIB_TIMERS_H

#include <stddef.h>
#include <stdint.h>

struct lb_timer {
	int64_t due_ns;		/* INT64_MAX = never */
	size_t slot;		/* 0 until it is first set; then it stays in the heap */
};

struct lb_timers {
	struct lb_timer **slots;	/* from 1; the owner provides room for all timers */
	size_t count;
};

static inline int64_t
lb_timers_due_ns(const struct lb_timers *timers)
{
	return timers->count > 0 ? timers->slots[1]->due_ns : INT64_MAX;
}

static inline void
lb_timers_swap(struct lb_timers *timers, struct lb_timer *timer, size_t slot)
{
	timers->slots[timer->slot] = timers->slots[slot];
	timers->slots[slot]->slot = timer->slot;
	timers->slots[slot] = timer;
	timer->slot = slot;
}

static inline void
lb_timers_set(struct lb_timers *timers, struct lb_timer *timer, int64_t due_ns)
{
	struct lb_timer **slots = timers->slots;
	size_t child;

	if (timer->slot == 0) {
		timer->slot = ++timers->count;
		slots[timer->slot] = timer;
	}
	timer->due_ns = due_ns;
	while (timer->slot > 1 && slots[timer->slot / 2]->due_ns > due_ns)
		lb_timers_swap(timers, timer, timer->slot / 2);
	while ((child = timer->slot * 2) <= timers->count) {
		if (child < timers->count && slots[child + 1]->due_ns < slots[child]->due_ns)
			child++;
		if (slots[child]->due_ns >= due_ns)
			break;
		lb_timers_swap(timers, timer, child);
	}
}

#endif
