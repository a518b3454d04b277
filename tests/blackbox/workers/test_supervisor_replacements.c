/* Tests planned replacements of workers, and each way in which they can fail. The workers are fakes (supervised.h). */
#include <check.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/blackbox/workers/supervised.h"
#include "tests/kit/broker.h"
#include "tests/kit/clockhold.h"
#include "tests/kit/descriptors.h"
#include "tests/kit/unit.h"
#include "tests/kit/wire.h"

struct children {
	const struct broker *broker;
	int count;
};

static bool
are_children(void *with)
{
	const struct children *children = with;
	pid_t pids[16];

	return broker_workers(children->broker, pids, 16) == children->count;
}

static bool
children_become(const struct broker *broker, int count)
{
	struct children children = { broker, count };

	return broker_wait(are_children, &children, SOON_MS);
}

/* Returns how many log ends the worker received from the previous process, and stores the first one in *first_end. */
static int
handed_ends(int fd, pid_t *first_end)
{
	int count;

	send_text(fd, "e");
	read_identity(fd, &count, first_end);
	return count;
}

/* The connection stays open and moves to the new process, which receives the log ends of the old one. */
START_TEST(D03_a_worker_that_asks_is_replaced)
{
	struct broker broker;
	pid_t pid, next, other_before, other, end;
	int fd, neighbour;

	start(&broker, &two_workers, "serve");
	fd = connect_to(&broker);
	neighbour = connect_to(&broker);
	ck_assert_int_eq(who_serves(fd, "g0i", &pid), 0);
	ck_assert_int_eq(who_serves(neighbour, "g1i", &other_before), 1);
	for (int i = 1; i <= 5; i++) {
		send_text(fd, "r");
		ck_assert(metric_becomes(&broker, "logbroker_worker_restarts_total", "worker=\"0\",reason=\"requested\"", i));
		ck_assert_int_eq(who_serves(fd, "i", &next), 0);
		ck_assert_int_ne(next, pid);
		ck_assert_int_eq(handed_ends(fd, &end), 2);
		ck_assert_int_eq(end, i);
		ck_assert(broker_wait_gone(pid, SOON_MS));
		pid = next;
	}
	ck_assert_int_eq(who_serves(neighbour, "i", &other), 1);
	ck_assert_int_eq(other, other_before);
	ck_assert(metric_becomes(&broker, "logbroker_worker_restarts_total", NULL, 5));
	ck_assert(metric_becomes(&broker, "logbroker_connections", NULL, 2));
	close(fd);
	close(neighbour);
	ck_assert(metric_becomes(&broker, "logbroker_connections", NULL, 0));
	stop(&broker);
}
END_TEST

/* If a replacement fails to start, the old process keeps serving and the supervisor logs the reason. */
static const struct {
	const char *mode, *why;
} bad_replacements[] = {
	{ "version", "restart the service to finish the upgrade; the old process keeps serving" },
	{ "badhello", "malformed HELLO" },
	{ "first", "SERVING before START" },
	{ "early", "PREPARED before its settings" },
	{ "badprepared", "malformed PREPARED" },
	{ "unstarted", "SERVING before START" },
	{ "exit", "exited (status 1) before it was used (what it said is in the log); the old process keeps serving" },
	{ "kill", "died (signal 9) before it was used" },
	{ "diepreparing", "exited (status 5) before it was used" },
	{ "unprepared", "has not said PREPARED within 10 s" },
};

