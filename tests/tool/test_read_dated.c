/* --times of the consuming verbs. The broker's clock is faked. */
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "common/clock.h"
#include "tests/kit/admin.h"
#include "tests/kit/clockhold.h"
#include "tests/kit/fakebroker.h"
#include "tests/kit/runtool.h"
#include "tests/kit/session.h"

enum { DAY_S = 86400, PARTITIONS = 3, STEPS = 120, BURST_MAX = 40, PAYLOAD_BYTES = 200, TIME_BYTES = 20 };
enum { LARGE_BATCH = 25 };	/* A follower fetches ahead while it handles this many records. */

static char address[BROKER_PATH_BYTES + 8];
static struct run run;
static int64_t clock_off_s = -3650 * (int64_t)DAY_S;

static struct history {
	struct append {
		int64_t before_ms, after_ms;	/* by the broker's clock */
		bool killed;			/* the broker was killed before its next clean stop */
	} appends[STEPS * BURST_MAX];
	int64_t count, safe_count;
} histories[PARTITIONS];

static void
move_clock(int64_t seconds)
{
	clock_off_s += seconds;
	clockhold_shift_wall("clock", clock_off_s);
}

static void
start_broker(const char *log)
{
	static char preload[BROKER_PATH_BYTES + 16];
	static const char *const environment[] = { preload, "WALLCLOCK_FILE=clock", NULL };
	char library[BROKER_PATH_BYTES];

	broker_build_path("tests/faults/wallclock.so", library, sizeof(library));
	snprintf(preload, sizeof(preload), "LD_PRELOAD=%s", library);
	broker_prepare(&broker,
	    &(struct broker_config){ .environment = environment, .topics = "t = 3\n", .log = log, .in_memory = true });
	ck_assert_int_eq(chdir(broker.directory), 0);
	procs_write_file("clock", &clock_off_s, sizeof(clock_off_s));
	broker_restart(&broker, NULL);
	snprintf(address, sizeof(address), "unix:%s", broker.unix_path);
}

/* Each record begins with its partition and offset. */
static void
append_records(int partition, int count)
{
	struct history *history = &histories[partition];
	char payload[PAYLOAD_BYTES + 1];
	int fd = session_connect();

	for (; count > 0; count--, history->count++) {
		struct append *append = &history->appends[history->count];

		snprintf(payload, sizeof(payload), "%d %-*" PRId64, partition, PAYLOAD_BYTES - 2, history->count);
		append->before_ms = clock_wall_ms() + clock_off_s * 1000;
		ck_assert_int_eq(wire_produce_one(fd, "t", partition, WIRE_WRITTEN, payload, PAYLOAD_BYTES, NULL), WIRE_OK);
		append->after_ms = clock_wall_ms() + clock_off_s * 1000;
	}
	close(fd);
}

static bool
is_removed(int partition, int64_t offset)
{
	int fd = session_connect();
	int64_t start = wire_log_start(fd, "t", partition);

	close(fd);
	return offset < start;
}

static void
check_since(const char *line, int partition, int64_t offset)
{
	struct run since = { 0 };
	char command[128], record[32];

	snprintf(command, sizeof(command), "consume t/%d --on-gap earliest --since %.*s", partition, TIME_BYTES, line);
	snprintf(record, sizeof(record), "%d %" PRId64 " ", partition, offset);
	run_tool(&since, address, command, "", 0);
	ck_assert_msg(strstr(since.out, record) != NULL || is_removed(partition, offset),
	    "%s lacks %s: %s", command, record, since.err);
	run_free(&since);
}

