/* Tests how the supervisor routes connections, also while a worker is silent or down. The workers are fakes (supervised.h). */
#include <check.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "tests/blackbox/workers/supervised.h"
#include "tests/kit/broker.h"
#include "tests/kit/clockhold.h"
#include "tests/kit/unit.h"
#include "tests/kit/wire.h"

START_TEST(D01_connections_go_where_they_are_sent)
{
	struct broker broker;
	int fd;

	start(&broker, &two_workers, "serve");
	fd = connect_to(&broker);
	for (int i = 0; i < 200; i++) {
		ck_assert_int_eq(who_serves(fd, "g0i", NULL), 0);
		ck_assert_int_eq(who_serves(fd, "g1i", NULL), 1);
		ck_assert_int_eq(who_serves(fd, "m0i", NULL), 0);
		ck_assert_int_eq(who_serves(fd, "m1i", NULL), 1);
		ck_assert_int_eq(who_serves(fd, "m1g0m1g1m0i", NULL), 0);
	}
	close(fd);
	ck_assert(metric_becomes(&broker, "logbroker_connections", NULL, 0));
	stop(&broker);
}
END_TEST

START_TEST(fresh_connections_go_round)
{
	struct broker broker;
	int counts[2] = { 0, 0 };
	int fds[20];

	clockhold_stop();	/* a slow worker would be passed over */
	start(&broker, &two_workers, "serve");
	for (int i = 0; i < 20; i++) {
		fds[i] = i % 2 == 0 ? connect_to(&broker) : wire_connect_unix(broker.unix_path);
		ck_assert_int_ge(fds[i], 0);
		counts[who_serves(fds[i], "i", NULL)]++;
	}
	ck_assert_int_eq(counts[0], 10);
	ck_assert_int_eq(counts[1], 10);
	ck_assert(metric_becomes(&broker, "logbroker_connections", NULL, 20));
	for (int i = 0; i < 20; i++)
		close(fds[i]);
	ck_assert(metric_becomes(&broker, "logbroker_connections", NULL, 0));
	stop(&broker);
}
END_TEST

/* A worker is slow to restart. A connection for that worker waits, and the client sees no error. */
START_TEST(a_connection_waits_for_its_worker)
{
	struct broker_config config = two_workers;
	struct broker broker;
	pid_t first, second;
	int fd, killer;

	start(&broker, &config, "serve serve exit exit serve");
	fd = connect_to(&broker);
	killer = connect_to(&broker);
	who_serves(killer, "g1i", &first);
	who_serves(fd, "g0i", NULL);
	send_text(killer, "k");
	ck_assert(wire_ended(killer, SOON_MS));
	ck_assert_int_eq(who_serves(fd, "g1i", &second), 1);
	ck_assert_int_ne(first, second);
	ck_assert_int_eq(who_serves(fd, "m0m1i", NULL), 1);
	close(fd);
	close(killer);
	stop(&broker);
}
END_TEST

/* A connection survives if its worker returns it to the supervisor and dies immediately afterwards. */
START_TEST(given_back_and_dead_at_once)
{
	struct broker broker;
	pid_t before, after;
	int fd;

	start(&broker, &two_workers, "serve");
	fd = connect_to(&broker);
	for (int i = 0; i < 10; i++) {
		ck_assert_int_eq(who_serves(fd, "g0i", &before), 0);
		ck_assert_int_eq(who_serves(fd, "h1i", NULL), 1);
		ck_assert_int_eq(who_serves(fd, "g0i", &after), 0);
		ck_assert_int_ne(before, after);
	}
	close(fd);
	stop(&broker);
}
END_TEST

