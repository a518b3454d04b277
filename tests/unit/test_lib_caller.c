/*
 * A subscription whose caller is slow, reuses a record, passes NULL, or asks why nothing arrives.
 */
#include <logbroker.h>
#include <string.h>

#include "tests/kit/fakebroker.h"
#include "tests/kit/libclock.h"
#include "tests/kit/unit.h"

enum { DEADLINE_MS = 30000, GIVE_UP_MS = 30000 };

static struct fake fake;
static struct lb_subscription *subscription;
static const struct lb_batch *batch;
static struct lb_error error;

/* Two partitions with the records a, b, c and d, e, f. */
static void
set_up(void)
{
	fake_start(&fake, 2, true);
	for (int i = 0; i < 6; i++)
		fake_append(&fake, i / 3, &"abcdef"[i], 1);
	ck_assert_int_eq(lb_subscription_open(&subscription, fake.address, "t", NULL, NULL), LB_OK);
}

static void
tear_down(void)
{
	lb_subscription_free(subscription);
	fake_stop(&fake);
}

static void
await_timeout_with(const char *text)
{
	do
		ck_assert_int_eq(lb_subscription_next(subscription, 5, &batch, &error), LB_TIMED_OUT);
	while (strstr(error.text, text) == NULL);
}

/* The seek makes offsets and buffers repeat. _i records are taken from each batch. */
START_TEST(a_stale_record_starts_at_the_first_record)
{
	struct lb_record record = { 0 };

	for (int round = 0; round < 20; round++) {
		ck_assert_int_eq(lb_subscription_next(subscription, DEADLINE_MS, &batch, NULL), LB_OK);
		for (int i = 0; i < _i; i++) {
			ck_assert(lb_batch_next(batch, &record));
			ck_assert_int_eq(record.offset, i);
			ck_assert_int_eq(*(const uint8_t *)record.data, 'a' + 3 * batch->partition + i);
		}
		ck_assert_int_eq(lb_subscription_seek(subscription, batch->partition, 0, NULL), LB_OK);
	}
}
END_TEST

static int
refuse_batch(void *context, const struct lb_batch *delivered)
{
	static struct lb_record record;
	int *count = context;

	for (*count = 0; lb_batch_next(delivered, &record);)
		++*count;
	return -1;
}

START_TEST(a_batch_delivered_again_from_the_same_buffer_starts_over)
{
	struct lb_subscription_options options = lb_subscription_defaults();
	int count;

	options.handler = refuse_batch;
	options.context = &count;
	options.start = LB_START_LATEST;
	lb_subscription_free(subscription);
	ck_assert_int_eq(lb_subscription_open(&subscription, fake.address, "t", &options, NULL), LB_OK);
	while (lb_subscription_seek(subscription, 0, 0, NULL) != LB_OK)
		lb_source_poll(lb_subscription_source(subscription), DEADLINE_MS);
	for (int round = 0; round < 2; round++) {
		count = -1;
		while (count < 0)
			lb_source_poll(lb_subscription_source(subscription), DEADLINE_MS);
		ck_assert_int_eq(count, 3);
		ck_assert_int_eq(lb_subscription_seek(subscription, 1, 3, NULL), LB_OK);
	}
}
END_TEST

START_TEST(null_arguments_are_refused)
{
	ck_assert_int_eq(lb_subscription_open(NULL, fake.address, "t", NULL, NULL), LB_INVALID_ARGUMENT);
	ck_assert_int_eq(lb_subscription_next(NULL, 0, &batch, NULL), LB_INVALID_ARGUMENT);
	ck_assert_int_eq(lb_subscription_next(subscription, 0, NULL, NULL), LB_INVALID_ARGUMENT);
	ck_assert_int_eq(lb_subscription_seek(NULL, 0, 0, NULL), LB_INVALID_ARGUMENT);
	ck_assert_int_eq(lb_subscription_expect(subscription, 0, NULL, NULL), LB_INVALID_ARGUMENT);
	ck_assert_int_eq(lb_subscription_waiting(NULL, 0, NULL), LB_OK);
	ck_assert_int_eq(lb_subscription_position(NULL, 0), -1);
	ck_assert_int_eq(lb_subscription_skipped(NULL, 0), -1);
	ck_assert_ptr_null(lb_subscription_source(NULL));
	ck_assert(!lb_batch_next(NULL, &(struct lb_record){ 0 }));
	lb_subscription_pause(NULL, true);
}
END_TEST

static const struct {
	struct fake_faults faults;
	const char *text;
} causes[] = {
	{ { .fetch_error = WIRE_STORAGE_FAILURE }, "STORAGE_FAILURE" },
	{ { .cut_fetches = 1000 }, "closed the connection" },
};

START_TEST(a_timeout_carries_the_last_error)
{
	fake_change(&fake, &causes[_i].faults);
	await_timeout_with(causes[_i].text);
}
END_TEST