START_TEST(D03_a_replacement_that_fails_leaves_the_old_one)
{
	struct broker broker;
	char script[64];
	pid_t pid, same;
	int fd;

	snprintf(script, sizeof(script), "serve %s serve", bad_replacements[_i].mode);
	start(&broker, &one_worker, script);
	fd = connect_to(&broker);
	who_serves(fd, "i", &pid);
	send_text(fd, "r");
	ck_assert(broker_wait_log(&broker, "; the old process keeps serving", SOON_MS));
	ck_assert(broker_wait_log(&broker, bad_replacements[_i].why, SOON_MS));
	ck_assert(broker_count_log(&broker, "worker 0: cannot be replaced: its replacement ") == 1);
	who_serves(fd, "i", &same);
	ck_assert_int_eq(same, pid);
	ck_assert(metric_becomes(&broker, "logbroker_worker_restarts_total", NULL, 0));
	/* A second attempt starts another process, and succeeds. */
	send_text(fd, "r");
	ck_assert(broker_wait_log(&broker, "worker 0: replaced, pid ", SOON_MS));
	who_serves(fd, "i", &same);
	ck_assert_int_ne(same, pid);
	close(fd);
	stop(&broker);
}
END_TEST

/* A worker that answers DRAIN incorrectly is killed. The next process starts without log ends, as after a crash. */
static const struct {
	const char *way, *reason, *said;
} bad_drains[] = {
	{ "df", "protocol", "ENDS with an invalid log end" },
	{ "dt", "protocol", "ENDS of a partition for the second time" },
	{ "dm", "protocol", "malformed ENDS" },
	{ "dn", "protocol", "RELEASED and ENDS differ" },
	{ "dx", "exited", "exited (status 7), restarting" },
	{ "ds", "handshake", "has not released its logs within" },
};

START_TEST(D03_one_that_does_not_release_its_logs)
{
	struct broker_config config = two_workers;
	struct broker broker;
	char commands[16], labels[64];
	pid_t other_before, other, end;
	int fd, neighbour;

	config.broker = "drain_timeout = 100ms\n";
	start(&broker, &config, "serve");
	fd = connect_to(&broker);
	neighbour = connect_to(&broker);
	ck_assert_int_eq(who_serves(neighbour, "g1i", &other_before), 1);
	snprintf(commands, sizeof(commands), "g0%sr", bad_drains[_i].way);
	send_text(fd, commands);
	ck_assert(wire_ended(fd, SOON_MS));
	close(fd);
	snprintf(labels, sizeof(labels), "worker=\"0\",reason=\"%s\"", bad_drains[_i].reason);
	ck_assert(metric_becomes(&broker, "logbroker_worker_restarts_total", labels, 1));
	ck_assert(broker_wait_log(&broker, bad_drains[_i].said, SOON_MS));
	ck_assert(broker_wait_log(&broker, "worker 0: replaced, pid ", SOON_MS));
	ck_assert_int_eq(who_serves(neighbour, "i", &other), 1);
	ck_assert_int_eq(other, other_before);
	ck_assert_int_eq(who_serves(neighbour, "g0i", NULL), 0);
	ck_assert_int_eq(handed_ends(neighbour, &end), 0);
	ck_assert(metric_becomes(&broker, "logbroker_worker_restarts_total", NULL, 1));
	ck_assert(metric_becomes(&broker, "logbroker_connections", NULL, 1));
	close(neighbour);
	stop(&broker);
}
END_TEST

/* The old process misbehaves after it has released its logs. The other processes are not affected. */
static const struct {
	const char *way, *said;
} bad_finishes[] = {
	{ "dr", "a second RELEASED; killing it" },
	{ "do", "which was replaced, has not finished within" },
	{ "dk", "which was replaced, died (signal 9) before it had finished" },
};

START_TEST(D03_one_that_does_not_finish)
{
	struct broker_config config = two_workers;
	struct broker broker;
	char commands[16];
	pid_t pid;
	int fd, neighbour, kept;

	config.broker = "drain_timeout = 100ms\n";
	start(&broker, &config, "serve");
	fd = connect_to(&broker);
	kept = connect_to(&broker);
	neighbour = connect_to(&broker);
	who_serves(neighbour, "g1i", NULL);
	ck_assert_int_eq(who_serves(kept, "g0i", &pid), 0);
	snprintf(commands, sizeof(commands), "g0%sr", bad_finishes[_i].way);
	send_text(fd, commands);
	ck_assert(broker_wait_log(&broker, "worker 0: replaced, pid ", SOON_MS));
	ck_assert_int_eq(who_serves(neighbour, "g0i", NULL), 0);
	ck_assert(broker_wait_log(&broker, bad_finishes[_i].said, SOON_MS));
	ck_assert(broker_wait_gone(pid, SOON_MS));
	ck_assert(metric_becomes(&broker, "logbroker_worker_restarts_total", NULL, 1));
	ck_assert(wire_ended(kept, SOON_MS));
	close(fd);
	close(kept);
	close(neighbour);
	ck_assert(metric_becomes(&broker, "logbroker_connections", NULL, 0));
	stop(&broker);
}
END_TEST

