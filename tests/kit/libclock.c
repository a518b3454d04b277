#include "tests/kit/libclock.h"

#include <stdint.h>

#include "common/clock.h"

int64_t read_real_clock(void) __asm__("__real_lb_common_clock_now_ns");
int64_t read_library_clock(void) __asm__("__wrap_lb_common_clock_now_ns");

static int64_t held_ns;		/* the real clock when the hold began; 0 = not held */
static int64_t offset_ns;

int64_t
read_library_clock(void)
{
	return (held_ns != 0 ? held_ns : read_real_clock()) + offset_ns;
}

void
libclock_hold(void)
{
	if (held_ns == 0)
		held_ns = read_real_clock();
}

void
libclock_resume(void)
{
	if (held_ns != 0)
		offset_ns -= read_real_clock() - held_ns;
	held_ns = 0;
}

void
libclock_advance(double ms)
{
	offset_ns += (int64_t)(ms * CLOCK_NS_PER_MS);
}