/* Checks each line of run.out. Returns the number of lines with a time. */
static int
check_lines(bool with_since)
{
	const char *previous[PARTITIONS] = { "", "", "" };
	int dated = 0;

	for (char *line = run.out, *rest; *line != '\0'; line = strchr(line, '\n') + 1) {
		int partition = (int)strtol(strchr(line, '\t'), &rest, 10);
		int64_t offset = strtoll(rest, NULL, 10), time_ms;
		const struct append *append = &histories[partition].appends[offset];
		struct tm tm = { 0 };

		if (line[0] == '-') {
			ck_assert_msg(append->killed || is_removed(partition, offset), "no time: %.40s", line);
			continue;
		}
		ck_assert_ptr_eq(strptime(line, "%Y-%m-%dT%H:%M:%SZ\t", &tm), line + TIME_BYTES + 1);
		time_ms = (int64_t)timegm(&tm) * 1000;
		ck_assert_msg(time_ms >= append->before_ms - 1000 && time_ms <= append->after_ms + 1000,
		    "%.40s is off by %" PRId64 " ms", line, time_ms - append->before_ms);
		if (with_since && strncmp(line, previous[partition], TIME_BYTES) != 0)
			check_since(line, partition, offset);
		previous[partition] = line;
		dated++;
	}
	return dated;
}

static void
restart_broker(bool killed)
{
	for (struct history *history = histories; history < histories + PARTITIONS; history++)
		while (history->safe_count < history->count)
			history->appends[history->safe_count++].killed = killed;
	if (killed)
		broker_kill(&broker);
	else
		broker_stop(&broker);
	broker_restart(&broker, NULL);
}

static void
disturb_broker(uint32_t *random)
{
	uint32_t choice = unit_random(random) % 32;

	if (choice < 8)
		move_clock(1 + unit_random(random) % 3);
	else if (choice < 12)
		move_clock(unit_random(random) % (3 * DAY_S));
	else if (choice < 14)
		move_clock(-(int64_t)(unit_random(random) % 7200));
	else if (choice < 16)
		move_clock(-1);
	else if (choice < 19)
		restart_broker(choice == 18);
	else if (choice < 21)
		admin_run(&broker, "logbroker restart-worker --all >/dev/null");
}

START_TEST(each_time_is_within_a_second_and_since_returns_its_record)
{
	uint32_t random = (uint32_t)broker_seed("dated") | 1;
	int dated = 0;

	start_broker("segment_bytes = 16KiB\nretention_bytes = 64KiB\nretention_check_interval = 50ms\n");
	for (int step = 1; step <= STEPS; step++) {
		int partition = (int)(unit_random(&random) % PARTITIONS);

		append_records(partition, unit_random(&random) % 2 == 0 ? 1 : 1 + (int)(unit_random(&random) % BURST_MAX));
		broker.workers_may_die = true;
		disturb_broker(&random);
		if (step % 10 != 0)
			continue;
		run_tool(&run, address, "consume t --times --on-gap earliest --max-bytes 4K", "", 0);
		ck_assert_msg(run.code == 0, "%s", run.err);
		dated += check_lines(step % 40 == 0);
	}
	ck_assert_int_gt(dated, 0);
	session_end();
}
END_TEST

START_TEST(a_backlog_of_many_answers_keeps_its_times)
{
	start_broker(NULL);
	for (int i = 0; i < 600; i++) {
		append_records(i % PARTITIONS, 1);
		move_clock(5);
	}
	run_tool(&run, address, "consume t --times --memory 64KiB --checkpoint kept -n 500 --exec-batch cat", "", 0);
	ck_assert_int_eq(check_lines(false), 500);
	run_tool(&run, address, "consume t --times --checkpoint kept", "", 0);
	ck_assert_int_eq(check_lines(false), 100);
	session_end();
}
END_TEST

START_TEST(each_framing_shows_the_time_or_is_refused)
{
	char expected[128];

	start_broker(NULL);
	append_records(0, 1);
	run_tool(&run, address, "tail t --times --framing nul", "", 0);
	ck_assert(run.out_bytes == TIME_BYTES + PAYLOAD_BYTES + 2 && run.out[run.out_bytes - 1] == '\0');
	snprintf(expected, sizeof(expected), "\"offset\":0,\"time\":\"%.*s\",\"payload\":\"0 0 ", TIME_BYTES, run.out);
	run_tool(&run, address, "consume t --times -o json", "", 0);
	ck_assert_msg(strstr(run.out, expected) != NULL, "%s", run.out);
	run_tool(&run, address, "consume t --times --framing len32", "", 0);
	ck_assert(run.code == 2 && strstr(run.err, "no place for --times") != NULL);
	run_tool(&run, address, "consume t --times --framing none", "", 0);
	ck_assert_int_eq(run.code, 2);
	broker_kill(&broker);
	admin_run(&broker, "rm -f data/t-0/*.index");
	broker_restart(&broker, NULL);
	run_tool(&run, address, "consume t --times -o jsonl", "", 0);
	ck_assert_msg(strstr(run.out, "\"offset\":0,\"time\":null,") != NULL, "%s", run.out);
	session_end();
}
END_TEST

