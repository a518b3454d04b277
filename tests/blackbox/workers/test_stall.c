/* A worker that waits for the disk continues, and is reported unless the disk is only slow. One that hangs is restarted. */
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/kit/admin.h"
#include "common/clock.h"
#include "tests/kit/clockhold.h"
#include "tests/kit/procs.h"
#include "supervisor/workers/slow_flushes.h"
#include "supervisor/workers/stall.h"
#include "tests/kit/unit.h"
#include "tests/kit/wire.h"

/* What the broker is made to do while the disk stalls. */
enum action {
	SERVE,
	SERVE_LONE,	/* the producer has been alone on a fast disk, so the loop itself flushes */
	REPLACE,
	STOP,
	RESTART,
};

enum { LONE_RECORDS = 500 };

static const struct scene {
	const char *stall;	/* see stall_preload.c */
	enum action action;
	const char *health;
} scenes[] = {
	{ "touch write.sleep", SERVE, "worker 0: waiting for the disk (serving)" },
	{ "touch write.sleep", SERVE_LONE, "worker 0: waiting for the disk (serving)" },	/* the write of a held record */
	{ "touch flush.sleep", SERVE_LONE, "worker 0: waiting for the disk (serving)" },
	{ "touch flush.sleep device.busy", SERVE, "worker 0: waiting for the disk (serving)" },
	{ "touch write.block", REPLACE, "worker 0: waiting for the disk (serving)" },
	{ "touch flush.sleep", REPLACE, "worker 0: waiting for the disk (serving)" },
	{ "touch write.sleep", STOP, "worker 0: waiting for the disk (stopping)" },
	{ "touch flush.block", STOP, "worker 0: waiting for the disk (stopping)" },
	{ "touch write.block", RESTART, "worker 0: waiting for the disk (taking its settings)" },
	{ "touch flush.sleep", RESTART, "worker 0: waiting for the disk (opening its logs)" },
};

enum { SCENES = sizeof(scenes) / sizeof(scenes[0]) };

/* Returns a connection whose request 1 waits for the disk. */
static int
begin_scene(struct broker *broker, const struct scene *scene)
{
	struct wire_bytes request = { 0 };
	int fd;

	broker_start(broker, &(struct broker_config){ .broker = "drain_timeout = 3s\n", .in_memory = scene->action == SERVE_LONE,
	    .environment = admin_stall_environment() });
	broker->workers_may_die = scene->action > SERVE_LONE;
	fd = wire_connect_tcp(broker->port);
	for (int i = 0; scene->action == SERVE_LONE && i < LONE_RECORDS; i++)
		ck_assert_int_eq(wire_produce_one(fd, "t", 0, WIRE_FORCED, "x", 1, NULL), WIRE_OK);
	admin_run(broker, scene->stall);
	wire_put_produce_one(&request, 1, "t", 0, WIRE_FORCED, "x", 1);
	ck_assert_int_eq(wire_send(fd, request.data, request.length), 0);
	wire_bytes_free(&request);
	admin_run(broker, "until [ -d stalled ]; do sleep 0.02; done");
	if (scene->action == REPLACE)
		admin_run(broker, "sed -i '1a max_fetch_wait = 7s' broker.ini");
	if (scene->action == RESTART)
		kill(broker->workers[0], SIGKILL);
	else if (scene->action > SERVE_LONE)
		kill(broker->pid, scene->action == STOP ? SIGTERM : SIGHUP);
	return fd;
}

static void
end_scene(struct broker *broker, const struct scene *scene, int fd)
{
	if (scene->action != RESTART)
		ck_assert_int_eq(wire_expect(fd, 1), WIRE_OK);
	close(fd);
	if (scene->action == REPLACE)
		ck_assert(broker_wait_log(broker, "restarted with the new settings, its clients waited", ADMIN_WAIT_MS));
	if (scene->action == STOP) {
		ck_assert_int_eq(broker_wait_exit(broker, ADMIN_WAIT_MS), 0);
	} else {
		admin_wait_page(broker, "/healthz", "ok\n");
		broker_stop(broker);
	}
	ck_assert_int_eq(broker_count_log(broker, "killing it"), 0);
	broker_end(broker);
}

/* A worker is stopped in the middle of a write. When it is killed, the timeouts of all earlier scenes have passed. */
static void
expect_stopped_worker_killed(void)
{
	static struct broker broker;
	int fd = begin_scene(&broker, &scenes[0]);

	broker_freeze(broker.workers[0]);
	ck_assert(broker_wait_log(&broker, "killing it", ADMIN_WAIT_MS));
	close(fd);
	broker_kill(&broker);
	broker_end(&broker);
}

