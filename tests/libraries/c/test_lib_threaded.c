/* The threaded producer, against the fake broker. */
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "client/lib/logbroker.h"
#include "tests/kit/broker.h"
#include "tests/kit/descriptors.h"
#include "tests/kit/fakebroker.h"
#include "tests/kit/libclock.h"
#include "tests/kit/unit.h"

enum { LONG_MS = 20000, NEVER_MS = 600000, SENDERS = 4, RECORDS_EACH = 500, LARGE_BYTES = 6000 };
enum { SILENCE_MS = 2000, SLOW_RECORD_MS = 10, BACKLOG_RECORDS = 400 };

static struct fake fake;
static struct lb_threaded *threaded;
static struct lb_producer_options options;
static struct lb_totals totals;
static struct lb_error error;
static atomic_int completed, last_code;
static _Atomic clockid_t thread_clock;
static struct descriptors descriptors;

static void
set_up(void)
{
	descriptors = descriptors_take(getpid());
	fake_start(&fake, SENDERS, true);
	options = lb_producer_defaults();
	options.delivery_timeout_ms = 2 * NEVER_MS;
}

static void
tear_down(void)
{
	fake_stop(&fake);
	ck_assert(descriptors_await(getpid(), &descriptors, 0));
}

static void
open_threaded(const char *address, const char *topic)
{
	ck_assert_int_eq(lb_threaded_open(&threaded, address, topic, &options, NULL), LB_OK);
}

static void
close_threaded(int timeout_ms, enum lb_code expected)
{
	ck_assert_int_eq(lb_threaded_close(threaded, timeout_ms, &totals, &error), expected);
	ck_assert_uint_eq(totals.accepted, totals.acknowledged + totals.refused + totals.not_sent + totals.unknown);
}

static void
count_outcome(void *context, const struct lb_receipt *receipt, const struct lb_error *failure)
{
	clockid_t clock;

	(void)context;
	(void)receipt;
	pthread_getcpuclockid(pthread_self(), &clock);
	thread_clock = clock;
	last_code = failure != NULL ? failure->code : LB_OK;
	completed++;
}

static bool
have_completed(void *count)
{
	return completed == *(int *)count;
}

static void
expect_outcomes(int count, int code)
{
	ck_assert(broker_wait(have_completed, &count, LONG_MS));
	ck_assert_int_eq(last_code, code);
}

static void
send_small(lb_receipt_cb *done)
{
	ck_assert_int_eq(lb_threaded_send_to(threaded, 0, "x", 1, 0, done, NULL, NULL), LB_OK);
}

static enum lb_code
send_large(int timeout_ms)
{
	static const char payload[LARGE_BYTES];

	return lb_threaded_send(threaded, NULL, 0, payload, sizeof(payload), timeout_ms, count_outcome, NULL, NULL);
}

static bool
thread_is_asleep(void *unused)
{
	struct timespec before, after;

	(void)unused;
	ck_assert_int_eq(clock_gettime(thread_clock, &before), 0);
	usleep(300000);
	ck_assert_int_eq(clock_gettime(thread_clock, &after), 0);
	return before.tv_sec == after.tv_sec && before.tv_nsec == after.tv_nsec;
}

START_TEST(a_record_is_delivered_without_another_call_and_the_thread_then_sleeps)
{
	open_threaded(fake.address, "t");
	for (int i = 1; i <= 2; i++) {
		ck_assert_int_eq(lb_threaded_send(threaded, "key", 3, "x", 1, 0, count_outcome, NULL, NULL), LB_OK);
		expect_outcomes(i, LB_OK);
		ck_assert_int_eq(fake_end(&fake, lb_partition_of_key("key", 3, SENDERS)), i);
		ck_assert(broker_wait(thread_is_asleep, NULL, LONG_MS));
	}
	close_threaded(0, LB_OK);
}
END_TEST

