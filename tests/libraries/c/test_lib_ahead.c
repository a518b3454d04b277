/* When a subscription sends its next FETCH: before it hands over a batch, or after that. The test sets TCP's round trip. */
#include "client/lib/connection/connection.h"
#include "tests/kit/fakebroker.h"
#include "tests/kit/libclock.h"
#include "tests/kit/subscribing.h"
#include "tests/kit/unit.h"

enum { LOCAL_US = 50, DISTANT_US = 1000, SMALL_BYTES = 100, LARGE_BYTES = 5000, MAX_BYTES = 8000 };

static const struct {
	int round_trip_us;
	int record_bytes;
	int records;
	int32_t max_bytes;
	int fetches;	/* before the first batch is handled */
} batches[] = {
	{ LOCAL_US, SMALL_BYTES, 1, MAX_BYTES, 1 },
	{ LOCAL_US, SMALL_BYTES, 20, MAX_BYTES, 1 },
	{ DISTANT_US, SMALL_BYTES, 1, MAX_BYTES, 2 },
	{ LOCAL_US, LARGE_BYTES, 1, MAX_BYTES, 2 },
	{ LOCAL_US, SMALL_BYTES, 20, 1000, 2 },	/* the reader is behind */
};

static struct fake fake;
static struct subscribing by;
static int round_trip_us, round_trip_calls, fetches;

int64_t measure_round_trip(const struct lb_connection *connection) __asm__("__wrap_lb_connection_round_trip_ns");

int64_t
measure_round_trip(const struct lb_connection *connection)
{
	(void)connection;
	round_trip_calls++;
	return round_trip_us * INT64_C(1000);
}

/* Notes how many FETCHes were sent before this handler. The record ends the hold of any that is out. */
static int
count_fetches(struct subscribing *one, const struct lb_batch *batch)
{
	(void)batch;
	fake_append(&fake, 0, "x", 1);
	fake_wait_idle(&fake);
	fetches = fake.fetches;
	one->handle = NULL;
	return 0;
}

static void
subscribe_to_batch(int row, bool pull)
{
	static const char payload[LARGE_BYTES];

	libclock_hold();
	round_trip_us = batches[row].round_trip_us;
	round_trip_calls = 0;
	fake_start(&fake, 1, true);
	for (int i = 0; i < batches[row].records; i++)
		fake_append(&fake, 0, payload, (size_t)batches[row].record_bytes);
	subscribing_init(&by, pull);
	by.options.max_wait_ms = SUBSCRIBING_DEADLINE_MS;
	by.options.max_bytes = batches[row].max_bytes;
	subscribing_open(&by, fake.address, "t");
}

static void
stop_all(void)
{
	subscribing_close(&by);
	fake_stop(&fake);
	libclock_resume();
}

START_TEST(a_reader_fetches_ahead_unless_it_keeps_up_with_a_local_broker)
{
	subscribe_to_batch(_i, false);
	by.handle = count_fetches;
	subscribing_until(&by, batches[_i].records + 1);
	ck_assert_int_eq(fetches, batches[_i].fetches);
	stop_all();
}
END_TEST

/* An event loop would otherwise miss the next record, or spin. */
START_TEST(a_caller_that_keeps_its_batch_gets_one_more_turn)
{
	const struct lb_batch *batch;
	struct lb_source *source;

	subscribe_to_batch(0, true);
	source = lb_subscription_source(by.subscription);
	ck_assert_int_eq(lb_subscription_next(by.subscription, SUBSCRIBING_DEADLINE_MS, &batch, NULL), LB_OK);
	ck_assert_int_eq(lb_source_wants(source).timeout_ms, 0);
	lb_source_process(source);
	ck_assert(fake_wait_fetches(&fake, 2));
	ck_assert_int_ne(lb_source_wants(source).timeout_ms, 0);
	stop_all();
}
END_TEST

START_TEST(the_round_trip_is_read_once_for_each_connection)
{
	subscribe_to_batch(0, false);
	subscribing_until(&by, 1);
	fake_append(&fake, 0, "x", 1);
	subscribing_until(&by, 2);
	ck_assert_int_eq(round_trip_calls, 1);
	fake_cut(&fake);
	libclock_resume();
	fake_append(&fake, 0, "x", 1);
	subscribing_until(&by, 3);
	ck_assert_int_eq(round_trip_calls, 2);
	stop_all();
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("lib_ahead");
	TCase *tests = unit_add_case(suite, "ahead", UNIT_TIMEOUT_S);

	tcase_add_loop_test(tests, a_reader_fetches_ahead_unless_it_keeps_up_with_a_local_broker, 0,
	    sizeof(batches) / sizeof(batches[0]));
	tcase_add_test(tests, a_caller_that_keeps_its_batch_gets_one_more_turn);
	tcase_add_test(tests, the_round_trip_is_read_once_for_each_connection);
	return unit_run(suite);
}
