#include "client/lib/producer/stopwatch.h"

#include <sys/param.h>

#include "common/clock.h"

struct lb_stopwatch
lb_stopwatch_new(int timeout_ms)
{
	return (struct lb_stopwatch){ .tick_ns = MIN(timeout_ms / 16 + 1, 250) * (int64_t)CLOCK_NS_PER_MS };
}

int64_t
lb_stopwatch_read_max(const struct lb_stopwatch *watch)
{
	return watch->counted_ns + 2 * watch->tick_ns;
}

int64_t
lb_stopwatch_read(const struct lb_stopwatch *watch, int64_t now_ns)
{
	return MIN(watch->counted_ns + now_ns - watch->turn_ns, lb_stopwatch_read_max(watch));
}

void
lb_stopwatch_turn(struct lb_stopwatch *watch, int64_t now_ns)
{
	watch->counted_ns = lb_stopwatch_read(watch, now_ns);
	watch->turn_ns = now_ns;
}

void
lb_stopwatch_skip(struct lb_stopwatch *watch, int64_t now_ns)
{
	watch->turn_ns = now_ns;
}

int64_t
lb_stopwatch_due_ns(const struct lb_stopwatch *watch, int64_t reading_ns)
{
	return watch->turn_ns + MIN(reading_ns - watch->counted_ns, watch->tick_ns);
}