static void *
send_numbers(void *context)
{
	int32_t partition = *(int32_t *)context;

	for (int i = 0; i < RECORDS_EACH; i++)
		lb_threaded_send_to(threaded, partition, &i, sizeof(i), LONG_MS, NULL, NULL, NULL);
	ck_assert_int_eq(lb_threaded_flush(threaded, LONG_MS, NULL), LB_OK);
	ck_assert_int_eq(fake_end(&fake, partition), RECORDS_EACH);
	return NULL;
}

START_TEST(records_of_several_threads_arrive_once_and_in_order)
{
	int32_t partitions[SENDERS];
	pthread_t senders[SENDERS];
	size_t size;

	options.memory_bytes = 8192;
	options.batch_records = 3;
	open_threaded(fake.address, "t");
	for (int p = 0; p < SENDERS; p++) {
		partitions[p] = p;
		ck_assert_int_eq(pthread_create(&senders[p], NULL, send_numbers, &partitions[p]), 0);
	}
	for (int p = 0; p < SENDERS; p++) {
		pthread_join(senders[p], NULL);
		for (int i = 0; i < RECORDS_EACH; i++)
			ck_assert(memcmp(fake_record(&fake, p, i, &size), &i, sizeof(i)) == 0);
	}
	close_threaded(0, LB_OK);
}
END_TEST

/* This record can join a batch that the flush has closed, so its outcome is not counted. */
static void *
wait_to_send(void *unused)
{
	static const char payload[LARGE_BYTES];

	ck_assert_int_eq(lb_threaded_send(threaded, NULL, 0, payload, sizeof(payload), NEVER_MS, NULL, NULL, NULL), LB_OK);
	return unused;
}

START_TEST(a_sender_that_waits_for_memory_blocks_no_other_call)
{
	pthread_t sender;

	options.memory_bytes = LARGE_BYTES * 3 / 2;
	options.linger_ms = NEVER_MS;
	open_threaded(fake.address, "t");
	ck_assert_int_eq(send_large(0), LB_OK);
	ck_assert_int_eq(pthread_create(&sender, NULL, wait_to_send, NULL), 0);
	ck_assert_int_eq(send_large(50), LB_WOULD_BLOCK);
	send_small(count_outcome);
	ck_assert_int_eq(lb_threaded_flush(threaded, LONG_MS, NULL), LB_OK);
	ck_assert_int_eq(completed, 2);
	pthread_join(sender, NULL);
	close_threaded(LONG_MS, LB_OK);
	ck_assert_uint_eq(totals.acknowledged, 3);
}
END_TEST

static void
open_before_broker(struct broker *broker)
{
	char address[BROKER_PATH_BYTES + 8];

	broker_prepare(broker, &(struct broker_config){ 0 });
	snprintf(address, sizeof(address), "unix:%s", broker->unix_path);
	open_threaded(address, "t");
}

START_TEST(records_wait_for_a_real_broker_that_starts_later)
{
	struct broker broker;

	open_before_broker(&broker);
	send_small(count_outcome);
	ck_assert_int_eq(lb_threaded_flush(threaded, 50, NULL), LB_TIMED_OUT);
	broker_restart(&broker, NULL);
	expect_outcomes(1, LB_OK);
	close_threaded(0, LB_OK);
	broker_stop(&broker);
	broker_end(&broker);
}
END_TEST

START_TEST(without_a_broker_a_record_fails_with_the_cause)
{
	struct broker broker;

	options.delivery_timeout_ms = 1000;
	open_before_broker(&broker);
	send_small(count_outcome);
	expect_outcomes(1, LB_CANNOT_CONNECT);
	ck_assert(broker_wait(thread_is_asleep, NULL, LONG_MS));
	close_threaded(0, LB_CANNOT_CONNECT);
	ck_assert_ptr_nonnull(strstr(error.text, "No such file"));
	broker_end(&broker);
}
END_TEST

