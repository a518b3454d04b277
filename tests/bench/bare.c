/* The baselines: the system calls that a job needs, with no broker around them. */
#include "tests/bench/probe.h"

#include <err.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/timerfd.h>
#include <sys/wait.h>
#include <unistd.h>

enum {
	FORCED_BYTES = 128 + RECORD_HEADER_BYTES,
	RELAY_BYTES = 100 + RECORD_HEADER_BYTES,
	RELAY_INTERVAL_US = 100,
	REQUEST_BYTES = 40,
	ACK_BYTES = 26,
	SENDFILE_BYTES = 256 * 1024,
	SEGMENT_BYTES = 512 * 1024 * 1024,
	SEGMENTS = 9,	/* as many as the broker keeps with the retention_bytes of broker.sh */
};

static uint8_t buffer[FETCH_BYTES];

static int
open_scratch(void)
{
	char name[] = "bare-XXXXXX";
	int fd = mkstemp(name);

	if (fd == -1 || unlink(name) != 0)
		err(1, "create %s", name);
	return fd;
}

static void
write_at(int fd, size_t bytes, off_t position, bool flush)
{
	if (pwrite(fd, buffer, bytes, position) != (ssize_t)bytes || (flush && fdatasync(fd) != 0))
		err(1, "write the scratch file");
}

/* Appends batches with one pwrite each. With 0 batches per flush it never flushes. */
void
bare_write(const long *arguments)
{
	long records = arguments[2], per_flush = arguments[3], bytes = (arguments[1] + RECORD_HEADER_BYTES) * records;
	int64_t start_us, batches = 0;
	int files[SEGMENTS], active = 0;
	off_t position = 0;

	if (bytes > FETCH_BYTES)
		errx(1, "a batch has at most %d bytes", FETCH_BYTES);
	memset(buffer, 'x', sizeof(buffer));
	for (int i = 0; i < SEGMENTS; i++)
		files[i] = open_scratch();
	for (start_us = wire_now_us(); wire_now_us() - start_us < arguments[0] * 1000;) {
		for (long i = 1; i == 1 || i <= per_flush; i++, batches++, position += bytes)
			write_at(files[active], (size_t)bytes, position, i == per_flush);
		if (position >= SEGMENT_BYTES) {
			active = (active + 1) % SEGMENTS;
			close(files[active]);
			files[active] = open_scratch();
			position = 0;
		}
	}
	io_print_rate("records_per_s", batches * records, start_us);
}

/* Forks a server with one or two TCP connections, and stores the client's ends in `fds`. */
static void
start_server(void (*serve)(const int *fds), int *fds, int count)
{
	struct sockaddr_in address = { .sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
	socklen_t size = sizeof(address);
	int listener = socket(AF_INET, SOCK_STREAM, 0), on = 1;
	pid_t child;

	if (setsockopt(listener, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on)) != 0 ||
	    bind(listener, (struct sockaddr *)&address, size) != 0 || listen(listener, count) != 0 ||
	    getsockname(listener, (struct sockaddr *)&address, &size) != 0 || (child = fork()) == -1)
		err(1, "start the bare server");
	memset(buffer, 'x', sizeof(buffer));
	for (int i = 0; i < count; i++)
		fds[i] = child == 0 ? accept(listener, NULL, NULL) : io_connect(ntohs(address.sin_port));
	close(listener);
	if (child == 0) {
		io_send(fds[0], buffer, 1);
		serve(fds);
		_exit(0);
	}
	io_receive(fds[0], buffer, 1);
}

static void
stop_server(int fd)
{
	close(fd);
	wait(NULL);
}

static void
serve_forced(const int *fds)
{
	int file = open_scratch();

	for (off_t position = 0; recv(fds[0], buffer, FORCED_BYTES, MSG_WAITALL) > 0; position += FORCED_BYTES) {
		write_at(file, FORCED_BYTES, position, true);
		io_send(fds[0], buffer, ACK_BYTES);
	}
}