static bool
has_begun_to_wait(void *unused)
{
	char text[1024] = "";

	(void)unused;
	return pread(run.errors, text, sizeof(text) - 1, 0) > 0 && strstr(text, "waiting for the broker") != NULL;
}

/* The command of the first batch waits, so the broker stops between the second batch and its times. */
static void
follow_into_an_outage(const char *timeout)
{
	static const char script[] = "unset LD_PRELOAD; cat; while ! test -e go; do sleep 0.01; done\n";
	char command[128];

	clockhold_stop();	/* so that the second FETCH cannot end empty */
	start_broker(NULL);
	append_records(0, LARGE_BATCH);
	procs_write_file("hold", script, strlen(script));
	snprintf(command, sizeof(command), "follow t/0 --from earliest -n %d --times --exec-batch sh\thold --timeout %s",
	    LARGE_BATCH + 1, timeout);
	run_start_held(&run, address, command, -1);
	ck_assert(run_wait_output(&run, (size_t)LARGE_BATCH * PAYLOAD_BYTES));
	append_records(0, 1);
	ck_assert(broker_wait_metric_least(&broker, "logbroker_requests_total", "api=\"fetch\"", 2, ADMIN_WAIT_MS));
	clockhold_resume();	/* the stop waits a moment for the client to close */
	broker_stop(&broker);
	clockhold_stop();
	procs_write_file("go", "", 0);
	ck_assert(broker_wait(has_begun_to_wait, NULL, ADMIN_WAIT_MS));
}

START_TEST(a_follower_waits_for_the_times_during_an_outage)
{
	follow_into_an_outage("off");
	broker_restart(&broker, NULL);
	run_end(&run);
	ck_assert_int_eq(run.code, 0);
	ck_assert_int_eq(check_lines(false), LARGE_BATCH + 1);
	session_end();
}
END_TEST

START_TEST(a_signal_or_the_timeout_ends_the_wait_for_times)
{
	follow_into_an_outage(_i == 0 ? "off" : "3s");
	if (_i == 0)
		kill(run.pid, SIGTERM);
	run_end(&run);
	ck_assert_int_eq(run.code, _i == 0 ? 7 : 4);
	ck_assert_int_eq(check_lines(false), LARGE_BATCH);
	broker_end(&broker);
}
END_TEST

START_TEST(a_broker_without_times_fails_also_for_an_empty_topic)
{
	static struct fake fake;

	fake_start(&fake, 3, true);
	run_tool(&run, fake.address, _i == 0 ? "consume t --times" : "follow t --times", "", 0);
	ck_assert_msg(run.code == 3 && strstr(run.err, "does not support --times") != NULL, "exit %d, %s", run.code, run.err);
	ck_assert_ptr_eq(strchr(run.err, '\n'), run.err + run.err_bytes - 1);
	fake_stop(&fake);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("read_dated");
	TCase *tests = unit_add_case(suite, "dated", 240);

	tcase_add_test(tests, each_time_is_within_a_second_and_since_returns_its_record);
	tcase_add_test(tests, a_backlog_of_many_answers_keeps_its_times);
	tcase_add_test(tests, each_framing_shows_the_time_or_is_refused);
	tcase_add_test(tests, a_follower_waits_for_the_times_during_an_outage);
	tcase_add_loop_test(tests, a_signal_or_the_timeout_ends_the_wait_for_times, 0, 2);
	tcase_add_loop_test(tests, a_broker_without_times_fails_also_for_an_empty_topic, 0, 2);
	return broker_main(suite);
}