START_TEST(an_unknown_topic_or_partition_is_the_outcome)
{
	open_threaded(fake.address, _i == 0 ? "other" : "t");
	ck_assert_int_eq(lb_threaded_send_to(threaded, SENDERS, "x", 1, 0, NULL, NULL, NULL), LB_OK);
	close_threaded(LONG_MS, LB_UNKNOWN_TOPIC_OR_PARTITION);
	ck_assert_uint_eq(totals.refused, 1);
}
END_TEST

START_TEST(a_flush_returns_a_failure_that_no_callback_got_once)
{
	open_threaded(fake.address, "other");
	send_small(count_outcome);
	ck_assert_int_eq(lb_threaded_flush(threaded, LONG_MS, &error), LB_OK);
	send_small(NULL);
	ck_assert_int_eq(lb_threaded_flush(threaded, LONG_MS, &error), LB_UNKNOWN_TOPIC_OR_PARTITION);
	ck_assert_str_eq(error.topic, "other");
	ck_assert_int_eq(lb_threaded_flush(threaded, LONG_MS, &error), LB_OK);
	close_threaded(LONG_MS, LB_UNKNOWN_TOPIC_OR_PARTITION);
}
END_TEST

/* A program may repeat a flush after LB_TIMED_OUT. */
START_TEST(a_flush_tells_an_expired_record_from_its_own_timeout)
{
	fake_change(&fake, &(struct fake_faults){ .mute = true });
	options.delivery_timeout_ms = 50;
	open_threaded(fake.address, "t");
	send_small(NULL);
	ck_assert_int_eq(lb_threaded_flush(threaded, LONG_MS, &error), LB_LOST);
	ck_assert_int_eq(error.code, LB_LOST);
	close_threaded(0, LB_TIMED_OUT);
}
END_TEST

static const struct {
	struct fake_faults faults;
	bool close;
	enum lb_code outcome;
} endings[] = {
	{ { .mute = true }, true, LB_TIMED_OUT },
	{ { .mute = true }, false, LB_CLOSED },
	{ { .silent = true }, true, LB_OUTCOME_UNKNOWN },
	{ { .silent = true }, false, LB_OUTCOME_UNKNOWN },
};

START_TEST(close_and_free_complete_records_that_got_no_answer)
{
	fake_change(&fake, &endings[_i].faults);
	open_threaded(fake.address, "t");
	send_small(count_outcome);
	ck_assert(endings[_i].faults.mute || fake_wait_produces(&fake, 1));
	if (endings[_i].close)
		close_threaded(20, endings[_i].outcome);
	else
		lb_threaded_free(threaded);
	ck_assert_int_eq(completed, 1);
	ck_assert_int_eq(last_code, endings[_i].outcome);
}
END_TEST

/* Lets the broker answer one more record, as over a slow link. */
static void
answer_slowly(void *context, const struct lb_receipt *receipt, const struct lb_error *failure)
{
	count_outcome(context, receipt, failure);
	fake_change(&fake, &(struct fake_faults){ .stall_at = completed + 1 });
	libclock_advance(failure == NULL ? SLOW_RECORD_MS : 0);
	usleep(1000);	/* lets the close begin early in the backlog */
}

/* Bit 0 of _i: limit silence. Bit 1: the inner producer is full before the queue is, so records also wait in the queue. */
START_TEST(a_backlog_outlasts_the_timeouts_only_if_they_measure_silence)
{
	bool limits = (_i & 1) != 0;

	options.batch_records = options.in_flight = 1;
	options.delivery_timeout_ms = SILENCE_MS;
	if ((_i & 2) != 0)
		options.memory_bytes = BACKLOG_RECORDS * 100;
	fake_change(&fake, &(struct fake_faults){ .stall_at = 1 });
	libclock_hold();
	pthread_mutex_lock(&fake.mutex);	/* no answer moves the clock before the backlog is complete */
	open_threaded(fake.address, "t");
	if (limits)
		lb_threaded_limit_silence(threaded);
	for (int i = 0; i < BACKLOG_RECORDS; i++)
		send_small(answer_slowly);
	pthread_mutex_unlock(&fake.mutex);
	ck_assert_int_eq(lb_threaded_close(threaded, SILENCE_MS, &totals, NULL) == LB_OK, limits);
	ck_assert_int_eq(totals.acknowledged == BACKLOG_RECORDS, limits);
}
END_TEST