/* The successor gets the logs, but dies before it serves. The next successors receive the same log ends. */
START_TEST(D03_a_successor_that_dies_is_followed_by_another)
{
	static const char *const scripts[] = { "serve dieopening serve", "serve dieopening dieopening serve" };
	struct broker broker;
	pid_t pid, next, end;
	int fd;

	start(&broker, &one_worker, scripts[_i]);
	fd = connect_to(&broker);
	who_serves(fd, "i", &pid);
	send_text(fd, "r");
	ck_assert(broker_wait_log(&broker, "worker 0: replaced, pid ", SOON_MS));
	ck_assert_int_eq(broker_count_log(&broker, "exited (status 4), restarting"), 1);
	ck_assert_int_eq(broker_count_log(&broker, "exited (status 4) before it served, 1 time in a row"), _i);
	who_serves(fd, "i", &next);
	ck_assert_int_ne(next, pid);
	ck_assert_int_eq(handed_ends(fd, &end), 1);
	ck_assert_int_eq(end, 1);
	close(fd);
	stop(&broker);
}
END_TEST

/* A takeover makes /healthz fail only after clients have waited for five seconds, so a normal one raises no alert. */
START_TEST(D03_a_successor_that_does_not_serve_is_reported)
{
	struct broker broker;
	int64_t begin_ms, until_ms;
	char *body;
	int fd, status;

	start(&broker, &one_worker, "serve opening");
	fd = connect_to(&broker);
	begin_ms = wire_now_ms();
	until_ms = begin_ms + SOON_MS;
	send_text(fd, "r");
	for (;; usleep(20 * 1000)) {
		body = broker_http_get(&broker, "/healthz", &status);
		ck_assert_ptr_nonnull(body);
		if (status == 503)
			break;
		free(body);
		ck_assert_msg(wire_now_ms() < until_ms, "health does not say it");
	}
	ck_assert_int_ge(wire_now_ms() - begin_ms, 5000);
	ck_assert_str_eq(body, "worker 0: down (opening its logs)\n");
	ck_assert_int_eq(broker_count_log(&broker, "worker 0: replaced"), 0);
	free(body);
	close(fd);
	stop(&broker);
}
END_TEST

/* If every successor dies, the supervisor reports that the replacement has failed, and /healthz shows the worker as failing. */
START_TEST(D03_successors_that_all_die)
{
	struct broker broker;
	char *body;
	int fd, status;

	clockhold_stop();
	start(&broker, &one_worker, "serve dieopening");
	fd = connect_to(&broker);
	send_text(fd, "r");
	/* Advance the clock in small steps, so that it stops before the fourth attempt. */
	for (int ms = 0;
	    broker_count_log(&broker, "cannot be replaced: the new process exited (status 4), as others before it") == 0;
	    ms += 10) {
		ck_assert_int_lt(ms, SOON_MS);
		clockhold_advance(10);
		usleep(10000);
	}
	body = broker_http_get(&broker, "/healthz", &status);
	ck_assert_int_eq(status, 503);
	ck_assert_ptr_nonnull(strstr(body, "worker 0: failing, died 3 times in a row"));
	free(body);
	clockhold_resume();
	close(fd);
	stop(&broker);
}
END_TEST

