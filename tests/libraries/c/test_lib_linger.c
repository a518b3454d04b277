/* Which FETCH of a subscription lingers, and for how long. The library's clock is held, and the fake broker ignores minBytes. */
#include <limits.h>

#include "tests/kit/fakebroker.h"
#include "tests/kit/libclock.h"
#include "tests/kit/subscribing.h"
#include "tests/kit/unit.h"

enum { LINGER_MS = 100000, WAIT_MS = 200000, MAX_BYTES = 4000, MIN_BYTES = 2 };

static struct fake fake;
static struct subscribing by;

static bool
is_last_fetch(int32_t max_wait_ms, int32_t min_bytes)
{
	bool same;

	pthread_mutex_lock(&fake.mutex);
	same = fake.last_max_wait_ms == max_wait_ms && fake.last_min_bytes == min_bytes;
	pthread_mutex_unlock(&fake.mutex);
	return same;
}

static void
await_fetch(int32_t max_wait_ms, int32_t min_bytes)
{
	for (int64_t until_ms = wire_now_ms() + SUBSCRIBING_DEADLINE_MS; !is_last_fetch(max_wait_ms, min_bytes);) {
		ck_assert_int_lt(wire_now_ms(), until_ms);
		lb_source_poll(lb_subscription_source(by.subscription), 5);
	}
}

/* The first FETCH has the caller's options. The one after a batch lingers. */
static void
start_lingering(void)
{
	libclock_hold();
	fake_start(&fake, 1, true);
	subscribing_init(&by, false);
	by.options.max_wait_ms = by.options.timeout_ms = WAIT_MS;
	by.options.max_bytes = MAX_BYTES;
	by.options.min_bytes = MIN_BYTES;
	subscribing_open(&by, fake.address, "t");
	ck_assert_int_eq(lb_subscription_set_linger(by.subscription, LINGER_MS, NULL), LB_OK);
	await_fetch(WAIT_MS, MIN_BYTES);
	fake_append(&fake, 0, "a", 1);
	await_fetch(LINGER_MS, MAX_BYTES);
}

static void
stop_all(void)
{
	subscribing_close(&by);
	fake_stop(&fake);
	libclock_resume();
}

/* Notes how many FETCHes were sent before this handler. The record ends the hold of any that is out. */
static int
count_fetches(struct subscribing *one, const struct lb_batch *batch)
{
	(void)batch;
	fake_append(&fake, 0, "c", 1);
	fake_wait_idle(&fake);
	*(int *)one->context = fake.fetches;
	one->handle = NULL;
	return 0;
}

/* A batch that is fetched ahead would grow old while the handler works on other partitions. */
START_TEST(the_linger_begins_when_the_batch_is_handled)
{
	int fetches = 0;

	by.handle = count_fetches;
	by.context = &fetches;
	fake_append(&fake, 0, "b", 1);
	subscribing_until(&by, 3);
	by.context = NULL;
	ck_assert_int_eq(fetches, 2);
}
END_TEST

START_TEST(a_new_connection_does_not_linger)
{
	fake_cut(&fake);
	libclock_resume();
	await_fetch(WAIT_MS, MIN_BYTES);
}
END_TEST

START_TEST(a_seek_does_not_linger)
{
	lb_subscription_pause(by.subscription, true);
	fake_append(&fake, 0, "b", 1);
	fake_wait_idle(&fake);
	lb_source_process(lb_subscription_source(by.subscription));
	subscribing_seek(&by, 0, 2);
	lb_subscription_pause(by.subscription, false);
	await_fetch(WAIT_MS, MIN_BYTES);
}
END_TEST

START_TEST(a_wrong_linger_is_refused)
{
	ck_assert_int_eq(lb_subscription_set_linger(by.subscription, -1, NULL), LB_INVALID_ARGUMENT);
	ck_assert_int_eq(lb_subscription_set_linger(by.subscription, INT_MAX, NULL), LB_INVALID_ARGUMENT);
	ck_assert_int_eq(lb_subscription_set_linger(NULL, 1, NULL), LB_INVALID_ARGUMENT);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("lib_linger");
	TCase *tests = unit_add_case(suite, "linger", UNIT_TIMEOUT_S);

	tcase_add_checked_fixture(tests, start_lingering, stop_all);
	tcase_add_test(tests, the_linger_begins_when_the_batch_is_handled);
	tcase_add_test(tests, a_new_connection_does_not_linger);
	tcase_add_test(tests, a_seek_does_not_linger);
	tcase_add_test(tests, a_wrong_linger_is_refused);
	return unit_run(suite);
}