/* The record times out (0), or the close does (1). */
START_TEST(a_silent_broker_ends_a_timeout_that_measures_silence)
{
	if (_i == 0)
		options.delivery_timeout_ms = SILENCE_MS;
	options.linger_ms = 0;
	libclock_hold();
	fake_change(&fake, &(struct fake_faults){ .silent = true });
	open_threaded(fake.address, "t");
	lb_threaded_limit_silence(threaded);
	send_small(NULL);
	ck_assert(fake_wait_produces(&fake, 1));
	libclock_resume();
	close_threaded(_i == 0 ? NEVER_MS : 20, LB_OUTCOME_UNKNOWN);
}
END_TEST

static void
call_from_callback(void *context, const struct lb_receipt *receipt, const struct lb_error *failure)
{
	ck_assert_int_eq(send_large(NEVER_MS), LB_OK);
	ck_assert_int_eq(send_large(NEVER_MS), LB_WOULD_BLOCK);
	ck_assert_int_eq(lb_threaded_flush(threaded, NEVER_MS, NULL), LB_INVALID_ARGUMENT);
	ck_assert_int_eq(lb_threaded_close(threaded, NEVER_MS, NULL, NULL), LB_INVALID_ARGUMENT);
	lb_threaded_totals(threaded, &totals);
	ck_assert_uint_eq(totals.accepted, 2);
	lb_threaded_free(threaded);
	expect_outcomes(1, LB_CLOSED);
	count_outcome(context, receipt, failure);
}

START_TEST(a_callback_may_send_and_free_but_never_waits)
{
	options.memory_bytes = 1;
	open_threaded(fake.address, _i == 0 ? "other" : "t");
	send_small(call_from_callback);
	expect_outcomes(2, _i == 0 ? LB_UNKNOWN_TOPIC_OR_PARTITION : LB_OK);
}
END_TEST

static bool
is_blocked(int number)
{
	sigset_t mask;

	pthread_sigmask(SIG_BLOCK, NULL, &mask);
	return sigismember(&mask, number) == 1;
}

static void
check_signal_mask(void *context, const struct lb_receipt *receipt, const struct lb_error *failure)
{
	ck_assert(is_blocked(SIGTERM) && !is_blocked(SIGSEGV));
	count_outcome(context, receipt, failure);
}

START_TEST(signals_are_blocked_in_the_thread_only)
{
	open_threaded(fake.address, "t");
	ck_assert(!is_blocked(SIGTERM));
	send_small(check_signal_mask);
	close_threaded(LONG_MS, LB_OK);
}
END_TEST

START_TEST(a_forked_child_is_refused_and_leaves_the_parent_alone)
{
	pid_t child;
	int status;

	open_threaded(fake.address, "t");
	send_small(NULL);
	child = fork();
	if (child == 0) {
		bool refused = send_large(0) == LB_INVALID_ARGUMENT;

		lb_threaded_free(threaded);
		_exit(refused ? 0 : 1);
	}
	ck_assert(waitpid(child, &status, 0) == child && status == 0);
	close_threaded(LONG_MS, LB_OK);
	ck_assert_int_eq(fake_end(&fake, 0), 1);
}
END_TEST