/* A connection survives if it was sent to a worker that dies before receiving it. */
START_TEST(sent_to_a_worker_that_never_received_it)
{
	enum { COUNT = 300 };
	struct broker broker;
	pid_t frozen, pid;
	int fds[COUNT], holder, number;

	start(&broker, &two_workers, "serve");
	holder = connect_to(&broker);
	who_serves(holder, "g1i", &frozen);
	broker_freeze(frozen);
	for (int i = 0; i < COUNT; i++) {
		fds[i] = connect_to(&broker);
		send_text(fds[i], i % 2 == 0 ? "g1i" : "m1i");
	}
	/* Connections that reached worker 0 first have moved on to worker 1. The others are new and may go to either worker. */
	ck_assert(metric_becomes(&broker, "logbroker_connections", NULL, COUNT + 1));
	kill(frozen, SIGKILL);
	for (int i = 0; i < COUNT; i++) {
		read_identity(fds[i], &number, &pid);
		ck_assert_int_eq(number, 1);
		ck_assert_int_ne(pid, frozen);
		close(fds[i]);
	}
	ck_assert(wire_ended(holder, SOON_MS));	/* the killed worker owned this connection */
	close(holder);
	ck_assert(metric_becomes(&broker, "logbroker_connections", NULL, 0));
	stop(&broker);
}
END_TEST

/* Each row makes worker 1 unable to take new clients. seen_ms is how long the supervisor needs to notice that. */
static const struct {
	const char *commands;
	int seen_ms;
} unhelpful[] = { { "g1oi", 0 }, { "g1i", 2200 } };

/* A worker that hangs or is about to exit gets no new clients while another worker is available. */
START_TEST(fresh_connections_avoid_a_worker_that_takes_none)
{
	struct broker broker;
	pid_t pid;
	int holder, neighbour, fd;

	clockhold_stop();
	start(&broker, &two_workers, "serve");
	holder = connect_to(&broker);
	neighbour = connect_to(&broker);
	who_serves(neighbour, "g0i", NULL);
	ck_assert_int_eq(who_serves(holder, unhelpful[_i].commands, &pid), 1);
	if (unhelpful[_i].seen_ms > 0) {
		broker_freeze(pid);
		clockhold_advance(unhelpful[_i].seen_ms);
		for (int turn = 0; turn < 2; turn++)	/* worker 0 renews its heartbeat */
			who_serves(neighbour, "i", NULL);
	}
	for (int i = 0; i < 20; i++) {
		fd = connect_to(&broker);
		ck_assert_int_eq(who_serves(fd, "i", NULL), 0);
		close(fd);
	}
	clockhold_resume();
	kill(pid, SIGKILL);
	ck_assert(metric_becomes(&broker, "logbroker_worker_restarts_total", NULL, 1));
	ck_assert(metric_becomes(&broker, "logbroker_worker_up", NULL, 2));
	close(holder);
	close(neighbour);
	stop(&broker);
}
END_TEST

START_TEST(a_silent_worker_that_comes_back_is_left_alone)
{
	struct broker broker;
	char said[64];
	pid_t pid;
	int fd;

	start(&broker, &two_workers, "serve");
	fd = connect_to(&broker);
	ck_assert_int_eq(who_serves(fd, "g1i", &pid), 1);
	broker_freeze(pid);
	snprintf(said, sizeof(said), "worker 1 (pid %d) is not responding (", (int)pid);
	ck_assert(broker_wait_log(&broker, said, SOON_MS));
	kill(pid, SIGCONT);
	ck_assert(broker_wait_log(&broker, "is responding again", SOON_MS));
	ck_assert_int_eq(broker_count_log(&broker, "is not responding"), 1);
	ck_assert_int_eq(who_serves(fd, "i", NULL), 1);
	close(fd);
	stop(&broker);
}
END_TEST

/*
 * When a worker hangs, /healthz fails within seconds and names it. The supervisor later kills the worker, and the next process
 * serves the waiting clients.
 */