/* One broker per scene, side by side: each takes more than 10 s. */
START_TEST(a_worker_that_waits_for_the_disk_is_reported_and_continues)
{
	static struct broker brokers[SCENES];
	int fds[SCENES];

	for (int i = 0; i < SCENES; i++)
		fds[i] = begin_scene(&brokers[i], &scenes[i]);
	expect_stopped_worker_killed();
	for (int i = 0; i < SCENES; i++) {
		admin_wait_page(&brokers[i], "/healthz", scenes[i].health);
		admin_wait_page(&brokers[i], "/metrics", "logbroker_worker_waiting_for_disk{worker=\"0\"} 1\n");
		admin_wait_page(&brokers[i], "/status.json", "\"waiting_for_disk\":true");
		ck_assert_int_ge(broker_count_log(&brokers[i], "is waiting for the disk"), 1);
		admin_run(&brokers[i], "rm -f write.* flush.*");
	}
	for (int i = 0; i < SCENES; i++)
		end_scene(&brokers[i], &scenes[i], fds[i]);
}
END_TEST

static const struct scene slow_scenes[] = {
	{ "touch write.block device.busy", SERVE, "ok\n" },
	{ "touch flush.block device.busy", SERVE, "ok\n" },
	{ "touch flush.block device.flushing", SERVE, "ok\n" },
	{ "touch flush.block device.busy", REPLACE, "ok\n" },
	{ "touch flush.block device.busy", STOP, "worker 0: down (stopping)" },
};

enum { SLOW_SCENES = sizeof(slow_scenes) / sizeof(slow_scenes[0]), QUEUED_PARTITIONS = 128 };

/* Each partition has an unflushed record. No flush is long, but all together take longer than a replacement may. */
static void
begin_queued_replacement(struct broker *broker)
{
	int fd;

	broker_start(broker, &(struct broker_config){ .broker = "drain_timeout = 3s\n", .topics = "t = 128\n",
	    .log = "visibility = written\n", .environment = admin_stall_environment() });
	broker->workers_may_die = true;
	admin_run(broker, "touch flush.slow device.busy");
	fd = wire_connect_tcp(broker->port);
	for (int32_t i = 0; i < QUEUED_PARTITIONS; i++)
		ck_assert_int_eq(wire_produce_one(fd, "t", i, WIRE_WRITTEN, "x", 1, NULL), 0);
	close(fd);
	kill(broker->workers[0], SIGTERM);
}

START_TEST(a_slow_disk_is_healthy_until_it_stalls)
{
	static struct broker brokers[SLOW_SCENES], queued;
	int fds[SLOW_SCENES];

	begin_queued_replacement(&queued);
	for (int i = 0; i < SLOW_SCENES; i++)
		fds[i] = begin_scene(&brokers[i], &slow_scenes[i]);
	expect_stopped_worker_killed();
	admin_run(&queued, "rm flush.slow");
	ck_assert(broker_wait_log(&queued, "serves after a pause of", ADMIN_WAIT_MS));
	broker_stop(&queued);
	ck_assert_int_eq(broker_count_log(&queued, "killing it"), 0);
	broker_end(&queued);
	for (int i = 0; i < SLOW_SCENES; i++) {
		if (slow_scenes[i].action != STOP)
			admin_run(&brokers[i], "logbroker status --check");
		admin_wait_page(&brokers[i], "/healthz", slow_scenes[i].health);
		admin_wait_page(&brokers[i], "/metrics", "logbroker_worker_waiting_for_disk{worker=\"0\"} 0\n");
		ck_assert_int_eq(broker_count_log(&brokers[i], "is waiting for the disk"), 0);
		admin_run(&brokers[i], "rm device.*");
	}
	for (int i = 0; i < SLOW_SCENES; i++) {
		admin_wait_page(&brokers[i], "/healthz", "worker 0: waiting for the disk");
		admin_run(&brokers[i], "rm -f write.* flush.*");
		end_scene(&brokers[i], &slow_scenes[i], fds[i]);
	}
}
END_TEST

START_TEST(an_endless_call_is_reported_although_the_device_is_busy)
{
	static struct broker broker;
	int fd;

	clockhold_stop();
	fd = begin_scene(&broker, &slow_scenes[_i]);
	clockhold_advance(STALL_OPERATION_MAX_S * 1000);
	clockhold_resume();
	admin_wait_page(&broker, "/healthz", "worker 0: waiting for the disk (serving)");
	admin_run(&broker, "rm -f write.* flush.*");
	end_scene(&broker, &slow_scenes[_i], fd);
}
END_TEST