/* The caller is away while the first connection attempt fails (0), or before the second one (1). */
START_TEST(time_in_the_caller_does_not_count_toward_giving_up)
{
	struct lb_subscription_options options = lb_subscription_defaults();

	options.give_up_ms = GIVE_UP_MS;
	fake_change(&fake, &(struct fake_faults){ .raw = "", .raw_bytes = 1 });
	lb_subscription_free(subscription);
	ck_assert_int_eq(lb_subscription_open(&subscription, fake.address, "t", &options, NULL), LB_OK);
	if (_i == 1)
		ck_assert_int_eq(lb_subscription_next(subscription, 20, &batch, NULL), LB_TIMED_OUT);
	libclock_advance(GIVE_UP_MS + 50);
	ck_assert_int_eq(lb_subscription_next(subscription, 20, &batch, NULL), LB_TIMED_OUT);
	fake_change(&fake, &(struct fake_faults){ 0 });
	ck_assert_int_eq(lb_subscription_next(subscription, DEADLINE_MS, &batch, NULL), LB_OK);
}
END_TEST

static void
note_stop(void *stopped, const struct lb_error *cause)
{
	*(struct lb_error *)stopped = *cause;
}

START_TEST(giving_up_on_a_silent_broker_is_a_timeout_only_once)
{
	struct lb_subscription_options options = lb_subscription_defaults();
	struct lb_error stopped = { 0 };

	options.timeout_ms = 200;
	options.give_up_ms = 400;
	options.stopped = note_stop;
	options.context = &stopped;
	fake_change(&fake, &(struct fake_faults){ .mute = true });
	lb_subscription_free(subscription);
	ck_assert_int_eq(lb_subscription_open(&subscription, fake.address, "t", &options, NULL), LB_OK);
	while (stopped.code == LB_OK)
		ck_assert_int_eq(lb_subscription_next(subscription, 20, &batch, NULL), LB_TIMED_OUT);
	ck_assert_int_eq(stopped.code, LB_TIMED_OUT);
	for (int i = 0; i < 2; i++) {
		ck_assert_int_eq(lb_subscription_next(subscription, DEADLINE_MS, &batch, &error), LB_LOST);
		ck_assert_int_eq(error.code, LB_LOST);
		ck_assert_str_eq(error.text, stopped.text);
	}
}
END_TEST

START_TEST(a_batch_that_the_caller_made_is_read)
{
	static const char records[] = "\0\0\0\1x\0\0\0\2yz";
	const struct lb_batch own = { .record_count = 2, .next_offset = 2, .records = records, .record_format = LB_PLAIN };
	struct lb_record each = { 0 };

	ck_assert(lb_batch_next(&own, &each) && each.bytes == 1);
	ck_assert(lb_batch_next(&own, &each) && each.bytes == 2);
	ck_assert(!lb_batch_next(&own, &each));
}
END_TEST

/* Reads a copy of the batch with a record that is kept between batches. */
static void *
read_whole_batch(void *record)
{
	const struct lb_batch copy = *batch;
	size_t count = 0;

	while (lb_batch_next(&copy, record))
		count++;
	ck_assert_uint_eq(count, copy.record_count);
	return NULL;
}

/* _i is 0: another subscription delivers before the batch is read; 1: another thread reads it. */
START_TEST(a_kept_record_starts_over_with_two_subscriptions_and_in_another_thread)
{
	struct lb_subscription *second;
	const struct lb_batch *other;
	struct lb_record record = { 0 };
	pthread_t thread;

	ck_assert_int_eq(lb_subscription_open(&second, fake.address, "t", NULL, NULL), LB_OK);
	for (int round = 0; round < 20; round++) {
		ck_assert_int_eq(lb_subscription_next(subscription, DEADLINE_MS, &batch, NULL), LB_OK);
		if (_i == 0) {
			ck_assert_int_eq(lb_subscription_next(second, DEADLINE_MS, &other, NULL), LB_OK);
			read_whole_batch(&record);
			ck_assert_int_eq(lb_subscription_seek(second, other->partition, 0, NULL), LB_OK);
		} else {
			ck_assert(pthread_create(&thread, NULL, read_whole_batch, &record) == 0 && pthread_join(thread, NULL) == 0);
		}
		ck_assert_int_eq(lb_subscription_seek(subscription, batch->partition, 0, NULL), LB_OK);
	}
	lb_subscription_free(second);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("lib_caller");
	TCase *tcase = unit_add_case(suite, "lib_caller", UNIT_TIMEOUT_S);

	tcase_add_checked_fixture(tcase, set_up, tear_down);
	tcase_add_loop_test(tcase, a_stale_record_starts_at_the_first_record, 2, 4);
	tcase_add_test(tcase, a_batch_delivered_again_from_the_same_buffer_starts_over);
	tcase_add_test(tcase, a_batch_that_the_caller_made_is_read);
	tcase_add_test(tcase, giving_up_on_a_silent_broker_is_a_timeout_only_once);
	tcase_add_test(tcase, null_arguments_are_refused);
	tcase_add_loop_test(tcase, a_timeout_carries_the_last_error, 0, 2);
	tcase_add_loop_test(tcase, time_in_the_caller_does_not_count_toward_giving_up, 0, 2);
	tcase_add_loop_test(tcase, a_kept_record_starts_over_with_two_subscriptions_and_in_another_thread, 0, 2);
	return unit_run(suite);
}