START_TEST(bug_L1_a_worker_that_is_stopped_is_seen_and_then_killed)
{
	struct broker broker;
	char said[64], *body;
	pid_t pid, next;
	int fd, neighbour, status;

	start(&broker, &two_workers, "serve");
	fd = connect_to(&broker);
	neighbour = connect_to(&broker);
	ck_assert_int_eq(who_serves(fd, "g1i", &pid), 1);
	ck_assert_int_eq(who_serves(neighbour, "g0i", NULL), 0);
	broker_freeze(pid);
	ck_assert(broker_wait_log(&broker, "is not responding", SOON_MS));
	body = broker_http_get(&broker, "/healthz", &status);
	ck_assert_ptr_nonnull(body);
	ck_assert_int_eq(status, 503);
	ck_assert_ptr_nonnull(strstr(body, "worker 1: "));
	free(body);
	ck_assert_int_eq(who_serves(neighbour, "i", NULL), 0);
	send_text(neighbour, "g1i");	/* this connection waits for worker 1 */
	snprintf(said, sizeof(said), "worker 1 (pid %d) is not responding (1", (int)pid);
	ck_assert(broker_wait_log(&broker, said, SOON_MS));
	ck_assert_int_eq(broker_count_log(&broker, "; killing it"), 1);
	read_identity(neighbour, &status, &next);
	ck_assert_int_eq(status, 1);
	ck_assert_int_ne(next, pid);
	ck_assert(wire_ended(fd, SOON_MS));
	ck_assert(metric_becomes(&broker, "logbroker_worker_restarts_total", "worker=\"1\",reason=\"hung\"", 1));
	ck_assert(metric_becomes(&broker, "logbroker_worker_restarts_total", NULL, 1));
	close(fd);
	close(neighbour);
	stop(&broker);
}
END_TEST

START_TEST(nonsense_on_the_board_harms_nobody)
{
	struct broker broker;
	pid_t pid;
	int fd, other;

	start(&broker, &two_workers, "serve");
	fd = connect_to(&broker);
	ck_assert_int_eq(who_serves(fd, "g1wi", &pid), 1);
	other = connect_to(&broker);
	who_serves(other, "g0i", NULL);
	ck_assert(metric_becomes(&broker, "logbroker_connections", NULL, 2));
	kill(pid, SIGKILL);
	ck_assert(wire_ended(fd, SOON_MS));
	ck_assert(metric_becomes(&broker, "logbroker_connections", NULL, 1));
	close(fd);
	close(other);
	stop(&broker);
}
END_TEST

START_TEST(parked_at_most_request_timeout)
{
	struct broker broker;
	struct broker_config config = one_worker;
	int64_t start_ms;
	int fd, other;

	config.broker = "request_timeout = 700ms\n";
	start(&broker, &config, "serve exit");
	fd = connect_to(&broker);
	start_ms = wire_now_ms();
	send_text(fd, "ih0i");
	ck_assert_int_eq(wire_receive(fd, (char[64]){ 0 }, 63, SOON_MS) > 0, 1);
	other = connect_to(&broker);	/* the same timeout applies to a new connection */
	ck_assert(wire_ended(fd, SOON_MS));
	ck_assert_int_ge(wire_now_ms() - start_ms, 700);
	ck_assert(wire_ended(other, SOON_MS));
	ck_assert(metric_becomes(&broker, "logbroker_connections_dropped_total", "reason=\"worker_away\"", 2));
	ck_assert(metric_becomes(&broker, "logbroker_connections", NULL, 0));
	close(fd);
	close(other);
	stop(&broker);
}
END_TEST

START_TEST(parked_and_reset_is_dropped_at_once)
{
	struct broker_config config = one_worker;
	struct broker broker;
	int fd;

	config.broker = "request_timeout = 1h\n";
	start(&broker, &config, "serve exit");
	fd = connect_to(&broker);
	send_text(fd, "h0i");
	ck_assert(metric_becomes(&broker, "logbroker_connections_parked", NULL, 1));
	wire_close_reset(fd);
	ck_assert(metric_becomes(&broker, "logbroker_connections_parked", NULL, 0));
	ck_assert(metric_becomes(&broker, "logbroker_connections_dropped_total", "reason=\"peer_gone\"", 1));
	stop(&broker);
}
END_TEST