/* The old process dies while its replacement is starting. The replacement takes over and recovers the logs. */
START_TEST(D03_one_that_dies_during_its_replacement)
{
	struct broker broker;
	pid_t pid, next, end;
	int fd;

	start(&broker, &one_worker, "serve");
	for (int i = 0; i < 10; i++) {
		fd = connect_to(&broker);
		who_serves(fd, "i", &pid);
		send_text(fd, i % 2 == 0 ? "rk" : "rx");
		ck_assert(wire_ended(fd, SOON_MS));
		close(fd);
		fd = connect_to(&broker);
		who_serves(fd, "i", &next);
		ck_assert_int_ne(next, pid);
		ck_assert_int_eq(handed_ends(fd, &end), 0);
		close(fd);
	}
	ck_assert(children_become(&broker, 1));
	ck_assert(metric_becomes(&broker, "logbroker_worker_restarts_total", NULL, 10));
	stop(&broker);
}
END_TEST

/* Many replacements, while clients connect and disconnect, lose no connection and leak no descriptors or memory. */
START_TEST(D03_many_replacements_leak_nothing)
{
	enum { CLIENTS = 50, WARM = 3 };
	struct broker broker;
	int fds[CLIENTS], rounds = 30 * broker_scale();
	struct descriptors descriptors = { 0 };
	long rss_kib = 0;

	start(&broker, &two_workers, "serve");
	for (int i = 0; i < CLIENTS; i++)
		fds[i] = connect_to(&broker);
	for (int round = 0; round < rounds + WARM; round++) {
		if (round == WARM) {
			ck_assert(children_become(&broker, 2));
			descriptors = descriptors_take(broker.pid);
			rss_kib = broker_rss_kib(broker.pid);
		}
		send_text(fds[0], round % 2 == 0 ? "g0r" : "g1r");
		for (int i = 1; i < CLIENTS; i++)
			send_text(fds[i], (i + round) % 2 == 0 ? "g0i" : "m1i");
		for (int i = 1; i < CLIENTS; i++) {
			pid_t pid;
			int number;

			read_identity(fds[i], &number, &pid);
			ck_assert_int_eq(number, (i + round) % 2);
		}
		ck_assert(metric_becomes(&broker, "logbroker_worker_restarts_total", "reason=\"requested\"", round + 1));
		ck_assert(broker_count_log(&broker, "cannot be replaced") == 0);
	}
	ck_assert(children_become(&broker, 2));
	ck_assert(descriptors_await_at_most(broker.pid, &descriptors, 0));
	broker_expect_rss_below(broker.pid, rss_kib + 2048);
	for (int i = 0; i < CLIENTS; i++)
		close(fds[i]);
	ck_assert(metric_becomes(&broker, "logbroker_connections", NULL, 0));
	ck_assert(metric_becomes(&broker, "logbroker_worker_restarts_total", NULL, rounds + WARM));
	stop(&broker);
}
END_TEST

/* A replacement runs the program file that is on disk when it starts. */
START_TEST(D03_a_binary_changed_on_disk_is_picked_up)
{
	struct broker broker;
	char path[96], moved[96], program[BROKER_PATH_BYTES], link[64];
	pid_t pid, next;
	ssize_t n;
	int fd;

	start(&broker, &one_worker, "serve");
	fd = connect_to(&broker);
	who_serves(fd, "i", &pid);
	snprintf(path, sizeof(path), "%s/logworker", programs);
	snprintf(moved, sizeof(moved), "%s/logworker.new", programs);
	snprintf(program, sizeof(program), "cp '%s' '%s'", path, moved);
	ck_assert_int_eq(system(program), 0);
	ck_assert(status_tells(&broker, "\"old_program\":false"));
	ck_assert_int_eq(rename(moved, path), 0);
	ck_assert(status_tells(&broker, "\"old_program\":true"));
	send_text(fd, "r");
	ck_assert(broker_wait_log(&broker, "worker 0: replaced, pid ", SOON_MS));
	who_serves(fd, "i", &next);
	ck_assert_int_ne(next, pid);
	snprintf(link, sizeof(link), "/proc/%d/exe", (int)next);
	n = readlink(link, program, sizeof(program) - 1);
	ck_assert_int_gt(n, 0);
	program[n] = '\0';
	ck_assert_str_eq(program, path);	/* the path must not end in " (deleted)" */
	ck_assert(status_tells(&broker, "\"old_program\":false"));
	close(fd);
	stop(&broker);
}
END_TEST

