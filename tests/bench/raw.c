/* Clients that send prebuilt frames on plain sockets. They use the topic "t" unless noted. */
#include "tests/bench/probe.h"

#include <err.h>
#include <fcntl.h>
#include <glob.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum { BATCH_RECORDS = 100, IN_FLIGHT = 64, HOLD_MS = 3600 * 1000, SMALL_FETCH_BYTES = 16 * 1024 };
enum { ERROR_AT = 8, PAYLOAD_LENGTH_AT = 18 };	/* positions in an answer */

const uint8_t *
raw_check_answer(const uint8_t *frame)
{
	if (wire_get_i16(frame + ERROR_AT) != WIRE_OK)
		errx(1, "the broker answered with error %d; see logbroker-protocol(7)", wire_get_i16(frame + ERROR_AT));
	return frame;
}

static const uint8_t *
ask_broker(int fd, const struct wire_bytes *request)
{
	io_send(fd, request->data, request->length);
	return raw_check_answer(io_receive_frame(fd, 2));
}

static struct wire_bytes
build_produce(void)
{
	struct wire_record records[BATCH_RECORDS];
	struct wire_bytes request = { 0 };
	uint8_t payload[RECORD_BYTES];

	memset(payload, 'x', sizeof(payload));
	for (size_t i = 0; i < BATCH_RECORDS; i++)
		records[i] = (struct wire_record){ payload, sizeof(payload) };
	wire_put_produce(&request, 1, "t", 0, WIRE_WRITTEN, records, BATCH_RECORDS);
	return request;
}

/* Reads the acknowledgements that have arrived, at least one, and returns their number. */
static int
receive_acks(int fd)
{
	uint8_t acks[IN_FLIGHT * ACK_BYTES];
	ssize_t bytes = read(fd, acks, sizeof(acks));
	int count = 0;

	if (bytes <= 0)
		errx(1, "the connection was lost");
	for (ssize_t at = 0; at < bytes; at += ACK_BYTES, count++) {
		/* An error is shorter than an acknowledgement, so check it before waiting for the rest. */
		for (; bytes < at + ERROR_AT + 2; bytes++)
			io_receive(fd, acks + bytes, 1);
		raw_check_answer(acks + at);
	}
	io_receive(fd, acks, (size_t)(count * ACK_BYTES - bytes));
	return count;
}

void
raw_produce(const long *arguments)
{
	struct wire_bytes request = build_produce();
	int fd = io_connect(arguments[1]);
	int64_t start_us = wire_now_us(), sent = 0, answered = 0;

	while (wire_now_us() - start_us < arguments[0] * 1000) {
		for (; sent - answered < IN_FLIGHT; sent++)
			io_send(fd, request.data, request.length);
		answered += receive_acks(fd);
	}
	while (answered < sent)
		answered += receive_acks(fd);
	io_print_rate("records_per_s", answered * BATCH_RECORDS, start_us);
	wire_bytes_free(&request);
}

/* Reads the log's first MiB repeatedly, with two requests in flight. */
void
raw_fetch(const long *arguments)
{
	struct wire_bytes request = { 0 };
	int fd = io_connect(arguments[1]);
	int64_t start_us = wire_now_us(), bytes = 0;

	wire_put_fetch(&request, 1, "t", 0, 0, FETCH_BYTES, 0, 0);
	io_send(fd, request.data, request.length);
	while (wire_now_us() - start_us < arguments[0] * 1000)
		bytes += wire_get_i32(ask_broker(fd, &request) + PAYLOAD_LENGTH_AT);
	io_print_rate("log_bytes_per_s", bytes, start_us);
	wire_bytes_free(&request);
}

static void
put_forced(struct wire_bytes *to, long partition)
{
	uint8_t payload[FORCED_RECORD_BYTES];

	memset(payload, 'x', sizeof(payload));
	wire_put_produce_one(to, 1, "t", (int32_t)partition, WIRE_FORCED, payload, sizeof(payload));
}

static void
receive_ack(int fd)
{
	raw_check_answer(io_receive_frame(fd, 1));
}

void
raw_forced(const long *arguments)
{
	load_run(&(struct load){ 1, put_forced, receive_ack }, arguments);
}

void
raw_independent(const long *arguments)
{
	load_run_independently(&(struct load){ 1, put_forced, receive_ack }, arguments);
}

static void
put_single(struct wire_bytes *to, long partition)
{
	uint8_t payload[RECORD_BYTES];

	memset(payload, 'x', sizeof(payload));
	wire_put_produce_one(to, 1, "t", (int32_t)partition, WIRE_WRITTEN, payload, sizeof(payload));
}

void
raw_singles(const long *arguments)
{
	load_run(&(struct load){ 1, put_single, receive_ack }, arguments);
}

void
raw_roaming(const long *arguments)
{
	load_run_at_random(&(struct load){ 1, put_single, receive_ack }, arguments);
}

static void
put_fetch(struct wire_bytes *to, long partition)
{
	wire_put_fetch(to, 1, "t", (int32_t)partition, 0, RECORD_BYTES + RECORD_HEADER_BYTES, 0, 0);
}

void
raw_fetches(const long *arguments)
{
	load_run(&(struct load){ 1, put_fetch, receive_ack }, arguments);
}