START_TEST(parked_and_half_closed_is_served)
{
	struct broker_config config = one_worker;
	struct broker broker;
	int64_t cpu_ms;
	pid_t pid;
	int number, fd, fresh;

	/* The worker stays down while the clock is stopped, because its restart is delayed by 100 ms. */
	clockhold_stop();
	start(&broker, &config, "serve exit serve");
	fd = connect_to(&broker);
	send_text(fd, "h0ii");
	ck_assert(metric_becomes(&broker, "logbroker_connections_parked", NULL, 1));
	send_text(fd, "iii");	/* more data must not wake the supervisor either */
	ck_assert_int_eq(shutdown(fd, SHUT_WR), 0);
	fresh = wire_connect_unix(broker.unix_path);
	send_text(fresh, "i");
	ck_assert_int_eq(shutdown(fresh, SHUT_WR), 0);
	cpu_ms = broker_cpu_ms(broker.pid);
	ck_assert(wire_silent(fd, 600));
	clockhold_resume();
	for (int i = 0; i < 5; i++)
		read_identity(fd, &number, &pid);
	ck_assert(wire_ended_orderly(fd, SOON_MS));
	read_identity(fresh, &number, &pid);
	ck_assert(wire_ended_orderly(fresh, SOON_MS));
	ck_assert_int_lt(broker_cpu_ms(broker.pid) - cpu_ms, 200);
	close(fd);
	close(fresh);
	stop(&broker);
}
END_TEST

START_TEST(max_connections_and_one_more)
{
	struct broker_config config = two_workers;
	struct broker broker;
	int fds[8], extra;

	config.broker = "max_connections = 8\n";
	start(&broker, &config, "serve");
	for (int i = 0; i < 8; i++) {
		fds[i] = connect_to(&broker);
		who_serves(fds[i], "g1i", NULL);
	}
	extra = connect_to(&broker);
	ck_assert(wire_ended(extra, SOON_MS));
	close(extra);
	ck_assert(metric_becomes(&broker, "logbroker_connections_refused_total", NULL, 1));
	for (int i = 0; i < 8; i++)
		who_serves(fds[i], "g0i", NULL);
	close(fds[3]);
	ck_assert(metric_becomes(&broker, "logbroker_connections", NULL, 7));
	fds[3] = connect_to(&broker);
	who_serves(fds[3], "i", NULL);
	for (int i = 0; i < 8; i++)
		close(fds[i]);
	stop(&broker);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("supervisor: connections");
	TCase *tcase = unit_add_case(suite, "supervisor", 120);

	tcase_add_unchecked_fixture(tcase, install_programs, remove_programs);
	tcase_add_test(tcase, D01_connections_go_where_they_are_sent);
	tcase_add_test(tcase, fresh_connections_go_round);
	tcase_add_test(tcase, a_connection_waits_for_its_worker);
	tcase_add_test(tcase, given_back_and_dead_at_once);
	tcase_add_test(tcase, sent_to_a_worker_that_never_received_it);
	tcase_add_loop_test(tcase, fresh_connections_avoid_a_worker_that_takes_none, 0,
	    (int)(sizeof(unhelpful) / sizeof(unhelpful[0])));
	tcase_add_test(tcase, nonsense_on_the_board_harms_nobody);
	tcase_add_test(tcase, parked_at_most_request_timeout);
	tcase_add_test(tcase, parked_and_reset_is_dropped_at_once);
	tcase_add_test(tcase, parked_and_half_closed_is_served);
	tcase_add_test(tcase, max_connections_and_one_more);
	tcase_add_test(tcase, a_silent_worker_that_comes_back_is_left_alone);
	tcase_add_test(tcase, bug_L1_a_worker_that_is_stopped_is_seen_and_then_killed);
	return broker_main(suite);
}
