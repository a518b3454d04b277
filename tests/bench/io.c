/* Input and output that ends the probe on an error. */
#include "tests/bench/probe.h"

#include <err.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sysexits.h>
#include <time.h>
#include <unistd.h>

long
io_parse_number(const char *text)
{
	char *end;
	long number = strtol(text, &end, 10);

	if (end == text || *end != '\0' || number < 0 || number > INT32_MAX)
		errx(EX_USAGE, "'%s' is not a number from 0 to %d", text, INT32_MAX);
	return number;
}

int
io_listen(int *port)
{
	struct sockaddr_in address = { .sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
	socklen_t size = sizeof(address);
	int fd = socket(AF_INET, SOCK_STREAM, 0), on = 1;

	if (setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on)) != 0 || bind(fd, (struct sockaddr *)&address, size) != 0 ||
	    listen(fd, SOMAXCONN) != 0 || getsockname(fd, (struct sockaddr *)&address, &size) != 0)
		err(1, "listen on 127.0.0.1");
	*port = ntohs(address.sin_port);
	return fd;
}

int
io_accept(int listener)
{
	int fd = accept(listener, NULL, NULL);

	if (fd == -1)
		err(1, "accept a connection");
	return fd;
}

pid_t
io_fork(void)
{
	pid_t child = fork();

	if (child == -1)
		err(1, "start the bare server");
	return child;
}

int
io_connect(long port)
{
	int fd = wire_connect_tcp((int)port);

	if (fd == -1)
		err(1, "connect to 127.0.0.1:%ld", port);
	return fd;
}

void
io_send(int fd, const void *data, size_t bytes)
{
	if (send(fd, data, bytes, MSG_NOSIGNAL) != (ssize_t)bytes)
		err(1, "send");
}

void
io_receive(int fd, void *to, size_t bytes)
{
	for (size_t done = 0; done < bytes;) {
		ssize_t got = read(fd, (char *)to + done, bytes - done);

		if (got <= 0)
			errx(1, "the connection was lost");
		done += (size_t)got;
	}
}

const uint8_t *
io_receive_frame(int fd, int in_flight)
{
	static uint8_t frame[FETCH_BYTES + 64];
	ssize_t got = read(fd, frame, in_flight == 1 ? sizeof(frame) : 4);
	size_t received = got > 0 ? (size_t)got : 0, bytes;

	for (; received < 4; received++)
		io_receive(fd, frame + received, 1);
	bytes = 4 + (size_t)(uint32_t)wire_get_i32(frame);
	if (bytes > sizeof(frame) || bytes < received)
		errx(1, "an answer of %zu bytes does not match its request", bytes);
	io_receive(fd, frame + received, bytes - received);
	return frame;
}

void
io_watch(int epoll_fd, int fd, int tag)
{
	if (epoll_ctl(epoll_fd, EPOLL_CTL_ADD, fd, &(struct epoll_event){ EPOLLIN, { .fd = tag } }) != 0)
		err(1, "watch a descriptor");
}

int
io_wait(int epoll_fd, struct epoll_event *events, int capacity)
{
	int ready = epoll_wait(epoll_fd, events, capacity, WIRE_DEADLINE_MS);

	if (ready <= 0)
		errx(1, "no answer within %d ms", WIRE_DEADLINE_MS);
	return ready;
}

int
io_open_scratch(int flags)
{
	char name[] = "bare-XXXXXX";
	int fd = mkostemp(name, flags);

	if (fd == -1 || unlink(name) != 0)
		err(1, "create %s", name);
	return fd;
}

void
io_flush(int fd)
{
	if (fdatasync(fd) != 0)
		err(1, "flush the scratch file");
}

void
io_sleep_until(int64_t due_us)
{
	clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &(struct timespec){ due_us / 1000000, due_us % 1000000 * 1000 }, NULL);
}

void
io_print_rate(const char *name, int64_t count, int64_t start_us)
{
	printf("%s %.1f\n", name, (double)count * 1e6 / (double)(wire_now_us() - start_us));
}

void
io_print_tally(const struct tally *tally, int64_t start_us)
{
	io_print_rate("records_per_s", tally->records, start_us);
	if (tally->whole_seconds > 0)
		printf("worst_second_records %ld\n", (long)tally->worst_second_records);
	printf("p50_ms %.4f\n", (double)tally_percentile_ns(tally, 500) / 1e6);
	printf("p99_ms %.4f\n", (double)tally_percentile_ns(tally, 990) / 1e6);
	printf("max_ms %.4f\n", (double)tally->max_ns / 1e6);
}
