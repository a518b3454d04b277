/*
 * Kafka producers that each wait for the acknowledgement of one record before they send the next. Kafka's own tool is one
 * asynchronous producer per JVM, so 64 of them would measure the JVMs.
 */
#include "tests/bench/probe.h"

#include <err.h>
#include <time.h>

#define TOPIC "forced"

enum { PRODUCE_API = 0, PRODUCE_VERSION = 3, TIMEOUT_MS = 30000 };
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
	wire_put_hex(to, "8002");	/* FORCED_RECORD_BYTES */
	for (int i = 0; i < FORCED_RECORD_BYTES; i++)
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
	int error = wire_get_i16(io_receive_frame(fd, 1) + ERROR_AT);

	if (error != 0)
		errx(1, "Kafka answered with error %d", error);
}

void
kafka_forced(const long *arguments)
{
	load_run(&(struct load){ 1, put_request, receive_ack }, arguments);
}