/* A round trip, an append and a flush for each record. */
void
bare_forced(const long *arguments)
{
	int64_t start_us, records = 0;
	int fd;

	start_server(serve_forced, &fd, 1);
	for (start_us = wire_now_us(); wire_now_us() - start_us < arguments[0] * 1000; records++) {
		io_send(fd, buffer, FORCED_BYTES);
		io_receive(fd, buffer, ACK_BYTES);
	}
	io_print_rate("records_per_s", records, start_us);
	stop_server(fd);
}

static void
serve_file(const int *fds)
{
	int file = open_scratch();

	write_at(file, FETCH_BYTES, 0, false);
	while (recv(fds[0], buffer, REQUEST_BYTES, MSG_WAITALL) > 0)
		for (off_t position = 0; position < FETCH_BYTES;)
			if (sendfile(fds[0], file, &position, SENDFILE_BYTES) <= 0)
				return;
}

/* Reads the same MiB repeatedly, with two requests in flight. */
void
bare_sendfile(const long *arguments)
{
	int64_t start_us, bytes = 0;
	int fd;

	start_server(serve_file, &fd, 1);
	io_send(fd, buffer, REQUEST_BYTES);
	for (start_us = wire_now_us(); wire_now_us() - start_us < arguments[0] * 1000; bytes += FETCH_BYTES) {
		io_send(fd, buffer, REQUEST_BYTES);
		io_receive(fd, buffer, FETCH_BYTES);
	}
	io_print_rate("log_bytes_per_s", bytes, start_us);
	stop_server(fd);
}

static void
serve_relay(const int *fds)
{
	ssize_t bytes;

	while ((bytes = read(fds[0], buffer, sizeof(buffer))) > 0)
		io_send(fds[1], buffer, (size_t)bytes);
}

/* Sends records to fds[0] on schedule. Stores the time from when each was due to its arrival on fds[1]. */
static void
time_relay(const int *fds, int64_t *latencies_us, int64_t count)
{
	int64_t start_us = wire_now_us(), sent = 0, received = 0;
	struct itimerspec schedule = { { 0, RELAY_INTERVAL_US * 1000 }, { start_us / 1000000, start_us % 1000000 * 1000 } };
	int timer = timerfd_create(CLOCK_MONOTONIC, 0);
	struct pollfd events[] = { { .fd = timer, .events = POLLIN }, { .fd = fds[1], .events = POLLIN } };

	if (timerfd_settime(timer, TFD_TIMER_ABSTIME, &schedule, NULL) != 0)
		err(1, "start the timer");
	while (received < count) {
		uint64_t due = 0;

		if (poll(events, 2, -1) == -1)
			err(1, "poll");
		if (events[1].revents != 0) {
			io_receive(fds[1], buffer, RELAY_BYTES);
			latencies_us[received] = wire_now_us() - start_us - received * RELAY_INTERVAL_US;
			received++;
		}
		if (events[0].revents != 0)
			io_receive(timer, &due, sizeof(due));
		for (; due > 0 && sent < count; due--, sent++)
			io_send(fds[0], buffer, RELAY_BYTES);
	}
	close(timer);
}

static int
compare_times(const void *a, const void *b)
{
	int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;

	return (x > y) - (x < y);
}

/* 10,000 records a second through a process that copies from one socket to another. It stores and acknowledges nothing. */
void
bare_relay(const long *arguments)
{
	int64_t count = arguments[0] * 1000 / RELAY_INTERVAL_US + 1, p50 = count / 2, p99 = count * 99 / 100;
	int64_t *latencies_us = calloc((size_t)count, sizeof(*latencies_us));
	int fds[2];

	if (latencies_us == NULL)
		err(1, "allocate the samples");
	start_server(serve_relay, fds, 2);
	time_relay(fds, latencies_us, count);
	stop_server(fds[0]);
	qsort(latencies_us, (size_t)count, sizeof(*latencies_us), compare_times);
	printf("p50_ms %.3f\np99_ms %.3f\n", (double)latencies_us[p50] / 1e3, (double)latencies_us[p99] / 1e3);
	free(latencies_us);
}
