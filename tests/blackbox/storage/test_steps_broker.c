/* Retention and trim in a real broker whose wall clock steps. */
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "tests/kit/admin.h"
#include "tests/kit/clockhold.h"
#include "tests/kit/runtool.h"
#include "tests/kit/session.h"

enum { SOON_MS = 20000, DAY_S = 86400, PAYLOAD_BYTES = 20000 };

static char clock_path[BROKER_PATH_BYTES + 16];
static int64_t clock_offset_s;

static void
start_broker(void)
{
	static char preload[BROKER_PATH_BYTES + 16];
	static const char *const environment[] = { preload, "WALLCLOCK_FILE=clock", NULL };
	char library[BROKER_PATH_BYTES];

	broker_build_path("tests/faults/wallclock.so", library, sizeof(library));
	snprintf(preload, sizeof(preload), "LD_PRELOAD=%s", library);
	broker_prepare(&broker, &(struct broker_config){ .environment = environment,
		.log = "segment_bytes = 64KiB\nretention_age = 7d\n" });
	snprintf(clock_path, sizeof(clock_path), "%s/clock", broker.directory);
	clock_offset_s = 0;
	procs_write_file(clock_path, &clock_offset_s, sizeof(clock_offset_s));
	broker_restart(&broker, NULL);
	broker.workers_may_die = true;
}

static void
step_clock(int64_t days)
{
	clock_offset_s += days * DAY_S;
	clockhold_shift_wall(clock_path, clock_offset_s);
}

/* Appends records, three to a segment. The active file gets the time that a real step would give it. */
static void
produce(int count)
{
	static const char payload[PAYLOAD_BYTES] = "x";
	const struct timespec times[] = { { .tv_nsec = UTIME_OMIT }, { .tv_sec = time(NULL) + clock_offset_s } };
	char path[BROKER_PATH_BYTES];
	int fd = wire_connect_tcp(broker.port);
	int64_t offset = 0;

	for (int i = 0; i < count; i++)
		ck_assert_int_eq(wire_produce_one(fd, "t", 0, WIRE_FORCED, payload, sizeof(payload), &offset), 0);
	ck_assert_int_eq(wire_log_start(fd, "t", 0), 0);
	close(fd);
	/* The file does not exist if the broker has sealed a segment for its age. */
	broker_partition_path(&broker, "t", 0, offset / 3 * 3, path, sizeof(path));
	ck_assert_int_eq(utimensat(AT_FDCWD, path, times, 0), 0);
}

static void
signal_worker(int number)
{
	pid_t worker = broker_worker_of(&broker, "t", 0);

	ck_assert_int_gt(worker, 0);
	kill(worker, number);
	ck_assert(broker_wait_gone(worker, SOON_MS));
	ck_assert_int_gt(broker_wait_worker_of(&broker, "t", 0, worker, SOON_MS), 0);
}

static void
replace_worker(void)
{
	signal_worker(SIGTERM);
}

static void
kill_worker(void)
{
	signal_worker(SIGKILL);
}

static bool
file_exists(void *path)
{
	return access(path, F_OK) == 0;
}

static void
kill_broker(void)
{
	char path[BROKER_PATH_BYTES + 16];

	snprintf(path, sizeof(path), "%s/clock.steps", broker.data_dir);
	ck_assert(broker_wait(file_exists, path, SOON_MS));
	broker_kill(&broker);
	broker_restart(&broker, NULL);
}

static bool
log_is_empty(void *fd)
{
	return wire_log_start(*(int *)fd, "t", 0) == wire_high_watermark(*(int *)fd, "t", 0);
}

static void (*const events[])(void) = { replace_worker, kill_worker, session_restart, kill_broker };

START_TEST(a_step_ages_no_record_and_downtime_does)
{
	int fd;

	start_broker();
	produce(4);
	step_clock(_i % 2 == 0 ? 30 : -30);
	for (int i = 0; i < 2; i++) {
		events[_i / 2]();
		produce(3);
	}
	broker_stop(&broker);
	step_clock(4);
	broker_restart(&broker, NULL);
	broker_stop(&broker);
	step_clock(4);
	fd = session_reopen(NULL);
	ck_assert(broker_wait(log_is_empty, &fd, SOON_MS));
	session_close(fd);
}
END_TEST

static void
boot_after_step(int64_t days)
{
	broker_stop(&broker);
	step_clock(days);
	broker_restart(&broker, NULL);
}

/* The tool runs on the real clock. Returns the new log start. */
static int64_t
trim_before(const char *limit)
{
	static struct run run;
	char command[BROKER_PATH_BYTES + 80];
	int fd = session_connect();
	int64_t start;

	snprintf(command, sizeof(command), "trim t --control %s --before %s --apply", broker.control_path, limit);
	run_tool(&run, broker.control_path, command, "", 0);
	ck_assert_msg(run.code == 0, "%s", run.err);
	start = wire_log_start(fd, "t", 0);
	close(fd);
	return start;
}