/* The message with STOPPING=1 asks for less than this minute. */
START_TEST(a_stop_on_a_slow_disk_asks_systemd_for_more_time)
{
	static struct broker broker;
	int manager, fd;

	broker_prepare(&broker, &(struct broker_config){ .log = "visibility = written\n",
	    .environment = admin_stall_environment() });
	manager = admin_start_unit(&broker);
	admin_run(&broker, "touch flush.block device.busy");
	fd = wire_connect_tcp(broker.port);
	ck_assert_int_eq(wire_produce_one(fd, "t", 0, WIRE_WRITTEN, "x", 1, NULL), 0);
	close(fd);
	kill(broker.pid, SIGTERM);
	admin_wait_unit(manager, "STOPPING=1");
	admin_wait_unit(manager, "EXTEND_TIMEOUT_USEC=60000000");
	admin_wait_unit(manager, "EXTEND_TIMEOUT_USEC=60000000");
	admin_run(&broker, "rm device.busy");
	admin_wait_unit(manager, "waiting for the disk: 1");
	ck_assert(wire_silent(manager, 1200));
	admin_run(&broker, "rm flush.block");
	ck_assert_int_eq(broker_wait_exit(&broker, ADMIN_WAIT_MS), 0);
	close(manager);
	broker_end(&broker);
}
END_TEST

/* Each flush of the broker takes 2.5 s. Returns a connection. */
static int
start_on_crawling_disk(struct broker *broker, const char *topics)
{
	broker_start(broker, &(struct broker_config){ .topics = topics, .environment = admin_stall_environment() });
	admin_run(broker, "touch flush.crawl device.busy");
	return wire_connect_tcp(broker->port);
}

static void
append_until_logged(struct broker *broker, int fd, const char *text)
{
	int64_t until_ms = wire_now_ms() + ADMIN_WAIT_MS;

	while (broker_count_log(broker, text) == 0 && wire_now_ms() < until_ms)
		ck_assert_int_eq(wire_produce_one(fd, "t", 0, WIRE_WRITTEN, "x", 1, NULL), 0);
	ck_assert_msg(broker_count_log(broker, text) == 1, "the log does not say '%s' once", text);
}

START_TEST(flushes_that_delay_producers_are_reported_until_they_are_fast)
{
	static struct broker broker;
	int fd;

	clockhold_stop();
	clockhold_resume();
	fd = start_on_crawling_disk(&broker, "t = 1\n[topic t]\nvisibility = durable\n");
	append_until_logged(&broker, fd, "worker 0: the disk is slow");
	admin_run(&broker, "logbroker status | grep -q '^NOTICE  *the disk is slow.*iostat'");
	admin_run(&broker, "logbroker status | grep -q '^  *0 serving .*has a slow disk'");
	admin_run(&broker, "logbroker status -o json | grep -q '\"slow_flushes\":true'");
	admin_run(&broker, "logbroker status --check");
	admin_wait_page(&broker, "/healthz", "ok\n");

	admin_run(&broker, "rm flush.crawl");
	for (int i = 0; i < 4 && !broker_wait_log(&broker, "no longer wait for a slow disk", 1500); i++) {
		ck_assert_int_eq(wire_produce_one(fd, "t", 0, WIRE_WRITTEN, "x", 1, NULL), 0);
		clockhold_stop();
		clockhold_advance(SLOW_FLUSHES_OVER_S * 1000);
		clockhold_resume();
	}
	append_until_logged(&broker, fd, "worker 0: producers no longer wait for a slow disk");
	admin_run(&broker, "! logbroker status | grep -e 'disk is slow' -e 'slow disk'");
	admin_wait_page(&broker, "/status.json", "\"slow_flushes\":false");
	ck_assert_int_eq(broker_count_log(&broker, "the disk is slow"), 1);
	close(fd);
	broker_stop(&broker);
	broker_end(&broker);
}
END_TEST

