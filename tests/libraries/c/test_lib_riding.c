/* The producer against a real broker: restarts, oversized records, a closed partition, a slow caller, NULL arguments. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/lib/logbroker.h"
#include "tests/kit/admin.h"
#include "tests/kit/fakebroker.h"
#include "tests/kit/libclock.h"
#include "tests/kit/runtool.h"
#include "tests/kit/session.h"

static struct lb_producer *producer;
static struct lb_topic *topic;
static struct lb_totals totals;
static char address[BROKER_PATH_BYTES + 8];
static char payload[100000];

static void
open_producer(enum lb_ack ack, int timeout_ms)
{
	struct lb_producer_options options = lb_producer_defaults();

	options.ack = ack;
	options.delivery_timeout_ms = timeout_ms;
	snprintf(address, sizeof(address), "unix:%s", broker.unix_path);
	ck_assert_int_eq(lb_producer_open(&producer, address, &options, NULL), LB_OK);
	ck_assert_int_eq(lb_topic_open(&topic, producer, "t", NULL), LB_OK);
}

static void
open_waiting_for_space(const char *where)
{
	struct lb_producer_options options = lb_producer_defaults();

	options.at_least_once = true;
	ck_assert_int_eq(lb_producer_open(&producer, where, &options, NULL), LB_OK);
	ck_assert_int_eq(lb_producer_wait_for_space(producer, NULL), LB_OK);
	ck_assert_int_eq(lb_topic_open(&topic, producer, "t", NULL), LB_OK);
}

static void
send_numbered(int32_t number, size_t bytes)
{
	memcpy(payload, &number, sizeof(number));
	ck_assert_int_eq(lb_topic_send(topic, NULL, 0, payload, bytes, NULL, NULL, NULL), LB_OK);
}

/* Closes the producer, expects exactly the numbers below `count` in t/0, and stops the broker. */
static void
finish(enum lb_code code, int32_t count)
{
	struct wire_bytes log = { 0 };
	struct wire_record record;
	size_t position = 0;
	int fd = wire_connect_tcp(broker.port);

	ck_assert_int_eq(lb_producer_close(producer, WIRE_DEADLINE_MS, &totals, NULL), code);
	ck_assert_int_eq(wire_high_watermark(fd, "t", 0), count);
	ck_assert_int_eq(wire_read_log(fd, "t", 0, 0, count, 1 << 20, true, &log), count);
	for (int32_t i = 0; wire_next_record(log.data, log.length, &position, true, &record, NULL); i++)
		ck_assert_mem_eq(record.payload, &i, sizeof(i));
	wire_bytes_free(&log);
	session_close(fd);
}

/* The worker finds requests in the socket and the order to stop at the same time. */
START_TEST(requests_in_flight_at_a_stop_arrive_once)
{
	broker_start(&broker, &(struct broker_config){ 0 });
	open_producer((enum lb_ack)_i, WIRE_DEADLINE_MS);
	send_numbered(0, 4);
	ck_assert_int_eq(lb_producer_flush(producer, WIRE_DEADLINE_MS, NULL), LB_OK);
	broker_freeze(broker.workers[0]);
	for (int32_t i = 1; i < 5000; i++)
		send_numbered(i, 50);
	kill(broker.pid, SIGTERM);
	ck_assert(broker_wait_log(&broker, "stopping", WIRE_DEADLINE_MS));
	free(broker_http_get(&broker, "/healthz", NULL));	/* the supervisor answers after it has sent the stop order */
	lb_source_poll(lb_producer_source(producer), 20);
	kill(broker.workers[0], SIGCONT);
	ck_assert_int_eq(broker_wait_exit(&broker, BROKER_STOP_MS), 0);
	broker_restart(&broker, NULL);
	finish(LB_OK, 5000);
}
END_TEST

static const struct {
	const char *command;
	bool old_broker;
	int code, records;
	const char *message;
} crashes[] = {
	{ "produce --linger 5s t", false, 7, 3, "--retry sends such records again" },
	{ "produce --linger 5s --retry t", false, 0, 6, "3 records may be doubled" },
	{ "produce --linger 5s --retry t", true, 0, 6, "3 records may be doubled" },
};