/* The last row has no event after the step. */
START_TEST(a_trim_keeps_fresh_records_that_a_late_clock_dated)
{
	char yesterday[32];

	start_broker();
	boot_after_step(-30);
	produce(4);
	step_clock(30);
	if ((size_t)_i < sizeof(events) / sizeof(events[0]))
		events[_i]();
	produce(2);
	snprintf(yesterday, sizeof(yesterday), "@%lld", (long long)time(NULL) - DAY_S);
	ck_assert_int_eq(trim_before("7d"), 0);
	ck_assert_int_eq(trim_before(yesterday), 0);
	session_end();
}
END_TEST

START_TEST(a_trim_counts_downtime_but_no_step)
{
	start_broker();
	boot_after_step(-33);
	produce(3);
	boot_after_step(3);
	produce(3);
	step_clock(30);
	ck_assert_int_eq(trim_before("4d"), 0);
	ck_assert_int_eq(trim_before("2d"), 3);
	session_end();
}
END_TEST

/* To the broker, a sleep is a step of the wall clock. */
START_TEST(a_trim_names_the_records_that_a_sleep_has_not_aged)
{
	start_broker();
	boot_after_step(-3);
	produce(3);
	step_clock(3);
	produce(1);
	admin_run(&broker, "logbroker trim t --before 1d --apply >out; cat out; "
	    "grep 'offsets 0 to 2 .* sleep.* ages no record; .* logbroker trim t/0 --before 3$' out; "
	    "logbroker trim t --before 1d -o json | grep '\"dated_limit\":3'; "
	    "logbroker trim t --before 4d >out; test $(grep -c sleep out) = 0");
	admin_run(&broker, "logbroker trim t/0 --before 3 --apply | grep 'removed offsets 0 to 2'; "
	    "logbroker trim t --before 1d >out; test $(grep -c sleep out) = 0");
	session_end();
}
END_TEST

START_TEST(a_boot_with_a_late_clock_ages_no_earlier_record)
{
	start_broker();
	produce(2);
	boot_after_step(-30);
	produce(2);
	boot_after_step(30);
	produce(2);
	session_end();
}
END_TEST

/* The first row stops cleanly. The clock is right again at the last boot. */
START_TEST(a_boot_with_the_clock_far_ahead_ages_no_record)
{
	start_broker();
	produce(4);
	if (_i == 0)
		broker_stop(&broker);
	else
		broker_kill(&broker);
	step_clock(3650);
	broker_restart(&broker, NULL);
	produce(3);
	kill_broker();
	produce(3);
	boot_after_step(-3650);
	produce(3);
	session_end();
}
END_TEST

static bool
is_seen_after(void *seconds)
{
	char path[BROKER_PATH_BYTES + 16];
	struct stat st;

	snprintf(path, sizeof(path), "%s/clock.seen", broker.data_dir);
	return stat(path, &st) == 0 && st.st_mtime > *(time_t *)seconds;
}

/* Otherwise a crash after a quiet week would look like a long stop. */
START_TEST(an_idle_broker_notes_each_hour_that_it_runs)
{
	time_t soon = time(NULL) + 3000;
	pid_t worker;

	clockhold_stop();
	clockhold_resume();
	start_broker();
	worker = broker_worker_of(&broker, "t", 0);
	broker_freeze_worker(&broker, worker);
	clockhold_stop();
	clockhold_advance(3601 * 1000);
	clockhold_shift_wall(clock_path, 3601);
	clockhold_resume();
	broker_thaw_worker(&broker, worker);
	ck_assert(broker_wait(is_seen_after, &soon, SOON_MS));
	session_end();
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("steps_broker");
	TCase *tests = unit_add_case(suite, "steps_broker", 120);

	tcase_add_loop_test(tests, a_step_ages_no_record_and_downtime_does, 0, 2 * (sizeof(events) / sizeof(events[0])));
	tcase_add_loop_test(tests, a_trim_keeps_fresh_records_that_a_late_clock_dated, 0, sizeof(events) / sizeof(events[0]) + 1);
	tcase_add_test(tests, a_trim_counts_downtime_but_no_step);
	tcase_add_test(tests, a_trim_names_the_records_that_a_sleep_has_not_aged);
	tcase_add_test(tests, a_boot_with_a_late_clock_ages_no_earlier_record);
	tcase_add_loop_test(tests, a_boot_with_the_clock_far_ahead_ages_no_record, 0, 2);
	tcase_add_test(tests, an_idle_broker_notes_each_hour_that_it_runs);
	return broker_main(suite);
}
