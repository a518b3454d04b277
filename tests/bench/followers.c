/* Followers at the end of the empty partition t/0, while a producer appends 1,000 records a second. */
#include "tests/bench/probe.h"

#include <err.h>
#include <stdio.h>
#include <sys/timerfd.h>
#include <unistd.h>

enum { FOLLOWERS_MAX = 1000, TIMER_TAG = -1, INTERVAL_US = 1000, HOLD_MS = 10000, FETCH_HEADER_BYTES = 22 };

static struct follower {
	int fd;
	int64_t offset;
} followers[FOLLOWERS_MAX];

static struct wire_bytes request;
static struct tally tally;
static int64_t start_us;	/* record N is due N intervals after this time */

static void
send_fetch(const struct follower *follower)
{
	request.length = 0;
	wire_put_fetch(&request, 1, "t", 0, follower->offset, FETCH_BYTES, HOLD_MS, 1);
	io_send(follower->fd, request.data, request.length);
}

/* The latency of an answer is the age of its first record. */
static void
receive_records(struct follower *follower)
{
	const uint8_t *frame = raw_check_answer(io_receive_frame(follower->fd, 1));
	int64_t records = (4 + wire_get_i32(frame) - FETCH_HEADER_BYTES) / (RECORD_BYTES + RECORD_HEADER_BYTES);
	int64_t elapsed_us = wire_now_us() - start_us;

	tally_add_records(&tally, elapsed_us * 1000, records, 0);
	tally_add_latency(&tally, (elapsed_us - follower->offset * INTERVAL_US) * 1000);
	follower->offset += records;
	send_fetch(follower);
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

void
followers_run(const long *arguments)
{
	static struct epoll_event events[FOLLOWERS_MAX];
	int epoll_fd = epoll_create1(0), producer = io_connect(arguments[1]), timer;

	if (arguments[2] > FOLLOWERS_MAX)
		errx(1, "use at most %d followers", FOLLOWERS_MAX);
	for (int i = 0; i < arguments[2]; i++) {
		followers[i].fd = io_connect(arguments[1]);
		/* An answer shows that the broker has accepted the connection. */
		if (wire_high_watermark(followers[i].fd, "t", 0) != 0)
			errx(1, "t/0 must exist and be empty");
		io_watch(epoll_fd, followers[i].fd, i);
		send_fetch(&followers[i]);
	}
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