START_TEST(after_a_crash_only_retry_sends_again)
{
	static struct fake fake;
	struct run run = { 0 };

	fake_start(&fake, 1, true);
	fake_change(&fake, &(struct fake_faults){ .cut_produces = 1, .only_v2 = crashes[_i].old_broker });
	run_tool(&run, fake.address, crashes[_i].command, "a\nb\nc\n", 6);
	ck_assert_msg(run.code == crashes[_i].code && strstr(run.err, crashes[_i].message) != NULL, "%d: %s", run.code, run.err);
	ck_assert_int_eq(fake_end(&fake, 0), crashes[_i].records);
	run_free(&run);
	fake_stop(&fake);
}
END_TEST

static const struct broker_config small_limits[] = {
	{ .log = "segment_bytes = 64KiB\n" },
	{ .broker = "max_frame_bytes = 64KiB\n" },
};

START_TEST(only_the_oversized_record_is_refused)
{
	broker_start(&broker, &small_limits[_i]);
	open_producer(LB_ACK_WRITTEN, WIRE_DEADLINE_MS);
	for (int32_t i = 0; i < 200; i++) {
		if (i == 2)
			send_numbered(-1, sizeof(payload));
		send_numbered(i, 1000);
	}
	finish(LB_RECORD_TOO_LARGE, 200);
	ck_assert_uint_eq(totals.refused, 1);
}
END_TEST

static const struct broker_config large_limits = { .broker = "max_frame_bytes = 1MiB\n", .log = "segment_bytes = 1MiB\n" };

/* The producer has stored record 0, so it is connected and knows the old limits. */
static void
lower_limit(const char *key)
{
	char command[160];

	send_numbered(0, 4);
	ck_assert_int_eq(lb_producer_flush(producer, WIRE_DEADLINE_MS, NULL), LB_OK);
	snprintf(command, sizeof(command), "sed -i '/^%s/s/1MiB/16KiB/' broker.ini && logbroker reload >/dev/null", key);
	broker.workers_may_die = true;
	admin_run(&broker, command);
}

static void
check_receipt(void *context, const struct lb_receipt *receipt, const struct lb_error *error)
{
	ck_assert_msg(error == NULL, "%s", error->text);
	ck_assert(receipt->base_offset == -1 || receipt->base_offset == (intptr_t)context);
}

START_TEST(batches_are_split_after_max_frame_bytes_is_lowered)
{
	enum { RECORDS = 5000 };

	broker_start(&broker, &large_limits);
	open_producer((enum lb_ack)_i, WIRE_DEADLINE_MS);
	lower_limit("max_frame_bytes");
	for (intptr_t i = 1; i < RECORDS; i++) {
		memcpy(payload, &(int32_t){ (int32_t)i }, sizeof(int32_t));
		ck_assert_int_eq(lb_topic_send(topic, NULL, 0, payload, 100 + (size_t)i % 99,
		    check_receipt, (void *)i, NULL), LB_OK);
	}
	finish(LB_OK, RECORDS);
	ck_assert_uint_eq(totals.acknowledged, RECORDS);
}
END_TEST

START_TEST(after_a_limit_is_lowered_only_the_oversized_record_is_refused)
{
	broker_start(&broker, &large_limits);
	snprintf(address, sizeof(address), "unix:%s", broker.unix_path);
	open_waiting_for_space(address);
	lower_limit(_i == 0 ? "max_frame_bytes" : "segment_bytes");
	for (int32_t i = 1; i < 200; i++) {
		if (i == 77)
			send_numbered(-1, sizeof(payload));
		send_numbered(i, 1000);
	}
	finish(LB_RECORD_TOO_LARGE, 200);
	ck_assert_uint_eq(totals.refused, 1);
}
END_TEST

START_TEST(a_batch_of_the_caller_is_never_split)
{
	const struct lb_payload records[] = { { payload, 10000 }, { payload, 10000 } };

	broker_start(&broker, &large_limits);
	open_producer(LB_ACK_WRITTEN, WIRE_DEADLINE_MS);
	lower_limit("max_frame_bytes");
	ck_assert_int_eq(lb_topic_send_batch(topic, 0, records, 2, NULL, NULL, NULL), LB_OK);
	finish(LB_RECORD_TOO_LARGE, 1);
}
END_TEST

