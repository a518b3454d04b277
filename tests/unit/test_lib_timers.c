/* The heap of a subscription's timers. */
#include "client/lib/subscription/timers.h"
#include "tests/kit/unit.h"

enum { TIMERS = 50 };

START_TEST(the_earliest_timer_is_first_after_every_change)
{
	struct lb_timer all[TIMERS] = { 0 }, *slots[TIMERS + 1] = { NULL, all };
	struct lb_timers timers = { .slots = slots };
	uint32_t state = unit_seed();

	for (int step = 0; step < 2000; step++) {
		int64_t earliest_ns = INT64_MAX;

		lb_timers_set(&timers, step % 2 ? slots[1] : &all[unit_random(&state) % TIMERS], step + unit_random(&state) % 200);
		for (int i = 0; i < TIMERS; i++)
			if (all[i].slot != 0 && all[i].due_ns < earliest_ns)
				earliest_ns = all[i].due_ns;
		ck_assert_int_eq(lb_timers_due_ns(&timers), earliest_ns);
	}
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("lib_timers");

	tcase_add_test(unit_add_case(suite, "timers", UNIT_TIMEOUT_S), the_earliest_timer_is_first_after_every_change);
	return unit_run(suite);
}
