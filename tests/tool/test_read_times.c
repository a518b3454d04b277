/* FIND, and reading by time with the library and the tool. The broker's clock is faked. */
#include <logbroker.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <time.h>
#include <unistd.h>

#include "common/clock.h"
#include "tests/kit/admin.h"
#include "tests/kit/clockhold.h"
#include "tests/kit/fakebroker.h"
#include "tests/kit/runtool.h"
#include "tests/kit/session.h"
#include "tests/kit/subscribing.h"

enum { HOUR_S = 3600, MINUTE_MS = 60000 };

static char address[64];
static struct run run;

static void
set_clock_back(int64_t hours)
{
	clockhold_shift_wall("clock", -hours * HOUR_S);
}

static void
produce_to_both(char payload)
{
	int fd = session_connect();

	for (int partition = 0; partition < 2; partition++)
		ck_assert_int_eq(wire_produce_one(fd, "t", partition, WIRE_WRITTEN, &payload, 1, NULL), WIRE_OK);
	close(fd);
}

/* Each of two partitions gets the records "3", "2" and "1". Each record states its age in hours. */
static void
start_broker(void)
{
	static char preload[BROKER_PATH_BYTES + 16];
	static const char *const environment[] = { preload, "WALLCLOCK_FILE=clock", NULL };
	char library[BROKER_PATH_BYTES];

	broker_build_path("tests/faults/wallclock.so", library, sizeof(library));
	snprintf(preload, sizeof(preload), "LD_PRELOAD=%s", library);
	broker_prepare(&broker, &(struct broker_config){ .environment = environment, .topics = "t = 2\n" });
	ck_assert_int_eq(chdir(broker.directory), 0);
	procs_write_file("clock", &(int64_t){ -3 * HOUR_S }, sizeof(int64_t));
	broker_restart(&broker, NULL);
	snprintf(address, sizeof(address), "127.0.0.1:%d", broker.port);
	for (int hours = 3; hours > 0; hours--) {
		produce_to_both((char)('0' + hours));
		set_clock_back(hours - 1);
	}
}

static void
check_command(const char *command, int code, const char *out, const char *err)
{
	run_tool(&run, address, command, "", 0);
	ck_assert_msg(run.code == code && strcmp(run.out, out) == 0 && strstr(run.err, err) != NULL, "%s: exit %d, '%s', '%s'",
	    command, run.code, run.out, run.err);
}

START_TEST(the_tool_reads_a_period)
{
	start_broker();
	check_command("consume t --since 90m", 0, "1\n1\n", "");
	check_command("consume t --until 150m", 0, "3\n3\n", "");
	check_command("follow t --since 150m --until 90m", 0, "2\n2\n", "");
	check_command("consume t/1 --since 1999-01-01 --until 2999-01-01", 0, "3\n2\n1\n", "");
	check_command("consume t/1 --from 1 --to 2 --until 1m", 0, "2\n", "");
	check_command("consume t --until 4h", 0, "", "");
	check_command("consume t --since 2999-01-01", 0, "", "in the future");
	check_command("consume t --since 10", 2, "", "such as 10m");
	check_command("consume t --since 1h --from 0", 2, "", "choose one");
	check_command("consume t --since 1h --until 2h", 2, "", "--until is before --since");
	check_command("consume t --since 150m --until 90m --checkpoint kept", 0, "2\n2\n", "");
	check_command("consume t --until 150m --checkpoint kept", 0, "", "");
	check_command("consume t --since 1m --checkpoint kept", 0, "1\n1\n", "resuming from kept");
	session_end();
}
END_TEST

START_TEST(a_follower_goes_on_before_its_end_time)
{
	start_broker();
	run_start(&run, address, "follow t --since 90m --until 2999-01-01", -1);
	ck_assert(run_wait_output(&run, 4));
	produce_to_both('0');
	ck_assert(run_wait_output(&run, 8));
	kill(run.pid, SIGTERM);
	run_end(&run);
	ck_assert_int_eq(run.code, 7);
	session_end();
}
END_TEST