START_TEST(no_record_overtakes_one_that_waits_for_space)
{
	static struct fake fake;
	static const char letters[] = "abcd";
	size_t size;

	fake_start(&fake, 1, true);
	fake_change(&fake, &(struct fake_faults){ .produce_error = LB_STORAGE_FAILURE, .produce_error_at = 2 });
	open_waiting_for_space(fake.address);
	ck_assert_int_eq(lb_topic_send(topic, NULL, 0, letters, 1, NULL, NULL, NULL), LB_OK);
	ck_assert_int_eq(lb_producer_flush(producer, WIRE_DEADLINE_MS, NULL), LB_OK);
	/* The refusal cannot arrive before the producer has had its chance to send the later records. */
	pthread_mutex_lock(&fake.mutex);
	for (int i = 1; i < 4; i++) {
		ck_assert_int_eq(lb_topic_send(topic, NULL, 0, letters + i, 1, NULL, NULL, NULL), LB_OK);
		ck_assert_int_eq(lb_producer_flush(producer, 0, NULL), LB_TIMED_OUT);
	}
	pthread_mutex_unlock(&fake.mutex);
	ck_assert_int_eq(lb_producer_close(producer, WIRE_DEADLINE_MS, NULL, NULL), LB_OK);
	ck_assert_int_eq(fake_end(&fake, 0), 4);
	for (int i = 0; i < 4; i++)
		ck_assert_int_eq(*fake_record(&fake, 0, i, &size), letters[i]);
	fake_stop(&fake);
}
END_TEST

START_TEST(round_robin_skips_a_closed_partition_until_it_is_back)
{
	char path[BROKER_PATH_BYTES];
	int32_t sent = 0;

	broker_start(&broker, &(struct broker_config){ 0 });
	broker_stop(&broker);
	broker_partition_path(&broker, "t", 1, -1, path, sizeof(path));
	ck_assert_int_eq(symlink("/dev/null", path), 0);
	broker_restart(&broker, &(struct broker_config){ .topics = "t = 2\n", .workers = 1 });
	broker.workers_may_die = true;
	open_producer(LB_ACK_WRITTEN, WIRE_DEADLINE_MS);
	ck_assert_int_eq(lb_topic_partition_status(topic, 1), LB_PARTITION_CLOSED);
	while (sent < 10)
		send_numbered(sent++, 4);
	ck_assert_int_eq(lb_producer_flush(producer, WIRE_DEADLINE_MS, NULL), LB_OK);
	unlink(path);
	kill(broker.workers[0], SIGTERM);
	while (lb_topic_partition_status(topic, 1) != LB_PARTITION_OPEN) {
		send_numbered(sent++, 4);
		lb_source_poll(lb_producer_source(producer), 20);
	}
	finish(LB_OK, sent);
}
END_TEST

static void
note_code(void *context, const struct lb_produced *produced, const struct lb_error *error)
{
	*(int *)context = produced != NULL ? LB_OK : error->code;
}

START_TEST(time_in_the_caller_causes_no_timeout)
{
	struct lb_connection_options options = { .timeout_ms = WIRE_DEADLINE_MS, .memory_bytes = 1000 };
	struct lb_connection *connection;
	int code = LB_WOULD_BLOCK;

	broker_start(&broker, &(struct broker_config){ .topics = "t = 2\n" });
	open_producer(LB_ACK_WRITTEN, options.timeout_ms);
	ck_assert_int_eq(lb_topic_send_to(topic, 0, &(int32_t){ 0 }, 4, NULL, NULL, NULL), LB_OK);
	ck_assert_int_eq(lb_connection_open(&connection, address, &options, NULL), LB_OK);
	ck_assert_int_eq(lb_connection_submit_produce(connection, "t", 1, LB_ACK_WRITTEN, &(struct lb_payload){ "a", 1 }, 1,
	    note_code, &code, NULL), LB_OK);
	libclock_advance(options.timeout_ms + 100);
	while (code == LB_WOULD_BLOCK)
		lb_source_poll(lb_connection_source(connection), 100);
	ck_assert_int_eq(code, LB_OK);
	lb_connection_free(connection);
	finish(LB_OK, 1);
}
END_TEST

static void
note_sent(void *context, const struct lb_receipt *receipt, const struct lb_error *error)
{
	(void)receipt;
	*(bool *)context = error == NULL || error->code == LB_OUTCOME_UNKNOWN;
}

