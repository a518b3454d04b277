/* One client for all servers: each connection sends a prepared request as soon as it has the last answer. */
#include "tests/bench/probe.h"

#include <err.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>

enum { CONNECTIONS_MAX = 1000, WARM_UP_MAX_US = 500000 };

static struct connection {
	int fd;
	int64_t sent_us;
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

void
load_run(const struct load *load, const long *arguments)
{
	long duration_us = arguments[0] * 1000, count = arguments[2], partitions = arguments[3];
	int epoll_fd = epoll_create1(0);
	int64_t start_us;

	if (MAX(count, random_partitions) > CONNECTIONS_MAX || partitions == 0)
		errx(1, "use 1 to %d connections and partitions", CONNECTIONS_MAX);
	for (int i = 0; i < MAX(count, random_partitions); i++)
		load->put_request(&connections[i].request, i % partitions);
	for (int i = 0; i < count; i++) {
		connections[i].fd = io_connect(arguments[1]);
		io_watch(epoll_fd, connections[i].fd, i);
	}
	start_us = wire_now_us() + MIN(duration_us / 4, WARM_UP_MAX_US);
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