START_TEST(an_idle_subscription_ends_at_its_time)
{
	struct subscribing by;
	int64_t until_ms;

	start_broker();
	subscribing_init(&by, true);
	by.options.max_wait_ms = 2 * SUBSCRIBING_DEADLINE_MS;
	subscribing_open(&by, address, "t");
	until_ms = clock_wall_ms() + 300;
	ck_assert_int_eq(lb_subscription_set_times(by.subscription, 2, 1, NULL), LB_INVALID_ARGUMENT);
	ck_assert_int_eq(lb_subscription_set_times(by.subscription, -1, until_ms, NULL), LB_OK);
	ck_assert_int_eq(subscribing_until_stop(&by), LB_ENDED);
	ck_assert_int_ge(clock_wall_ms(), until_ms);
	ck_assert_int_eq(by.records, 6);
	ck_assert_int_eq(lb_subscription_set_times(by.subscription, -1, -1, NULL), LB_INVALID_ARGUMENT);
	subscribing_close(&by);
	session_end();
}
END_TEST

static void
send_find(int fd, int32_t partition, int64_t time_ms)
{
	struct wire_bytes frame = { 0 };

	wire_put(&frame, "\0\0\0\27" "\0\4" "\0\1" "\0\0\0\7" "\0\1t", 15);
	wire_put_i32(&frame, partition);
	wire_put_i64(&frame, time_ms);
	session_send(fd, &frame);
}

START_TEST(concurrent_requests_get_their_own_answers_across_a_replacement)
{
	enum { CLIENTS = 4, REQUESTS = CLIENTS * 100 };
	uint8_t answer[26];
	int fds[CLIENTS];

	start_broker();
	broker.workers_may_die = true;
	session_restart();
	for (int i = 0; i < CLIENTS; i++)
		fds[i] = session_connect();
	for (int i = 0; i < REQUESTS; i++)
		send_find(fds[i % CLIENTS], i / 50 % 2, clock_wall_ms() - (150 - i % 3 * 60) * MINUTE_MS);
	admin_run(&broker, "logbroker restart-worker --all >/dev/null");
	for (int i = 0; i < REQUESTS; i++) {
		ck_assert_int_eq(wire_receive(fds[i % CLIENTS], answer, sizeof(answer), ADMIN_WAIT_MS), sizeof(answer));
		ck_assert(wire_get_i64(answer + 10) == i % 3 + 1 && wire_get_i64(answer + 18) == i % 3 + 1);
	}
	send_find(fds[0], 0, -1);
	ck_assert_int_eq(wire_expect(fds[0], 7), WIRE_CORRUPT_REQUEST);
	ck_assert(broker_wait_metric(&broker, "logbroker_requests_total", "api=\"find\"", REQUESTS + 1, ADMIN_WAIT_MS));
	session_disconnect(fds, CLIENTS);
	session_end();
}
END_TEST

/* Returns the error code. Without an error, checks that the answer has the marks of the records from `offset` to before `end`. */
static int
check_marks(int fd, int32_t partition, int64_t offset, int32_t max_marks, int64_t end)
{
	struct wire_bytes request = { 0 };
	struct wire_answer answer;
	int code;

	wire_put_times(&request, 7, "t", partition, offset, max_marks);
	code = wire_ask(fd, &request, &answer);
	wire_bytes_free(&request);
	if (code != WIRE_OK)
		return code;
	ck_assert_uint_eq(answer.body_length, 20 + 16 * (size_t)(end - offset));
	ck_assert(wire_get_i64(answer.body + 8) == end && wire_get_i32(answer.body + 16) == end - offset);
	for (const uint8_t *mark = answer.body + 20; offset < end; offset++, mark += 16) {
		ck_assert_int_eq(wire_get_i64(mark), offset);
		ck_assert_int_eq((wire_get_i64(answer.body) - wire_get_i64(mark + 8)) / MINUTE_MS / 60, 3 - offset);
	}
	wire_answer_free(&answer);
	return code;
}