/* After fast flushes, the worker's loop flushes for a lone producer. So it cannot look at that producer during the wait. */
START_TEST(long_flushes_between_fast_ones_are_reported)
{
	static struct broker broker;
	int fd;

	broker_start(&broker, &(struct broker_config){ .topics = "t = 1\n[topic t]\nvisibility = durable\n", .in_memory = true,
	    .environment = admin_stall_environment() });
	admin_run(&broker, "touch device.busy");
	fd = wire_connect_tcp(broker.port);
	for (int round = 0; round < 6 && broker_count_log(&broker, "the disk is slow") == 0; round++) {
		for (int i = 0; i < 100; i++)
			ck_assert_int_eq(wire_produce_one(fd, "t", 0, WIRE_WRITTEN, "x", 1, NULL), 0);
		admin_run(&broker, "touch flush.crawl");
		ck_assert_int_eq(wire_produce_one(fd, "t", 0, WIRE_WRITTEN, "x", 1, NULL), 0);
		admin_run(&broker, "rm flush.crawl");
	}
	ck_assert(broker_wait_log(&broker, "the disk is slow", ADMIN_WAIT_MS));
	close(fd);
	broker_stop(&broker);
	broker_end(&broker);
}
END_TEST

START_TEST(long_flushes_that_no_producer_awaits_are_not_reported)
{
	static struct broker broker;
	int fd = start_on_crawling_disk(&broker, "t = 1\n[topic t]\nvisibility = written\n");
	double before = broker_metric(&broker, "logbroker_fsync_duration_seconds_count", NULL);

	for (; broker_metric(&broker, "logbroker_fsync_duration_seconds_count", NULL) < before + 4; usleep(50000))
		ck_assert_int_eq(wire_produce_one(fd, "t", 0, WIRE_WRITTEN, "x", 1, NULL), 0);
	admin_wait_page(&broker, "/status.json", "\"slow_flushes\":false");
	ck_assert_int_eq(broker_count_log(&broker, "the disk is slow"), 0);
	admin_run(&broker, "rm flush.crawl");
	close(fd);
	broker_stop(&broker);
	broker_end(&broker);
}
END_TEST

/* A flush ends every `period_s`, `count` times. Then `calm_s` seconds pass. */
static const struct {
	int flush_ms, period_s, count, calm_s;
	bool is_awaited, has_fast_appends, is_reported;
} flush_series[] = {
	{ 2500, 3, 3, 0, .is_awaited = true, .is_reported = true },
	{ 2500, 3, 2, 0, .is_awaited = true },
	{ 2500, 3, 9, 0, .is_awaited = false },
	{ 900, 1, 9, 0, .is_awaited = true },
	{ 20000, 20, 3, 0, .is_awaited = true, .is_reported = true },
	{ 2500, 300, 3, 0, .is_awaited = true, .is_reported = true },
	{ 2500, 300, 9, 0, .is_awaited = true, .has_fast_appends = true },
	{ 2500, 3, 3, SLOW_FLUSHES_OVER_S - 1, .is_awaited = true, .has_fast_appends = true, .is_reported = true },
	{ 2500, 3, 3, SLOW_FLUSHES_OVER_S, .is_awaited = true, .has_fast_appends = true },
	{ 2500, 3, 3, SLOW_FLUSHES_IDLE_OVER_S - 1, .is_awaited = true, .is_reported = true },
	{ 2500, 3, 3, SLOW_FLUSHES_IDLE_OVER_S, .is_awaited = true },
};

START_TEST(only_repeated_long_and_awaited_flushes_make_a_disk_slow)
{
	struct board_worker board = { 0 };
	struct slow_flushes slow = { 0 };
	int slow_s = flush_series[_i].period_s * flush_series[_i].count;

	for (int second = 1; second <= slow_s + flush_series[_i].calm_s; second++) {
		int64_t now_ns = (1000 + second) * (int64_t)CLOCK_NS_PER_S;
		bool flush_ends = second <= slow_s && second % flush_series[_i].period_s == 0;

		if (flush_ends)
			board_observe(&board.fsync_duration, flush_series[_i].flush_ms * (int64_t)CLOCK_NS_PER_MS);
		if (flush_ends && flush_series[_i].is_awaited)
			board_set(&board.long_wait_ns, now_ns - CLOCK_NS_PER_S);
		if (flush_ends || flush_series[_i].has_fast_appends)
			board_add(&board.requests[BOARD_PRODUCE][CODEC_NONE], 1);
		slow_flushes_watch(&slow, 0, &board, now_ns);
	}
	ck_assert_int_eq(slow_flushes_is_reported(&slow), flush_series[_i].is_reported);
}
END_TEST

enum { HALF_BYTES = 10 };