/* The clock is held, so that the short wait for the broker's first answer cannot end early. */
START_TEST(a_record_leaves_in_the_call_that_connects)
{
	bool sent = false;

	broker_start(&broker, &(struct broker_config){ 0 });
	libclock_hold();
	open_producer(LB_ACK_WRITTEN, WIRE_DEADLINE_MS);
	ck_assert_int_eq(lb_topic_send_batch(topic, 0, &(struct lb_payload){ "a", 1 }, 1, note_sent, &sent, NULL), LB_OK);
	lb_producer_free(producer);
	ck_assert(sent);
	session_end();
}
END_TEST

START_TEST(produce_that_starts_during_a_restart_waits)
{
	struct run run = { 0 };
	char first;

	broker_prepare(&broker, &(struct broker_config){ 0 });
	snprintf(address, sizeof(address), "unix:%s", broker.unix_path);
	run_start_held(&run, address, "produce t", run_file("a\n", 2));
	while (pread(run.errors, &first, 1, 0) < 1)
		usleep(1000);
	kill(run.pid, SIGSTOP);		/* against serve, the clock is not held */
	broker_restart(&broker, NULL);
	kill(run.pid, SIGCONT);
	run_end(&run);
	ck_assert_msg(run.code == 0, "%s", run.err);
	run_free(&run);
	session_end();
}
END_TEST

START_TEST(null_arguments_are_refused)
{
	struct lb_payload no_data = { NULL, 1 };
	struct lb_connection *connection;
	struct lb_metadata *metadata;
	struct lb_topic *none;

	broker_start(&broker, &(struct broker_config){ 0 });
	open_producer(LB_ACK_WRITTEN, WIRE_DEADLINE_MS);
	ck_assert_int_eq(lb_connection_open(&connection, address, NULL, NULL), LB_OK);
	ck_assert_int_eq(lb_producer_close(NULL, 0, &totals, NULL), LB_OK);
	const enum lb_code codes[] = {
		lb_producer_flush(NULL, 0, NULL),
		lb_topic_open(&none, NULL, "t", NULL),
		lb_topic_send(NULL, NULL, 0, "a", 1, NULL, NULL, NULL),
		lb_topic_send_to(NULL, 0, "a", 1, NULL, NULL, NULL),
		lb_topic_send_batch(topic, 0, NULL, 1, NULL, NULL, NULL),
		lb_connection_produce(connection, "t", 0, LB_ACK_WRITTEN, NULL, 1, NULL, NULL),
		lb_connection_produce(connection, "t", 0, LB_ACK_WRITTEN, &no_data, 1, NULL, NULL),
		lb_connection_fetch(connection, NULL, NULL, NULL),
		lb_connection_metadata(connection, NULL, 1, &metadata, NULL),
	};
	for (size_t i = 0; i < sizeof(codes) / sizeof(codes[0]); i++)
		ck_assert_msg(codes[i] == LB_INVALID_ARGUMENT, "call %zu: %s", i, lb_code_name(codes[i]));
	lb_connection_free(connection);
	finish(LB_OK, 0);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("lib_riding");
	TCase *tcase = unit_add_case(suite, "riding", UNIT_TIMEOUT_S);

	tcase_add_loop_test(tcase, requests_in_flight_at_a_stop_arrive_once, LB_ACK_NONE, LB_ACK_FORCED + 1);
	tcase_add_loop_test(tcase, after_a_crash_only_retry_sends_again, 0, sizeof(crashes) / sizeof(crashes[0]));
	tcase_add_loop_test(tcase, only_the_oversized_record_is_refused, 0, 2);
	tcase_add_loop_test(tcase, batches_are_split_after_max_frame_bytes_is_lowered, LB_ACK_NONE, LB_ACK_FORCED + 1);
	tcase_add_loop_test(tcase, after_a_limit_is_lowered_only_the_oversized_record_is_refused, 0, 2);
	tcase_add_test(tcase, a_batch_of_the_caller_is_never_split);
	tcase_add_test(tcase, no_record_overtakes_one_that_waits_for_space);
	tcase_add_test(tcase, round_robin_skips_a_closed_partition_until_it_is_back);
	tcase_add_test(tcase, time_in_the_caller_causes_no_timeout);
	tcase_add_test(tcase, a_record_leaves_in_the_call_that_connects);
	tcase_add_test(tcase, produce_that_starts_during_a_restart_waits);
	tcase_add_test(tcase, null_arguments_are_refused);
	return broker_main(suite);
}
