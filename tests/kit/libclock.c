#include "tests/kit/libclock.h"

#include <stdint.h>

#include "common/clock.h"

int64_t read_real_clock(void) __asm__("__real_lb_common_clock_now_ns");
int64_t read_library_clock(void) __asm__("__wrap_lb_common_clock_now_ns");

static _Atomic int64_t held_ns;		/* the reading while the clock is held; 0 = not held */
static _Atomic int64_t offset_ns;

int64_t
read_library_clock(void)
{
	int64_t ns = held_ns;

	return ns != 0 ? ns : read_real_clock() + offset_ns;
}

void
libclock_hold(void)
{
	held_ns = read_library_clock();
}

void
libclock_resume(void)
{
	if (held_ns != 0)
		offset_ns = held_ns - read_real_clock();
	held_ns = 0;
}

void
libclock_advance(double ms)
{
	_Atomic int64_t *ns = held_ns != 0 ? &held_ns : &offset_ns;

	*ns += (int64_t)(ms * CLOCK_NS_PER_MS);
}
