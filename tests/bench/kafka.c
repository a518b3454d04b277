/*
 * Kafka producers that repeat a prebuilt request. Kafka's own client is asynchronous and needs a thread for each producer,
 * so 64 of them would measure the JVM.
 */
#include "tests/bench/probe.h"

#include <err.h>
#include <time.h>

enum { PRODUCE_API = 0, PRODUCE_VERSION = 3, TIMEOUT_MS = 30000, BATCH_RECORDS = 2000 };
enum { TOPIC_AT = 12 };	/* in an answer, after length, id and topic count */

/* Reserves a length field for wire_end. */
static size_t
begin_length(struct wire_bytes *to)
{
	wire_put_i32(to, 0);
	return to->length - 4;
}

/* The numbers in a record are zigzag varints. */
static void
put_varint(struct wire_bytes *to, int value)
{
	for (value *= 2; value >= 0x80; value >>= 7)
		wire_put_i8(to, value | 0x80);
	wire_put_i8(to, value);
}

static void
put_record(struct wire_bytes *to, int offset_delta, int bytes)
{
	struct wire_bytes record = { 0 };

	wire_put_zeros(&record, 2);	/* attributes, time delta */
	put_varint(&record, offset_delta);
	wire_put_i8(&record, 1);	/* no key */
	put_varint(&record, bytes);
	for (int i = 0; i < bytes; i++)
		wire_put_i8(&record, 'x');
	wire_put_i8(&record, 0);	/* no headers */
	put_varint(to, (int)record.length);
	wire_put(to, record.data, record.length);
	wire_bytes_free(&record);
}

static void
put_batch(struct wire_bytes *to, int records, int bytes)
{
	int64_t now_ms = (int64_t)time(NULL) * 1000;
	size_t length_at, summed_at;

	wire_put_i64(to, 0);		/* base offset */
	length_at = begin_length(to);
	wire_put_i32(to, -1);		/* leader epoch */
	wire_put_i8(to, 2);		/* format */
	wire_put_i32(to, 0);		/* checksum */
	summed_at = to->length;
	wire_put_i16(to, 0);		/* attributes */
	wire_put_i32(to, records - 1);	/* last offset delta */
	wire_put_i64(to, now_ms);	/* first and last time */
	wire_put_i64(to, now_ms);
	wire_put_i64(to, -1);		/* no producer id, epoch or sequence */
	wire_put_i16(to, -1);
	wire_put_i32(to, -1);
	wire_put_i32(to, records);
	for (int i = 0; i < records; i++)
		put_record(to, i, bytes);
	wire_set_i32(to->data + summed_at - 4, wire_crc32c(to->data + summed_at, to->length - summed_at));
	wire_end(to, length_at);
}

static void
put_request(struct wire_bytes *to, const char *topic, long partition, int records, int bytes)
{
	size_t start = wire_begin(to, PRODUCE_API, PRODUCE_VERSION, 1), length_at;

	wire_put_name(to, "probe");	/* client id */
	wire_put_i16(to, -1);		/* no transaction */
	wire_put_i16(to, 1);		/* acks */
	wire_put_i32(to, TIMEOUT_MS);
	wire_put_i32(to, 1);		/* topics */
	wire_put_name(to, topic);
	wire_put_i32(to, 1);		/* partitions */
	wire_put_i32(to, partition);
	length_at = begin_length(to);
	put_batch(to, records, bytes);
	wire_end(to, length_at);
	wire_end(to, start);
}

static void
receive_ack(int fd)
{
	const uint8_t *topic = io_receive_frame(fd, 1) + TOPIC_AT;
	int error = wire_get_i16(topic + 2 + wire_get_i16(topic) + 4 + 4);	/* after the partition count and the partition */

	if (error != 0)
		errx(1, "Kafka answered with error %d", error);
}

static void
put_forced(struct wire_bytes *to, long partition)
{
	put_request(to, "forced", partition, 1, RECORD_BYTES);
}

void
kafka_forced(const long *arguments)
{
	load_run(&(struct load){ 1, put_forced, receive_ack }, arguments);
}

static void
put_unforced(struct wire_bytes *to, long partition)
{
	put_request(to, "unforced", partition, 1, RECORD_BYTES);
}

void
kafka_unforced(const long *arguments)
{
	load_run(&(struct load){ 1, put_unforced, receive_ack }, arguments);
}

static void
put_streamed(struct wire_bytes *to, long partition)
{
	put_request(to, "stream", partition, BATCH_RECORDS, RECORD_BYTES);
}

void
kafka_produce(const long *arguments)
{
	load_run(&(struct load){ BATCH_RECORDS, put_streamed, receive_ack }, arguments);
}