START_TEST(invalid_arguments_are_refused_at_once)
{
	ck_assert_int_eq(lb_threaded_open(&threaded, fake.address, NULL, NULL, NULL), LB_INVALID_ARGUMENT);
	ck_assert_int_eq(lb_threaded_open(&threaded, NULL, "t", NULL, NULL), LB_INVALID_ARGUMENT);
	ck_assert_int_eq(send_large(0), LB_INVALID_ARGUMENT);
	lb_threaded_free(NULL);
	lb_threaded_limit_silence(NULL);
	close_threaded(0, LB_OK);
	open_threaded(fake.address, "t");
	ck_assert_int_eq(send_large(-1), LB_INVALID_ARGUMENT);
	ck_assert_int_eq(lb_threaded_send_to(threaded, -1, "x", 1, 0, NULL, NULL, NULL), LB_INVALID_ARGUMENT);
	ck_assert_int_eq(lb_threaded_send_to(threaded, 0, NULL, 1, 0, NULL, NULL, NULL), LB_INVALID_ARGUMENT);
	ck_assert_int_eq(lb_threaded_send_to(threaded, 0, "x", SIZE_MAX, 0, NULL, NULL, NULL), LB_INVALID_ARGUMENT);
	close_threaded(0, LB_OK);
}
END_TEST

/* Of two successive connections, one goes to the stopped worker. The timeout of a connection is 5 s. */
START_TEST(close_keeps_its_timeout_while_a_worker_is_stopped)
{
	struct broker broker;
	char address[32];
	int64_t began_ms;
	pid_t worker;

	broker_start(&broker, &(struct broker_config){ .topics = "t = 2\n" });
	snprintf(address, sizeof(address), "127.0.0.1:%d", broker.port);
	worker = broker_wait_worker_of(&broker, "t", _i, 0, LONG_MS);
	broker_freeze(worker);
	open_threaded(address, "t");
	ck_assert_int_eq(lb_threaded_send_to(threaded, _i, "x", 1, 0, NULL, NULL, NULL), LB_OK);
	began_ms = wire_now_ms();
	ck_assert_int_ne(lb_threaded_close(threaded, 100, NULL, NULL), LB_OK);
	ck_assert_int_lt(wire_now_ms() - began_ms, 4000);
	kill(worker, SIGCONT);
	broker_stop(&broker);
	broker_end(&broker);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("lib_threaded");
	TCase *tests = unit_add_case(suite, "lib_threaded", UNIT_TIMEOUT_S);

	tcase_add_checked_fixture(tests, set_up, tear_down);
	tcase_add_test(tests, a_record_is_delivered_without_another_call_and_the_thread_then_sleeps);
	tcase_add_test(tests, records_of_several_threads_arrive_once_and_in_order);
	tcase_add_test(tests, a_flush_returns_a_failure_that_no_callback_got_once);
	tcase_add_test(tests, a_flush_tells_an_expired_record_from_its_own_timeout);
	tcase_add_test(tests, a_sender_that_waits_for_memory_blocks_no_other_call);
	tcase_add_test(tests, records_wait_for_a_real_broker_that_starts_later);
	tcase_add_test(tests, without_a_broker_a_record_fails_with_the_cause);
	tcase_add_loop_test(tests, an_unknown_topic_or_partition_is_the_outcome, 0, 2);
	tcase_add_loop_test(tests, close_and_free_complete_records_that_got_no_answer, 0, sizeof(endings) / sizeof(endings[0]));
	tcase_add_loop_test(tests, a_backlog_outlasts_the_timeouts_only_if_they_measure_silence, 0, 4);
	tcase_add_loop_test(tests, a_silent_broker_ends_a_timeout_that_measures_silence, 0, 2);
	tcase_add_loop_test(tests, a_callback_may_send_and_free_but_never_waits, 0, 2);
	tcase_add_test(tests, signals_are_blocked_in_the_thread_only);
	tcase_add_test(tests, a_forked_child_is_refused_and_leaves_the_parent_alone);
	tcase_add_test(tests, invalid_arguments_are_refused_at_once);
	tcase_add_loop_test(tests, close_keeps_its_timeout_while_a_worker_is_stopped, 0, 2);
	return broker_main(suite);
}
