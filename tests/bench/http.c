/* Clients of the gateway. They have one request in flight on each connection. */
#include "tests/bench/probe.h"

#include <err.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum { BATCH_LINES = 1000, LINE_BYTES = RECORD_BYTES + 1, HEAD_BYTES = 4096, WHOLE_TOPIC = -1 };
enum { KEYED_RECORDS = 500, KEY_BYTES = 8, RANDOM_POST_BYTES = 256 };

static char answer[2 * FETCH_BYTES];
static long topic_count = 1;	/* POSTs deal the partitions out to t, t1, t2 and so on */

/* Reads into `answer` until `mark` has arrived, and returns the number of bytes read. */
static size_t
receive_until(int fd, const char *mark)
{
	size_t received = 0;

	do {
		ssize_t bytes = read(fd, answer + received, HEAD_BYTES - received);

		if (bytes <= 0)
			errx(1, "the server's answer is incomplete: %.*s", (int)received, answer);
		received += (size_t)bytes;
		answer[received] = '\0';
		if (strncmp(answer, "HTTP/1.1 2", MIN(received, strlen("HTTP/1.1 2"))) != 0)
			errx(1, "the server answered %s", answer);
	} while (strstr(answer, mark) == NULL);
	return received;
}

/* `parameters` is empty, or begins with a question mark. */
static void
put_head(struct wire_bytes *to, long partition, const char *parameters, int body_bytes)
{
	char head[HEAD_BYTES], route[48] = "/records";

	/* With a precision of 0, the number 0 has no digits. */
	if (partition != WHOLE_TOPIC)
		snprintf(route, sizeof(route), "%.0ld/%ld", partition % topic_count, partition / topic_count);
	wire_put(to, head, (size_t)snprintf(head, sizeof(head), "POST /topics/t%s%s HTTP/1.1\r\nHost: localhost\r\n"
	    "Content-Type: text/plain\r\nContent-Length: %d\r\n\r\n", route, parameters, body_bytes));
}

static void
put_key(struct wire_bytes *to, int number)
{
	char key[32];

	wire_put(to, key, (size_t)snprintf(key, sizeof(key), "%0*d", KEY_BYTES, number));
}

static void
put_record(struct wire_bytes *to)
{
	char record[RECORD_BYTES];

	wire_put(to, memset(record, 'x', sizeof(record)), sizeof(record));
}

