/* One client for all servers: each connection sends a prepared request, and has at most one in flight. */
#include "tests/bench/probe.h"

#include <err.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/timerfd.h>

enum { CONNECTIONS_MAX = 1000, WARM_UP_MAX_US = 500000, TIMER_TAG = -1 };

static struct connection {
	int fd;
	int64_t sent_us;	/* in an open loop: the due time, or 0 if no request is in flight */
	struct wire_bytes request;
} connections[CONNECTIONS_MAX];

static long random_partitions;	/* 0 if each connection keeps its partition */

static void
send_request(struct connection *connection)
{
	const struct connection *owner = random_partitions > 0 ? &connections[random() % random_partitions] : connection;

	connection->sent_us = wire_now_us();
	io_send(connection->fd, owner->request.data, owner->request.length);
}

/* Answers count from start_us, and connections stop sending at end_us. */
static void
repeat_requests(const struct load *load, int epoll_fd, long busy, int64_t start_us, int64_t end_us)
{
	static struct tally tally;
	struct epoll_event events[CONNECTIONS_MAX];
	long answers = 0;	/* including those of the warm-up */

	while (busy > 0) {
		int ready = io_wait(epoll_fd, events, CONNECTIONS_MAX);

		for (int i = 0; i < ready; i++) {
			struct connection *connection = &connections[events[i].data.fd];
			int64_t now_us;

			load->receive_answer(connection->fd);
			answers++;
			now_us = wire_now_us();
			if (now_us >= start_us) {
				tally_add_records(&tally, (now_us - start_us) * 1000, load->records, 0);
				tally_add_latency(&tally, (now_us - connection->sent_us) * 1000);
			}
			if (now_us < end_us)
				send_request(connection);
			else
				busy--;
		}
	}
	io_print_tally(&tally, start_us);
	printf("answers %ld\n", answers);
}

/* Returns the epoll descriptor that watches the connections. */
static int
open_connections(const struct load *load, const long *arguments)
{
	long count = arguments[2], partitions = arguments[3];
	int epoll_fd = epoll_create1(0);

	if (count == 0 || MAX(count, random_partitions) > CONNECTIONS_MAX || partitions == 0)
		errx(1, "use 1 to %d connections and partitions", CONNECTIONS_MAX);
	for (int i = 0; i < MAX(count, random_partitions); i++)
		load->put_request(&connections[i].request, i % partitions);
	for (int i = 0; i < count; i++) {
		connections[i].fd = io_connect(arguments[1]);
		io_watch(epoll_fd, connections[i].fd, i);
	}
	return epoll_fd;
}

void
load_run(const struct load *load, const long *arguments)
{
	long duration_us = arguments[0] * 1000, count = arguments[2];
	int epoll_fd = open_connections(load, arguments);
	int64_t start_us = wire_now_us() + MIN(duration_us / 4, WARM_UP_MAX_US);

	for (int i = 0; i < count; i++)
		send_request(&connections[i]);
	repeat_requests(load, epoll_fd, count, start_us, start_us + duration_us);
}

void
load_run_at_random(const struct load *load, const long *arguments)
{
	random_partitions = arguments[3];
	load_run(load, arguments);
}

/* Waits for answers, but only until `until_us` unless that is 0. Returns their number. */
static int
collect_answers(const struct load *load, int epoll_fd, int timer_fd, int64_t until_us, struct tally *tally)
{
	struct itimerspec timer = { .it_value = { until_us / 1000000, until_us % 1000000 * 1000 } };
	struct epoll_event events[CONNECTIONS_MAX];
	int answers = 0;

	if (timerfd_settime(timer_fd, TFD_TIMER_ABSTIME, &timer, NULL) != 0)
		err(1, "set the timer");
	for (int i = 0, ready = io_wait(epoll_fd, events, CONNECTIONS_MAX); i < ready; i++) {
		struct connection *connection;

		if (events[i].data.fd == TIMER_TAG)
			continue;
		connection = &connections[events[i].data.fd];
		load->receive_answer(connection->fd);
		tally_add_records(tally, 0, load->records, 0);
		tally_add_latency(tally, (wire_now_us() - connection->sent_us) * 1000);
		connection->sent_us = 0;
		answers++;
	}
	return answers;
}

static void
follow_schedule(const struct load *load, int epoll_fd, long count, long duration_us, long rate)
{
	static struct tally tally;
	int timer_fd = timerfd_create(CLOCK_MONOTONIC, 0);
	int64_t start_us = wire_now_us(), due_us = start_us, end_us = start_us + duration_us;
	long sent = 0, answers = 0;

	io_watch(epoll_fd, timer_fd, TIMER_TAG);
	while (due_us < end_us || answers < sent) {
		struct connection *next = &connections[sent % count];
		bool may_send = due_us < end_us && next->sent_us == 0;

		if (may_send && due_us <= wire_now_us()) {
			send_request(next);
			next->sent_us = due_us;
			sent++;
			due_us += llround(-log(1 - drand48()) * 1e6 / (double)rate);
		} else {
			answers += collect_answers(load, epoll_fd, timer_fd, may_send ? due_us : 0, &tally);
		}
	}
	io_print_tally(&tally, start_us);
	printf("answers %ld\n", answers);
}

void
load_run_independently(const struct load *load, const long *arguments)
{
	long count = arguments[2], rate = arguments[4];
	int epoll_fd = open_connections(load, arguments);

	if (rate == 0 || rate > 1000000)
		errx(1, "use 1 to 1000000 requests a second");
	/* A first request moves each connection to its worker. */
	for (int i = 0; i < count; i++)
		io_send(connections[i].fd, connections[i].request.data, connections[i].request.length);
	for (int i = 0; i < count; i++)
		load->receive_answer(connections[i].fd);
	follow_schedule(load, epoll_fd, count, arguments[0] * 1000, rate);
}

void
load_run_events(const struct load *load, const long *arguments)
{
	random_partitions = arguments[3];
	if (arguments[4] == 0)
		load_run(load, arguments);
	else
		load_run_independently(load, arguments);
}