START_TEST(times_are_listed_and_survive_a_replacement)
{
	int fd;

	start_broker();
	broker.workers_may_die = true;
	fd = session_connect();
	for (int32_t partition = 0; partition < 2; partition++) {
		ck_assert_int_eq(check_marks(fd, partition, 0, INT32_MAX, 3), WIRE_OK);
		ck_assert_int_eq(check_marks(fd, partition, 1, 1, 2), WIRE_OK);
		ck_assert_int_eq(check_marks(fd, partition, 3, 1, 3), WIRE_OK);
	}
	ck_assert_int_eq(check_marks(fd, 0, 4, 1, 0), WIRE_OFFSET_OUT_OF_RANGE);
	ck_assert_int_eq(check_marks(fd, 0, -1, 1, 0), WIRE_CORRUPT_REQUEST);
	ck_assert_int_eq(check_marks(fd, 0, 0, 0, 0), WIRE_CORRUPT_REQUEST);
	ck_assert_int_eq(check_marks(fd, 2, 0, 1, 0), WIRE_UNKNOWN_TOPIC_OR_PARTITION);
	ck_assert(broker_wait_metric(&broker, "logbroker_requests_total", "api=\"times\"", 10, ADMIN_WAIT_MS));
	admin_run(&broker, "logbroker restart-worker --all >/dev/null");
	ck_assert_int_eq(check_marks(fd, 0, 0, 3, 3), WIRE_OK);
	close(fd);
	session_end();
}
END_TEST

/* Counts the records from offset 3 on that have no time. */
static int64_t
count_undated_marks(int fd, int64_t end)
{
	int64_t count = 0;

	for (int64_t offset = 3; offset < end;) {
		struct wire_bytes request = { 0 };
		struct wire_answer answer;

		wire_put_times(&request, 7, "t", 0, offset, 1);
		ck_assert_int_eq(wire_ask(fd, &request, &answer), WIRE_OK);
		if (wire_get_i64(answer.body + 28) < 0)
			count += wire_get_i64(answer.body + 8) - offset;
		offset = wire_get_i64(answer.body + 8);
		wire_answer_free(&answer);
		wire_bytes_free(&request);
	}
	return count;
}

static atomic_bool is_producing;

static void *
produce_steadily(void *fd)
{
	while (is_producing && wire_produce_one(*(int *)fd, "t", 0, WIRE_WRITTEN, "x", 1, NULL) == WIRE_OK)
		continue;
	return NULL;
}

START_TEST(a_replacement_under_load_loses_no_mark)
{
	pthread_t thread;
	int fd;

	start_broker();
	broker.workers_may_die = true;
	fd = session_connect();
	is_producing = true;
	ck_assert_int_eq(pthread_create(&thread, NULL, produce_steadily, &fd), 0);
	for (int i = 0; i < 3; i++)
		admin_run(&broker, "logbroker restart-worker --all >/dev/null");
	is_producing = false;
	pthread_join(thread, NULL);
	ck_assert_int_gt(wire_high_watermark(fd, "t", 0), 3);
	ck_assert_int_eq(count_undated_marks(fd, wire_high_watermark(fd, "t", 0)), 0);
	close(fd);
	session_end();
}
END_TEST

START_TEST(a_connection_finds_offsets)
{
	struct lb_connection *connection;
	struct lb_error error;
	struct lb_found found;

	start_broker();
	ck_assert_int_eq(lb_connection_open(&connection, address, NULL, NULL), LB_OK);
	ck_assert_int_eq(lb_connection_find(connection, "t", 1, INT64_MAX, &found, NULL), LB_OK);
	ck_assert(found.lower == 3 && found.upper == 3);
	ck_assert_int_eq(lb_connection_find(connection, "t", 1, -1, &found, NULL), LB_INVALID_ARGUMENT);
	ck_assert_int_eq(lb_connection_find(connection, "t", 2, 0, &found, &error), LB_UNKNOWN_TOPIC_OR_PARTITION);
	ck_assert_ptr_nonnull(strstr(error.text, "FIND in t/2: "));
	lb_connection_free(connection);
	session_end();
}
END_TEST

static void
note_gap(void *context, const struct lb_found *gap, const struct lb_error *error)
{
	snprintf(context, LB_ERROR_TEXT_BYTES, "%s", error != NULL ? error->text : gap->upper == 0 ? "none" : "gap");
}

