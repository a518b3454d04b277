/* Clients of the gateway. They use partition 0, and have one request in flight on each connection. */
#include "tests/bench/probe.h"

#include <err.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum { BATCH_LINES = 1000, LINE_BYTES = RECORD_BYTES + 1, HEAD_BYTES = 1024 };

static char answer[2 * FETCH_BYTES];

/* Reads into `answer` until `mark` has arrived, and returns the number of bytes read. */
static size_t
receive_until(int fd, const char *mark)
{
	size_t received = 0;

	do {
		ssize_t bytes = read(fd, answer + received, HEAD_BYTES - received);

		if (bytes <= 0)
			errx(1, "the gateway's answer is incomplete: %.*s", (int)received, answer);
		received += (size_t)bytes;
		answer[received] = '\0';
		if (strncmp(answer, "HTTP/1.1 2", MIN(received, strlen("HTTP/1.1 2"))) != 0)
			errx(1, "the gateway answered %s", answer);
	} while (strstr(answer, mark) == NULL);
	return received;
}

static void
put_lines(struct wire_bytes *to, long partition, int count)
{
	char head[HEAD_BYTES], line[LINE_BYTES];

	wire_put(to, head, (size_t)snprintf(head, sizeof(head), "POST /topics/t/%ld HTTP/1.1\r\nHost: localhost\r\n"
	    "Content-Type: text/plain\r\nContent-Length: %d\r\n\r\n", partition, count * LINE_BYTES));
	memset(line, 'x', RECORD_BYTES);
	line[RECORD_BYTES] = '\n';
	for (int i = 0; i < count; i++)
		wire_put(to, line, sizeof(line));
}

static void
put_batch(struct wire_bytes *to, long partition)
{
	put_lines(to, partition, BATCH_LINES);
}

static void
put_single(struct wire_bytes *to, long partition)
{
	put_lines(to, partition, 1);
}

static void
receive_ack(int fd)
{
	receive_until(fd, "\r\n\r\n");
}

void
http_post_batches(const long *arguments)
{
	load_run(&(struct load){ BATCH_LINES, put_batch, receive_ack }, arguments);
}

void
http_post_singles(const long *arguments)
{
	load_run(&(struct load){ 1, put_single, receive_ack }, arguments);
}

static void
send_get(int fd, const char *topic, long offset, const char *more_query)
{
	char head[HEAD_BYTES];

	io_send(fd, head, (size_t)snprintf(head, sizeof(head), "GET /topics/%s/0?offset=%ld%s HTTP/1.1\r\nHost: localhost\r\n\r\n",
	    topic, offset, more_query));
}

static long
find_number(const char *header)
{
	const char *found = strstr(answer, header);

	if (found == NULL)
		errx(1, "the gateway's answer lacks %s", header);
	return strtol(found + strlen(header), NULL, 10);
}

/* Like a subscription, this asks for the next records before it visits those that it has. Returns their number. */
static long
read_lines(int fd)
{
	size_t received = receive_until(fd, "\r\n\r\n");
	size_t first = (size_t)(strstr(answer, "\r\n\r\n") - answer) + 4, end = first + (size_t)find_number("Content-Length:");
	long next_offset = strstr(answer, "Stream-Up-To-Date:") != NULL ? 0 : find_number("Stream-Next-Offset:"), lines = 0;

	if (end > sizeof(answer) || end < received)
		errx(1, "an answer of %zu bytes does not match its request", end);
	io_receive(fd, answer + received, end - received);
	send_get(fd, "t", next_offset, "");
	for (const char *at = answer + first; (at = memchr(at, '\n', (size_t)(answer + end - at))) != NULL; at++)
		lines++;
	return lines;
}

/* Reads the whole log repeatedly. */
void
http_read(const long *arguments)
{
	int fd = io_connect(arguments[1]);
	int64_t start_us = wire_now_us(), records = 0;

	send_get(fd, "t", 0, "");
	while (wire_now_us() - start_us < arguments[0] * 1000)
		records += read_lines(fd);
	io_print_rate("records_per_s", records, start_us);
}

/* Follows the empty topic "near" with SSE on each connection. Prints "ready", then waits for a signal. */
void
http_hold(const long *arguments)
{
	for (long i = 0; i < arguments[1]; i++) {
		int fd = io_connect(arguments[0]);
		struct linger reset = { .l_onoff = 1 };	/* leave no ports in TIME_WAIT for the next round */

		setsockopt(fd, SOL_SOCKET, SO_LINGER, &reset, sizeof(reset));
		send_get(fd, "near", 0, "&live=sse");
		receive_until(fd, "\"upToDate\":true");
	}
	puts("ready");
	pause();
}