/* Fetches 16 KiB at a time from a log of 100-byte records, with one request in flight. */
static void
fetch_small(const long *arguments, bool at_random)
{
	struct wire_bytes request = { 0 };
	int fd = io_connect(arguments[1]);
	int64_t start_us = wire_now_us(), offset = 0, fetches = 0;
	uint64_t seed = 1;

	for (; wire_now_us() - start_us < arguments[0] * 1000; fetches++) {
		const uint8_t *answer;

		request.length = 0;
		wire_put_fetch(&request, 1, "t", 0, offset, SMALL_FETCH_BYTES, 0, 0);
		io_send(fd, request.data, request.length);
		answer = raw_check_answer(io_receive_frame(fd, 1));
		offset += wire_get_i32(answer + PAYLOAD_LENGTH_AT) / (RECORD_BYTES + RECORD_HEADER_BYTES);
		if (at_random)
			offset = (int64_t)(wire_random(&seed) >> 1);
		offset %= MAX(arguments[2], 1);
	}
	io_print_rate("fetches_per_s", fetches, start_us);
	printf("fetch_us %.2f\n", (double)(wire_now_us() - start_us) / (double)fetches);
	wire_bytes_free(&request);
}

void
raw_sequence(const long *arguments)
{
	fetch_small(arguments, false);
}

void
raw_random(const long *arguments)
{
	fetch_small(arguments, true);
}

/* Connects and sends one FETCH, again and again with short pauses. Prints the longest time to the answer. */
void
raw_connect(const long *arguments)
{
	struct wire_bytes request = { 0 };
	int64_t longest_us = 0;

	put_fetch(&request, 0);
	for (int64_t start_us = wire_now_us(), now_us; (now_us = wire_now_us()) - start_us < arguments[0] * 1000; usleep(200)) {
		int fd = io_connect(arguments[1]);

		ask_broker(fd, &request);
		longest_us = MAX(longest_us, wire_now_us() - now_us);
		wire_close_reset(fd);
	}
	printf("max_ms %.3f\n", (double)longest_us / 1000);
	wire_bytes_free(&request);
}

/* Holds a FETCH of the empty topic "near" on each connection. Prints "ready", then waits for a signal. */
void
raw_hold(const long *arguments)
{
	struct wire_bytes requests = { 0 };

	/* The answer to the first FETCH shows that the connection has reached its worker. */
	wire_put_fetch(&requests, 1, "near", 0, 0, FETCH_BYTES, 0, 0);
	wire_put_fetch(&requests, 2, "near", 0, 0, FETCH_BYTES, HOLD_MS, 1);
	for (long i = 0; i < arguments[1]; i++) {
		int fd = io_connect(arguments[0]);
		struct linger reset = { .l_onoff = 1 };	/* leave no ports in TIME_WAIT for the next round */

		setsockopt(fd, SOL_SOCKET, SO_LINGER, &reset, sizeof(reset));
		ask_broker(fd, &requests);
	}
	wire_bytes_free(&requests);
	puts("ready");
	pause();
}

static void
evict_segments(const char *pattern)
{
	glob_t found;

	if (glob(pattern, 0, NULL, &found) != 0)
		errx(1, "no file matches %s", pattern);
	for (char **path = found.gl_pathv; *path != NULL; path++) {
		int fd = open(*path, O_RDONLY);

		if (fd == -1 || fsync(fd) != 0 || posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED) != 0)
			err(1, "evict %s", *path);
		close(fd);
	}
	globfree(&found);
}

/* Reads a log of 100-byte records until a signal arrives. Before each pass it evicts the log and prints "ready". */
void
raw_replay(const long *arguments)
{
	struct wire_bytes request = { 0 };
	int fd = io_connect(arguments[0]);

	for (;;) {
		evict_segments("data/t-0/*.log");
		puts("ready");
		for (int64_t offset = 0, records = 1; records > 0; offset += records) {
			request.length = 0;
			wire_put_fetch(&request, 1, "t", 0, offset, FETCH_BYTES, 0, 0);
			records = wire_get_i32(ask_broker(fd, &request) + PAYLOAD_LENGTH_AT) / (RECORD_BYTES + RECORD_HEADER_BYTES);
		}
	}
}

static int delivery_fd;

static void
open_delivery(long port)
{
	delivery_fd = io_connect(port);
}

static void
append_stamped(const char *record)
{
	static struct wire_bytes request;

	request.length = 0;
	wire_put_produce_one(&request, 1, "t", 0, WIRE_WRITTEN, record, RECORD_BYTES);
	io_send(delivery_fd, request.data, request.length);
	receive_ack(delivery_fd);
}

static void
receive_stamped(void)
{
	static struct wire_bytes request;
	static int64_t offset;
	const uint8_t *frame;
	struct wire_record record;
	size_t position = 0;

	request.length = 0;
	wire_put_fetch(&request, 1, "t", 0, offset, FETCH_BYTES, WIRE_DEADLINE_MS, 1);
	io_send(delivery_fd, request.data, request.length);
	frame = raw_check_answer(io_receive_frame(delivery_fd, 1)) + PAYLOAD_LENGTH_AT;
	if (wire_get_i32(frame) == 0)
		errx(1, "no record within %d ms", WIRE_DEADLINE_MS);
	for (; wire_next_record(frame + 4, (size_t)wire_get_i32(frame), &position, true, &record, NULL); offset++)
		delivery_note_record(record.payload);
}

void
raw_delivery(const long *arguments)
{
	delivery_run(&(struct delivery){ open_delivery, append_stamped, open_delivery, receive_stamped }, arguments);
}
