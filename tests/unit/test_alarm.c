/* The queue of alarms, compared with an array of times. */
#include <sys/param.h>

#include "common/alarm.h"
#include "tests/kit/unit.h"

enum { ALARMS = 100, STEPS = 5000 };

static void
take_all_due(struct alarms *queue, const struct alarm *alarms, int64_t *times, int64_t now_ns)
{
	int64_t next_ns = INT64_MAX;
	const struct alarm *due;

	while ((due = alarm_take_due(queue, now_ns)) != NULL) {
		ck_assert_int_eq(times[due - alarms], now_ns);
		times[due - alarms] = INT64_MAX;
	}
	for (int i = 0; i < ALARMS; i++)
		next_ns = MIN(next_ns, times[i]);
	ck_assert(next_ns > now_ns && alarm_next_ns(queue) == next_ns);
}

START_TEST(an_alarm_is_due_once_at_its_earliest_time)
{
	struct alarm alarms[ALARMS] = { { 0 } };
	struct alarms queue = { 0 };
	int64_t times[ALARMS];
	uint32_t random = 1;

	for (int i = 0; i < ALARMS; i++)
		times[i] = INT64_MAX;
	for (int64_t now_ns = 0; now_ns < STEPS; now_ns++) {
		size_t i = unit_random(&random) % ALARMS;
		int64_t due_ns = now_ns % 10 == 0 ? INT64_MAX : now_ns + (int64_t)(unit_random(&random) % 500);

		alarm_set(&queue, &alarms[i], due_ns);
		times[i] = MIN(times[i], due_ns);
		take_all_due(&queue, alarms, times, now_ns);
	}
}
END_TEST

/* A subscription moves an alarm in both directions: it cancels the alarm, then sets it. */
START_TEST(the_earliest_alarm_is_first_after_every_change)
{
	struct alarm alarms[ALARMS] = { { 0 } };
	struct alarms queue = { 0 };
	int64_t times[ALARMS];
	uint32_t random = unit_seed();

	for (int i = 0; i < ALARMS; i++)
		times[i] = INT64_MAX;
	for (int64_t now_ns = 0; now_ns < STEPS; now_ns++) {
		size_t i = now_ns % 3 == 0 && queue.first != NULL ? (size_t)(queue.first - alarms) : unit_random(&random) % ALARMS;

		times[i] = now_ns % 10 == 0 ? INT64_MAX : now_ns + (int64_t)(unit_random(&random) % 500);
		alarm_cancel(&queue, &alarms[i]);
		alarm_set(&queue, &alarms[i], times[i]);
		take_all_due(&queue, alarms, times, now_ns);
	}
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("alarm");
	TCase *tests = unit_add_case(suite, "alarm", 20);

	tcase_add_test(tests, an_alarm_is_due_once_at_its_earliest_time);
	tcase_add_test(tests, the_earliest_alarm_is_first_after_every_change);
	return unit_run(suite);
}
