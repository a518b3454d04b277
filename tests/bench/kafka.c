/*
 * Kafka producers that each wait for the acknowledgement of one record before they send the next. Kafka's own tool is one
 * asynchronous producer per JVM, so 64 of them would measure the JVMs.
 */
#include "tests/bench/probe.h"

#include <err.h>
#include <poll.h>
#include <time.h>

#define TOPIC "forced"

enum { CONNECTIONS_MAX = 64, VALUE_BYTES = 128, PRODUCE_API = 0, PRODUCE_VERSION = 3, TIMEOUT_MS = 30000 };
/* In an answer, the error follows length, id, topic count, topic, partition count and partition. */
enum { ERROR_AT = 4 + 4 + 4 + 2 + sizeof(TOPIC) - 1 + 4 + 4 };

/* Reserves a length field for wire_end. */
static size_t
begin_length(struct wire_bytes *to)
{
	wire_put_i32(to, 0);
	return to->length - 4;
}

/* The numbers in a record are zigzag varints. */
static void
put_record(struct wire_bytes *to)
{
	wire_put_hex(to, "8e02");	/* 135 bytes follow */
	wire_put_hex(to, "00000001");	/* attributes, time delta, offset delta, no key */
	wire_put_hex(to, "8002");	/* VALUE_BYTES */
	for (int i = 0; i < VALUE_BYTES; i++)
		wire_put_i8(to, 'x');
	wire_put_i8(to, 0);		/* no headers */
}

static void
put_batch(struct wire_bytes *to)
{
	int64_t now_ms = (int64_t)time(NULL) * 1000;
	size_t length_at, summed_at;

	wire_put_i64(to, 0);		/* base offset */
	length_at = begin_length(to);
	wire_put_i32(to, -1);		/* leader epoch */
	wire_put_i8(to, 2);		/* format */
	wire_put_i32(to, 0);		/* checksum */
	summed_at = to->length;
	wire_put_zeros(to, 2 + 4);	/* attributes, last offset delta */
	wire_put_i64(to, now_ms);	/* first and last time */
	wire_put_i64(to, now_ms);
	wire_put_i64(to, -1);		/* no producer id, epoch or sequence */
	wire_put_i16(to, -1);
	wire_put_i32(to, -1);
	wire_put_i32(to, 1);		/* records */
	put_record(to);
	wire_set_i32(to->data + summed_at - 4, wire_crc32c(to->data + summed_at, to->length - summed_at));
	wire_end(to, length_at);
}

static void
put_request(struct wire_bytes *to, long partition)
{
	size_t start = wire_begin(to, PRODUCE_API, PRODUCE_VERSION, 1), length_at;

	wire_put_name(to, "probe");	/* client id */
	wire_put_i16(to, -1);		/* no transaction */
	wire_put_i16(to, 1);		/* acks */
	wire_put_i32(to, TIMEOUT_MS);
	wire_put_i32(to, 1);		/* topics */
	wire_put_name(to, TOPIC);
	wire_put_i32(to, 1);		/* partitions */
	wire_put_i32(to, partition);
	length_at = begin_length(to);
	put_batch(to);
	wire_end(to, length_at);
	wire_end(to, start);
}

static void
receive_ack(int fd)
{
	int error = wire_get_i16(io_receive_frame(fd) + ERROR_AT);

	if (error != 0)
		errx(1, "Kafka answered with error %d", error);
}

void
kafka_produce(const long *arguments)
{
	static struct wire_bytes requests[CONNECTIONS_MAX];
	struct pollfd events[CONNECTIONS_MAX];
	long count = arguments[2], partitions = arguments[3], busy = count;
	int64_t start_us, records = 0;

	if (count > CONNECTIONS_MAX || partitions == 0)
		errx(1, "use at most %d connections and at least one partition", CONNECTIONS_MAX);
	for (long i = 0; i < count; i++) {
		put_request(&requests[i], i % partitions);
		events[i] = (struct pollfd){ .fd = io_connect(arguments[1]), .events = POLLIN };
	}
	start_us = wire_now_us();
	for (long i = 0; i < count; i++)
		io_send(events[i].fd, requests[i].data, requests[i].length);
	while (busy > 0) {
		if (poll(events, (nfds_t)count, TIMEOUT_MS) <= 0)
			errx(1, "Kafka did not answer within %d ms", TIMEOUT_MS);
		for (long i = 0; i < count; i++) {
			if (events[i].revents == 0)
				continue;
			receive_ack(events[i].fd);
			records++;
			if (wire_now_us() - start_us < arguments[0] * 1000)
				io_send(events[i].fd, requests[i].data, requests[i].length);
			else
				busy--;
		}
	}
	io_print_rate("records_per_s", records, start_us);
}