/* A stop waits for a hand-over that has begun. test_replace.c has the one that finishes. */
START_TEST(a_stop_fails_if_a_draining_worker_never_releases_its_logs)
{
	struct broker_config config = one_worker;
	struct broker broker;
	int fd;

	config.broker = "drain_timeout = 100ms\n";
	clockhold_stop();
	start(&broker, &config, "serve serve");
	fd = connect_to(&broker);
	send_text(fd, "dsr");
	ck_assert(status_tells(&broker, "\"replacement\":\"draining\""));
	close(fd);
	ck_assert_int_eq(kill(broker.pid, SIGTERM), 0);
	ck_assert(broker_wait_log(&broker, "signal 15: stopping", SOON_MS));
	clockhold_resume();
	ck_assert_int_eq(broker_wait_exit(&broker, 3 * SOON_MS), 1);
	ck_assert(broker_wait_log(&broker, "has not released its logs within", SOON_MS));
	broker_end(&broker);
}
END_TEST

/* The broker can be stopped at each other stage of a replacement. */
START_TEST(D07_stops_during_a_replacement)
{
	static const struct {
		const char *script, *commands;
		int children, requested;	/* the expected counts before the stop */
	} stages[] = {
		{ "serve silent", "r", 2, 0 },
		{ "serve unprepared", "r", 2, 0 },
		{ "serve opening", "r", 1, 1 },
		{ "serve serve", "dor", 2, 1 },
	};
	struct broker_config config = one_worker;
	struct broker broker;
	int fd;

	config.broker = "drain_timeout = 100ms\n";
	clockhold_stop();
	start(&broker, &config, stages[_i].script);
	fd = connect_to(&broker);
	who_serves(fd, "i", NULL);
	send_text(fd, stages[_i].commands);
	ck_assert(metric_becomes(&broker, "logbroker_worker_restarts_total", "reason=\"requested\"", stages[_i].requested));
	ck_assert(children_become(&broker, stages[_i].children));
	close(fd);
	clockhold_resume();
	stop(&broker);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("supervisor: replacements");
	TCase *tcase = unit_add_case(suite, "supervisor", 120);

	tcase_add_unchecked_fixture(tcase, install_programs, remove_programs);
	tcase_add_test(tcase, D03_a_worker_that_asks_is_replaced);
	tcase_add_loop_test(tcase, D03_a_replacement_that_fails_leaves_the_old_one, 0,
	    (int)(sizeof(bad_replacements) / sizeof(bad_replacements[0])));
	tcase_add_loop_test(tcase, D03_one_that_does_not_release_its_logs, 0,
	    (int)(sizeof(bad_drains) / sizeof(bad_drains[0])));
	tcase_add_loop_test(tcase, D03_one_that_does_not_finish, 0, (int)(sizeof(bad_finishes) / sizeof(bad_finishes[0])));
	tcase_add_loop_test(tcase, D03_a_successor_that_dies_is_followed_by_another, 0, 2);
	tcase_add_test(tcase, D03_a_successor_that_does_not_serve_is_reported);
	tcase_add_test(tcase, D03_successors_that_all_die);
	tcase_add_test(tcase, D03_one_that_dies_during_its_replacement);
	tcase_add_test(tcase, D03_many_replacements_leak_nothing);
	tcase_add_test(tcase, D03_a_binary_changed_on_disk_is_picked_up);
	tcase_add_loop_test(tcase, D07_stops_during_a_replacement, 0, 4);
	tcase_add_test(tcase, a_stop_fails_if_a_draining_worker_never_releases_its_logs);
	return broker_main(suite);
}