/* The rest of the request arrives in time, but the worker reads it only after request_timeout. */
START_TEST(a_stall_does_not_time_out_a_half_read_request)
{
	static struct broker broker;
	struct wire_bytes request = { 0 };
	int half, writer;

	clockhold_stop();
	broker_start(&broker, &(struct broker_config){ .broker = "request_timeout = 2s\n",
	    .environment = admin_stall_environment() });
	admin_run(&broker, "touch write.sleep");
	wire_put_produce_one(&request, 1, "t", 0, WIRE_WRITTEN, "x", 1);
	writer = wire_connect_unix(broker.unix_path);
	half = wire_connect_unix(broker.unix_path);
	ck_assert_int_eq(wire_send(half, request.data, HALF_BYTES), 0);
	ck_assert(procs_wait_read(half, ADMIN_WAIT_MS));
	ck_assert_int_eq(wire_send(writer, request.data, request.length), 0);
	admin_run(&broker, "until [ -d stalled ]; do sleep 0.02; done");
	ck_assert_int_eq(wire_send(half, request.data + HALF_BYTES, request.length - HALF_BYTES), 0);
	clockhold_advance(2100);
	clockhold_resume();
	ck_assert(wire_silent(half, 0));
	admin_run(&broker, "rm write.sleep");
	ck_assert_int_eq(wire_expect(half, 1), WIRE_OK);
	wire_bytes_free(&request);
	close(half);
	close(writer);
	broker_stop(&broker);
	broker_end(&broker);
}
END_TEST

static const struct {
	bool spins, in_disk_call, waits;
} loops[] = {
	{ .spins = true, .in_disk_call = true, .waits = false },
	{ .spins = false, .in_disk_call = false, .waits = false },
	{ .spins = false, .in_disk_call = true, .waits = true },
};

START_TEST(a_spinning_or_deadlocked_loop_does_not_wait_for_the_disk)
{
	struct board_worker board = { .disk_call_ns = loops[_i].in_disk_call };
	int64_t until_ms = wire_now_ms() + ADMIN_WAIT_MS;
	pid_t pid = unit_fork();
	int in_a_row = 0;

	if (pid == 0)
		for (;;)
			if (!loops[_i].spins)
				pause();
	for (; in_a_row < 20 && wire_now_ms() < until_ms; usleep(1000))
		in_a_row = stall_probe(pid, &board, clock_now_ns()) == loops[_i].waits ? in_a_row + 1 : 0;
	kill(pid, SIGKILL);
	waitpid(pid, NULL, 0);
	ck_assert_int_eq(in_a_row, 20);
}
END_TEST

START_TEST(the_supervisor_serves_while_its_list_of_logs_waits_for_the_disk)
{
	struct broker broker;
	int fd;

	broker_prepare(&broker, &(struct broker_config){ .environment = admin_stall_environment() });
	admin_run(&broker, "touch list.sleep");
	broker_restart(&broker, nullptr);
	admin_run(&broker, "until [ -d stalled ]; do sleep 0.02; done");
	fd = wire_connect_tcp(broker.port);
	ck_assert_int_eq(wire_produce_one(fd, "t", 0, WIRE_FORCED, "x", 1, nullptr), WIRE_OK);
	close(fd);
	admin_run(&broker, "rm list.sleep; until [ -e data/known/t-0 ]; do sleep 0.02; done");
	broker_stop(&broker);
	broker_end(&broker);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("stall");
	TCase *tests = unit_add_case(suite, "stall", 120);

	tcase_add_test(tests, a_worker_that_waits_for_the_disk_is_reported_and_continues);
	tcase_add_test(tests, a_slow_disk_is_healthy_until_it_stalls);
	tcase_add_loop_test(tests, an_endless_call_is_reported_although_the_device_is_busy, 0, 2);
	tcase_add_test(tests, a_stop_on_a_slow_disk_asks_systemd_for_more_time);
	tcase_add_loop_test(tests, a_spinning_or_deadlocked_loop_does_not_wait_for_the_disk, 0, sizeof(loops) / sizeof(loops[0]));
	tcase_add_test(tests, the_supervisor_serves_while_its_list_of_logs_waits_for_the_disk);
	tcase_add_test(tests, a_stall_does_not_time_out_a_half_read_request);
	tcase_add_test(tests, flushes_that_delay_producers_are_reported_until_they_are_fast);
	tcase_add_test(tests, long_flushes_between_fast_ones_are_reported);
	tcase_add_test(tests, long_flushes_that_no_producer_awaits_are_not_reported);
	tcase_add_loop_test(tests, only_repeated_long_and_awaited_flushes_make_a_disk_slow, 0,
	    sizeof(flush_series) / sizeof(flush_series[0]));
	return broker_main(suite);
}