START_TEST(a_connection_asks_for_gaps)
{
	char answers[3][LB_ERROR_TEXT_BYTES] = { "" };
	struct lb_connection *connection;
	struct lb_found found;

	start_broker();
	ck_assert_int_eq(lb_connection_open(&connection, address, NULL, NULL), LB_OK);
	ck_assert_int_eq(lb_connection_submit_gap(connection, "t", 1, -1, note_gap, NULL, NULL), LB_INVALID_ARGUMENT);
	ck_assert_int_eq(lb_connection_submit_gap(connection, "t", 1, 0, NULL, NULL, NULL), LB_INVALID_ARGUMENT);
	ck_assert_int_eq(lb_connection_submit_gap(connection, "t", 0, 0, note_gap, answers[0], NULL), LB_OK);
	ck_assert_int_eq(lb_connection_submit_gap(connection, "t", 1, INT64_MAX, note_gap, answers[1], NULL), LB_OK);
	ck_assert_int_eq(lb_connection_submit_gap(connection, "t", 2, 0, note_gap, answers[2], NULL), LB_OK);
	ck_assert_int_eq(lb_connection_find(connection, "t", 1, 0, &found, NULL), LB_OK);
	ck_assert_str_eq(answers[0], "none");
	ck_assert_str_eq(answers[1], "none");
	ck_assert_ptr_nonnull(strstr(answers[2], "GAP in t/2: "));
	lb_connection_free(connection);
	session_end();
}
END_TEST

/* Each row is a policy for gaps, and the number of records that it gets. */
static const struct {
	enum lb_gap on_gap;
	enum lb_code code;
	int records;
} lost_starts[] = { { LB_GAP_FAIL, LB_GAP, 0 }, { LB_GAP_EARLIEST, LB_ENDED, 3 }, { LB_GAP_LATEST, LB_ENDED, 3 } };

START_TEST(a_lost_start_fails_only_a_subscription_that_fails_at_gaps)
{
	start_broker();
	admin_run(&broker, "logbroker trim --all --apply t/1");
	for (size_t i = 0; i < sizeof(lost_starts) / sizeof(*lost_starts); i++) {
		struct subscribing by;

		subscribing_init(&by, true);
		by.options.on_gap = lost_starts[i].on_gap;
		by.options.stop = LB_STOP_AT_WATERMARK;
		subscribing_open(&by, address, "t");
		ck_assert_int_eq(lb_subscription_set_times(by.subscription, 1, -1, NULL), LB_OK);
		ck_assert_int_eq(subscribing_until_stop(&by), lost_starts[i].code);
		ck_assert_int_eq(by.records, lost_starts[i].records);
		subscribing_close(&by);
	}
	session_end();
}
END_TEST

START_TEST(a_broker_without_find_fails_at_the_start)
{
	static struct fake fake;

	fake_start(&fake, 1, true);
	snprintf(address, sizeof(address), "%s", fake.address);
	check_command("consume t --since 1h", 3, "", "does not support reading by time");
	check_command("follow t --until 2999-01-01", 3, "", "does not support reading by time");
	fake_stop(&fake);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("read_times");
	TCase *tests = unit_add_case(suite, "times", 120);

	tcase_add_test(tests, the_tool_reads_a_period);
	tcase_add_test(tests, a_follower_goes_on_before_its_end_time);
	tcase_add_test(tests, an_idle_subscription_ends_at_its_time);
	tcase_add_test(tests, concurrent_requests_get_their_own_answers_across_a_replacement);
	tcase_add_test(tests, times_are_listed_and_survive_a_replacement);
	tcase_add_test(tests, a_replacement_under_load_loses_no_mark);
	tcase_add_test(tests, a_connection_finds_offsets);
	tcase_add_test(tests, a_connection_asks_for_gaps);
	tcase_add_test(tests, a_lost_start_fails_only_a_subscription_that_fails_at_gaps);
	tcase_add_test(tests, a_broker_without_find_fails_at_the_start);
	return broker_main(suite);
}