static void
put_lines(struct wire_bytes *to, long partition, int count)
{
	put_head(to, partition, "", count * LINE_BYTES);
	for (int i = 0; i < count; i++) {
		put_record(to);
		wire_put_i8(to, '\n');
	}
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
put_long_line(struct wire_bytes *to, long partition, const char *parameters)
{
	char line[RANDOM_POST_BYTES - 1];

	put_head(to, partition, parameters, RANDOM_POST_BYTES);
	wire_put(to, memset(line, 'x', sizeof(line)), sizeof(line));
	wire_put_i8(to, '\n');
}

static void
put_written_line(struct wire_bytes *to, long partition)
{
	put_long_line(to, partition, "");
}

static void
put_forced_line(struct wire_bytes *to, long partition)
{
	put_long_line(to, partition, "?ack=forced");
}

/* The Durable Streams server takes the same requests, and ignores the parameter. */
void
http_post_random(const long *arguments)
{
	load_run_at_random(&(struct load){ 1, arguments[4] ? put_forced_line : put_written_line, receive_ack }, arguments);
}

static void
put_event(struct wire_bytes *to, long partition)
{
	char event[EVENT_BYTES];

	put_head(to, partition, "", EVENT_BYTES);
	wire_put(to, memset(event, 'x', sizeof(event)), sizeof(event));
}

void
http_post_events(const long *arguments)
{
	load_run_events(&(struct load){ 1, put_event, receive_ack }, arguments);
}

/* PARTITIONS counts those of all topics. */
void
http_post_to_topics(const long *arguments)
{
	topic_count = MAX(arguments[5], 1);
	http_post_events(arguments);
}

static void
put_plain_lines(struct wire_bytes *to, long unused)
{
	(void)unused;
	put_lines(to, WHOLE_TOPIC, BATCH_LINES);
}

static void
put_keyed_lines(struct wire_bytes *to, long unused)
{
	(void)unused;
	put_head(to, WHOLE_TOPIC, "?key_delim=,", BATCH_LINES * (KEY_BYTES + 1 + LINE_BYTES));
	for (int i = 0; i < BATCH_LINES; i++) {
		put_key(to, i);
		wire_put_i8(to, ',');
		put_record(to);
		wire_put_i8(to, '\n');
	}
}

void
http_post_lines(const long *arguments)
{
	load_run(&(struct load){ BATCH_LINES, put_plain_lines, receive_ack },
	    (long[]){ arguments[0], arguments[1], arguments[2], 1 });
}

void
http_post_keyed_lines(const long *arguments)
{
	load_run(&(struct load){ BATCH_LINES, put_keyed_lines, receive_ack },
	    (long[]){ arguments[0], arguments[1], arguments[2], 1 });
}

/* Sends the requests of one batch in turn, repeatedly, and frees them. The first pass opens the gateway's connections. */
static void
repeat_batch(const long *arguments, struct wire_bytes *requests, long count)
{
	int fd = io_connect(arguments[1]);
	int64_t start_us = 0, batches = -1;

	for (; batches <= 0 || wire_now_us() - start_us < arguments[0] * 1000; batches++) {
		if (batches == 0)
			start_us = wire_now_us();
		for (long i = 0; i < count; i++) {
			io_send(fd, requests[i].data, requests[i].length);
			receive_ack(fd);
		}
	}
	io_print_rate("records_per_s", batches * KEYED_RECORDS, start_us);
	for (long i = 0; i < count; i++)
		wire_bytes_free(&requests[i]);
}

/* The client has split the batch evenly, and sends one POST to each partition. */
void
http_post_shares(const long *arguments)
{
	static struct wire_bytes requests[KEYED_RECORDS];
	int count = (int)MIN(arguments[2], KEYED_RECORDS);

	for (int partition = 0; partition < count; partition++) {
		int records = (KEYED_RECORDS + partition) / count;

		put_head(&requests[partition], partition, arguments[3] ? "?framing=len32&ack=forced" : "?framing=len32",
		    records * (4 + RECORD_BYTES));
		for (int i = 0; i < records; i++) {
			wire_put_i32(&requests[partition], RECORD_BYTES);
			put_record(&requests[partition]);
		}
	}
	repeat_batch(arguments, requests, count);
}

void
http_post_pairs(const long *arguments)
{
	struct wire_bytes request = { 0 };

	put_head(&request, WHOLE_TOPIC, arguments[2] ? "?framing=pairs&ack=forced" : "?framing=pairs",
	    KEYED_RECORDS * (4 + KEY_BYTES + 4 + RECORD_BYTES));
	for (int i = 0; i < KEYED_RECORDS; i++) {
		wire_put_i32(&request, KEY_BYTES);
		put_key(&request, i);
		wire_put_i32(&request, RECORD_BYTES);
		put_record(&request);
	}
	repeat_batch(arguments, &request, 1);
}

/* `offset` ends at a CR, so that it can point into an answer. It may include further parameters. */
static void
send_get(int fd, long partition, const char *offset)
{
	char head[2 * HEAD_BYTES], route[24] = "records";

	if (partition != WHOLE_TOPIC)
		snprintf(route, sizeof(route), "%ld", partition);
	io_send(fd, head, (size_t)snprintf(head, sizeof(head), "GET /topics/t/%s?offset=%.*s HTTP/1.1\r\nHost: localhost\r\n\r\n",
	    route, (int)strcspn(offset, "\r"), offset));
}

static const char *
find_value(const char *header)
{
	const char *found = strstr(answer, header);

	if (found == NULL)
		errx(1, "the gateway's answer lacks %s", header);
	return found + strlen(header);
}

/* Returns the size of the head and the body. `received` bytes of them have arrived. */
static size_t
find_answer_end(size_t received)
{
	size_t end = (size_t)(find_value("\r\n\r\n") - answer) + strtoul(find_value("Content-Length: "), NULL, 10);

	if (end > sizeof(answer) || end < received)
		errx(1, "an answer of %zu bytes does not match its request", end);
	return end;
}

/* Like a subscription, this asks for the next records before it visits those that it has. Returns the number of records. */
static long
read_backlog(int fd, long partition)
{
	long lines = 0;

	send_get(fd, partition, "-1");
	for (bool more = true; more;) {
		size_t received = receive_until(fd, "\r\n\r\n");
		size_t first = (size_t)(find_value("\r\n\r\n") - answer), end = find_answer_end(received);

		more = strstr(answer, "Stream-Up-To-Date:") == NULL;
		io_receive(fd, answer + received, end - received);
		if (more)
			send_get(fd, partition, find_value("Stream-Next-Offset: "));
		for (const char *at = answer + first; (at = memchr(at, '\n', (size_t)(answer + end - at))) != NULL; at++)
			lines++;
	}
	return lines;
}

/* Reads the partitions from `first` to `last` in turn, repeatedly. */
static void
read_backlogs(const long *arguments, long first, long last)
{
	int fd = io_connect(arguments[1]);
	int64_t start_us = wire_now_us(), records = 0;

	while (wire_now_us() - start_us < arguments[0] * 1000)
		for (long partition = first; partition <= last; partition++)
			records += read_backlog(fd, partition);
	printf("record_ns %.2f\n", (double)(wire_now_us() - start_us) * 1000 / (double)records);
	io_print_rate("records_per_s", records, start_us);
}

void
http_read(const long *arguments)
{
	read_backlogs(arguments, 0, arguments[2] - 1);
}

void
http_read_topic(const long *arguments)
{
	read_backlogs(arguments, WHOLE_TOPIC, WHOLE_TOPIC);
}

/* Receives an answer, and asks for the next. After the last, it clears reader->events. Returns the number of records. */
static long
continue_reader(struct pollfd *reader, long partition)
{
	size_t received = receive_until(reader->fd, "\r\n\r\n"), end = find_answer_end(received);
	bool more = strstr(answer, "Stream-Up-To-Date:") == NULL;

	io_receive(reader->fd, answer + received, end - received);
	if (more)
		send_get(reader->fd, partition, find_value("Stream-Next-Offset: "));
	else
		reader->events = 0;
	return strtol(find_value("Content-Length: "), NULL, 10) / LINE_BYTES;
}

/* Returns the number of records after the last reader has reached the end of its partition. */
static long
read_at_once(struct pollfd *readers, long count)
{
	long records = 0, behind = count;

	for (long i = 0; i < count; i++) {
		readers[i].events = POLLIN;
		send_get(readers[i].fd, i, "-1");
	}
	while (behind > 0) {
		if (poll(readers, (nfds_t)count, -1) < 0)
			err(1, "poll");
		for (long i = 0; i < count; i++) {
			if (readers[i].revents == 0)
				continue;
			records += continue_reader(&readers[i], i);
			if (readers[i].events == 0)
				behind--;
		}
	}
	return records;
}

/* Each reader has its own connection and partition. */
void
http_catch_up(const long *arguments)
{
	long count = arguments[2];
	struct pollfd *readers = calloc((size_t)count, sizeof(*readers));
	int64_t start_us, records = 0;

	if (readers == NULL)
		err(1, "calloc");
	for (long i = 0; i < count; i++)
		readers[i].fd = io_connect(arguments[1]);
	start_us = wire_now_us();
	while (wire_now_us() - start_us < arguments[0] * 1000)
		records += read_at_once(readers, count);
	io_print_rate("records_per_s", records, start_us);
	printf("answers %lld\n", (long long)records);	/* count_cpu divides by this */
	free(readers);
}

/* Reads the topic with limit=1, each time from the last position. */
void
http_read_singles(const long *arguments)
{
	char offset[HEAD_BYTES] = "-1&limit=1";
	int fd = io_connect(arguments[1]);
	int64_t start_us = wire_now_us(), records = 0;

	for (; wire_now_us() - start_us < arguments[0] * 1000; records++) {
		const char *next;
		size_t received;

		send_get(fd, WHOLE_TOPIC, offset);
		received = receive_until(fd, "\r\n\r\n");
		if (strtol(find_value("Content-Length: "), NULL, 10) != LINE_BYTES)
			errx(1, "the answer does not have one record: %s", answer);
		io_receive(fd, answer + received, (size_t)(find_value("\r\n\r\n") - answer) + LINE_BYTES - received);
		next = find_value("Stream-Next-Offset: ");
		snprintf(offset, sizeof(offset), "%.*s&limit=1", (int)strcspn(next, "\r"), next);
	}
	io_print_rate("records_per_s", records, start_us);
}

static char poll_position[HEAD_BYTES];

static void
append_record(int fd, long partition)
{
	struct wire_bytes request = { 0 };

	put_single(&request, partition);
	io_send(fd, request.data, request.length);
	receive_ack(fd);
	wire_bytes_free(&request);
}

static void
keep_position(void)
{
	const char *next = find_value("Stream-Next-Offset: ");

	snprintf(poll_position, sizeof(poll_position), "%.*s", (int)strcspn(next, "\r"), next);
}

static void
find_end(int fd)
{
	send_get(fd, WHOLE_TOPIC, "now");
	receive_ack(fd);
	keep_position();
}

/* The libraries' poll, with a framing that every release has. */
static void
put_poll(struct wire_bytes *to, long unused)
{
	char head[2 * HEAD_BYTES];

	(void)unused;
	wire_put(to, head, (size_t)snprintf(head, sizeof(head), "GET /topics/t/records?offset=%s&framing=jsonl&limit=500&"
	    "live=long-poll&timeout=10&on_gap=earliest HTTP/1.1\r\nHost: localhost\r\n\r\n", poll_position));
}

static void
receive_record(int fd)
{
	receive_until(fd, "}\n");
	keep_position();
}

void
http_poll(const long *arguments)
{
	polls_run(&(struct polls){ append_record, find_end, put_poll, receive_record }, arguments);
}

/* Follows the end with SSE on each connection. Prints "ready", then waits for a signal. */
static void
hold_streams(const long *arguments, long partition)
{
	for (long i = 0; i < arguments[1]; i++) {
		int fd = io_connect(arguments[0]);
		struct linger reset = { .l_onoff = 1 };	/* leave no ports in TIME_WAIT for the next round */

		setsockopt(fd, SOL_SOCKET, SO_LINGER, &reset, sizeof(reset));
		send_get(fd, partition, "now&live=sse");
		receive_until(fd, "\"upToDate\":true");
	}
	puts("ready");
	pause();
}

void
http_hold(const long *arguments)
{
	hold_streams(arguments, 0);
}

void
http_hold_topic(const long *arguments)
{
	hold_streams(arguments, WHOLE_TOPIC);
}
