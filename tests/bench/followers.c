/* Clients that follow the empty partition t/0 while a producer appends 1,000 records a second, and a bare server for them. */
#include "tests/bench/probe.h"

#include <endian.h>
#include <err.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/timerfd.h>
#include <unistd.h>

enum { FOLLOWERS_MAX = 1000, TIMER_TAG = -1, INTERVAL_US = 1000, HOLD_MS = 10000, FETCH_HEADER_BYTES = 22 };
enum { PRODUCER_TAG = -2, ANSWER_RECORDS_MAX = 1000 };

static struct follower {
	int64_t offset;
	int fd;
	bool waits;	/* in the bare server */
} followers[FOLLOWERS_MAX];

static struct wire_bytes request;
static struct tally tally;
static int64_t start_us;	/* record N is due N intervals after this time */

static void
send_fetch(const struct follower *follower, int hold_ms)
{
	request.length = 0;
	wire_put_fetch(&request, 1, "t", 0, follower->offset, FETCH_BYTES, hold_ms, 1);
	io_send(follower->fd, request.data, request.length);
}

/* Returns the number of records in the answer. */
static int64_t
fetch_again(struct follower *follower)
{
	const uint8_t *frame = raw_check_answer(io_receive_frame(follower->fd, 1));
	int64_t records = (4 + wire_get_i32(frame) - FETCH_HEADER_BYTES) / (RECORD_BYTES + RECORD_HEADER_BYTES);

	follower->offset += records;
	send_fetch(follower, HOLD_MS);
	return records;
}

/* The latency of an answer is the age of its first record. */
static void
receive_records(struct follower *follower)
{
	int64_t elapsed_us = wire_now_us() - start_us;

	tally_add_latency(&tally, (elapsed_us - follower->offset * INTERVAL_US) * 1000);
	tally_add_records(&tally, elapsed_us * 1000, fetch_again(follower), 0);
}

static void
send_due_records(int timer, int producer)
{
	static const uint8_t payload[RECORD_BYTES];
	uint64_t due;

	io_receive(timer, &due, sizeof(due));
	for (request.length = 0; due > 0; due--)
		wire_put_produce_one(&request, 1, "t", 0, WIRE_NONE, payload, sizeof(payload));
	io_send(producer, request.data, request.length);
}

static int
start_timer(void)
{
	struct itimerspec schedule = { { 0, INTERVAL_US * 1000 }, { start_us / 1000000, start_us % 1000000 * 1000 } };
	int timer = timerfd_create(CLOCK_MONOTONIC, 0);

	if (timerfd_settime(timer, TFD_TIMER_ABSTIME, &schedule, NULL) != 0)
		err(1, "start the timer");
	return timer;
}

static void
check_count(long count)
{
	if (count > FOLLOWERS_MAX)
		errx(1, "use at most %d followers", FOLLOWERS_MAX);
}

/* Returns the epoll descriptor that watches the followers. */
static int
open_followers(long port, long count)
{
	int epoll_fd = epoll_create1(0);

	check_count(count);
	for (int i = 0; i < count; i++) {
		followers[i].fd = io_connect(port);
		/* An answer shows that the broker has accepted the connection. */
		send_fetch(&followers[i], 0);
		if (4 + wire_get_i32(raw_check_answer(io_receive_frame(followers[i].fd, 1))) != FETCH_HEADER_BYTES)
			errx(1, "t/0 must be empty");
		io_watch(epoll_fd, followers[i].fd, i);
		send_fetch(&followers[i], HOLD_MS);
	}
	return epoll_fd;
}

/* The followers alone, for another producer. Prints "ready", and follows until a signal arrives. */
void
followers_crowd(const long *arguments)
{
	static struct epoll_event events[FOLLOWERS_MAX];
	int epoll_fd = open_followers(arguments[0], arguments[1]);

	puts("ready");
	for (;;) {
		int ready = io_wait(epoll_fd, events, FOLLOWERS_MAX);

		for (int i = 0; i < ready; i++)
			fetch_again(&followers[events[i].data.fd]);
	}
}

void
followers_run(const long *arguments)
{
	static struct epoll_event events[FOLLOWERS_MAX];
	int producer = io_connect(arguments[1]), epoll_fd = open_followers(arguments[1], arguments[2]), timer;

	start_us = wire_now_us();
	timer = start_timer();
	io_watch(epoll_fd, timer, TIMER_TAG);
	while (wire_now_us() - start_us < arguments[0] * 1000) {
		int ready = io_wait(epoll_fd, events, FOLLOWERS_MAX);

		for (int i = 0; i < ready; i++) {
			if (events[i].data.fd == TIMER_TAG)
				send_due_records(timer, producer);
			else
				receive_records(&followers[events[i].data.fd]);
		}
	}
	io_print_tally(&tally, start_us);
	printf("answers %ld\n", (long)tally.samples);
}

/* ---- The bare server ---- */

static void
send_answer(struct follower *follower, int64_t end)
{
	static uint32_t answer[FETCH_BYTES / 4];
	int64_t records = MIN(end - follower->offset, ANSWER_RECORDS_MAX);
	size_t bytes = FETCH_HEADER_BYTES + (size_t)records * (RECORD_BYTES + RECORD_HEADER_BYTES);

	answer[0] = htobe32((uint32_t)bytes - 4);
	send(follower->fd, answer, bytes, MSG_NOSIGNAL);
	follower->offset += records;
	follower->waits = false;
}

/* Reads and discards input, and returns the number of bytes. Closes the connection at the end of its input. */
static int64_t
skip_input(int fd)
{
	static uint8_t input[FETCH_BYTES];
	ssize_t bytes = read(fd, input, sizeof(input));

	if (bytes <= 0)
		close(fd);
	return MAX(bytes, 0);
}

/* One read and one send for each answer; it parses and stores nothing. Prints "ready PORT", and serves until a signal arrives. */
void
followers_serve(const long *arguments)
{
	static const uint8_t payload[RECORD_BYTES];
	static struct epoll_event events[FOLLOWERS_MAX];
	int port, listener = io_listen(&port), epoll_fd = epoll_create1(0), producer;

	check_count(arguments[0]);
	wire_put_produce_one(&request, 1, "t", 0, WIRE_NONE, payload, sizeof(payload));
	printf("ready %d\n", port);
	producer = io_accept(listener);
	io_watch(epoll_fd, producer, PRODUCER_TAG);
	for (int i = 0; i < arguments[0]; i++) {
		followers[i].fd = io_accept(listener);
		skip_input(followers[i].fd);
		send_answer(&followers[i], 0);
		io_watch(epoll_fd, followers[i].fd, i);
	}
	for (int64_t produced_bytes = 0;;) {
		int ready = epoll_wait(epoll_fd, events, FOLLOWERS_MAX, -1);	/* a timeout would cost a timer for each wait */
		int64_t end;

		for (int i = 0; i < ready; i++) {
			if (events[i].data.fd == PRODUCER_TAG)
				produced_bytes += skip_input(producer);
			else
				followers[events[i].data.fd].waits = skip_input(followers[events[i].data.fd].fd) > 0;
		}
		end = produced_bytes / (int64_t)request.length;
		for (int i = 0; i < arguments[0]; i++)
			if (followers[i].waits && followers[i].offset < end)
				send_answer(&followers[i], end);
	}
}
