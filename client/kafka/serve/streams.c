#include "client/kafka/serve/streams.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "client/kafka/serve/cache.h"
#include "client/kafka/serve/renewal.h"

enum { TAIL, HISTORY, CONSUMERS };
enum {
	UNUSED_MS = 10000,
	/* Stopping a stream discards the fetch in flight, so a smaller credit would waste most of the fetched bytes. */
	MIN_CREDIT = 2 * MIB,
};

#define QUEUE_RECORDS 50000
#define QUEUE_KBYTES 26000	/* three of the largest records do not fill it */
#define QUOTE(number) #number
#define TEXT(number) QUOTE(number)

struct stream {
	struct served_partition *partition;
	struct cache_chunk *filling;
	int64_t first, next;		/* the offsets that this run has loaded */
	int64_t credit, max_credit;	/* bytes; the stream stops when it has none left */
	int64_t failed_offset, failed_ns;
	bool running, used;
	bool contended;			/* another reader waits for its turn, so the credit is not renewed */
	LIST_ENTRY(stream) entry;
};

static struct consumer {
	struct renewal renewal;	/* first, so that its callbacks find the consumer */
	struct uplink uplink;
	struct stream *streams;
	LIST_HEAD(, stream) running;
	struct stream *last;	/* the stream of the previous message */
	size_t taken_bytes;
	int wake_fd;
} consumers[CONSUMERS];

static void
fail_stream(struct stream *stream, rd_kafka_resp_err_t error)
{
	stream->failed_offset = stream->next;
	stream->failed_ns = clock_now_ns();
	stream->credit = 0;
	if (error == RD_KAFKA_RESP_ERR__AUTO_OFFSET_RESET)
		stream->partition->out_of_range = stream->next;
	else
		LOG_LIMITED(LOG_ERROR, "cannot read %s/%d at offset %" PRId64 " from Kafka: %s", stream->partition->topic->name,
		    stream->partition->number, stream->next, rd_kafka_err2str(error));
}

static void
start_stream(struct consumer *consumer, struct stream *stream, int64_t offset)
{
	stream->first = stream->next = offset;
	stream->running = true;
	stream->contended = false;
	consumer->uplink.cycles++;
	LIST_INSERT_HEAD(&consumer->running, stream, entry);
	rd_kafka_consume_start_queue(uplink_topic(&consumer->uplink, stream->partition), stream->partition->number, offset,
	    consumer->uplink.queue);
}

/* rd_kafka_consume_stop waits for a thread of librdkafka, but not for the network. */
static void
stop_spent_streams(struct consumer *consumer)
{
	for (struct stream *stream = LIST_FIRST(&consumer->running), *next; stream != NULL; stream = next) {
		next = LIST_NEXT(stream, entry);
		if (stream->credit > 0)
			continue;
		rd_kafka_consume_stop(uplink_topic(&consumer->uplink, stream->partition), stream->partition->number);
		stream->running = false;
		LIST_REMOVE(stream, entry);
		loop_wake_all(&stream->partition->readers);
	}
}

/* Marks the offsets up to `end` as unreadable. `message` is the last unreadable one, or follows the gap. */
static void
skip_unreadable(struct stream *stream, int64_t end, const rd_kafka_message_t *message, const char *reason)
{
	int64_t time_ms;

	if (end <= stream->next)
		return;
	time_ms = rd_kafka_message_timestamp(message, NULL);
	cache_add_unreadable(stream->partition, stream->next, end, reason, time_ms > 0 ? time_ms : clock_wall_ms());
	stream->credit -= 64 * KIB;	/* readers stop here, so do not read far ahead */
	stream->next = end;
}

static void
take_record(struct stream *stream, const rd_kafka_message_t *message)
{
	enum record_format format = (enum record_format)stream->partition->topic->log.record_format;

	/* A Kafka node that is killed soon after the mirror's fill forgets that the fillers were deleted. */
	if (kafka_message_is_filler(message)) {
		stream->next++;
		stream->partition->start = MAX(stream->partition->start, stream->next);
		return;
	}
	if (message->len == 0 || message->len > (size_t)record_max_payload(format)) {
		skip_unreadable(stream, stream->next + 1, message,
		    message->len == 0 ? "the value is empty" : "the value exceeds 8 MiB");
		return;
	}
	cache_add(&stream->filling, stream->partition, stream->next++, message->payload, message->len,
	    rd_kafka_message_timestamp(message, NULL));
	stream->credit -= (int64_t)(record_header_bytes(format) + message->len);
}

static struct stream *
find_stream(struct consumer *consumer, const rd_kafka_message_t *message)
{
	struct served_partition *partition = consumer->last->partition;

	if (message->rkt != uplink_topic(&consumer->uplink, partition) || message->partition != partition->number) {
		const char *name = message->rkt != NULL ? rd_kafka_topic_name(message->rkt) : "";

		partition = served_find(topics_find(&served.topics, (struct codec_name){ name, strlen(name) }), message->partition);
		if (partition == NULL)
			return NULL;
		consumer->last = &consumer->streams[partition->index];
	}
	return consumer->last;
}

/*
 * librdkafka can repeat a refusal after the stream has started again at another offset. It then stops fetching, so the readers
 * must start the stream once more. Newer versions report a truncated log without an offset, which fails the stream.
 */
static bool
refuses_other_offset(const struct stream *stream, const rd_kafka_message_t *message)
{
	return message->err == RD_KAFKA_RESP_ERR__AUTO_OFFSET_RESET && message->offset >= 0 && message->offset != stream->next;
}

static void
take_message(rd_kafka_message_t *message, void *argument)
{
	struct consumer *consumer = argument;
	struct stream *stream = find_stream(consumer, message);

	consumer->taken_bytes += message->len + message->key_len;
	/* "Too large" only means that other partitions have filled the fetch. */
	if (stream == NULL || stream->credit <= 0 || message->err == RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE)
		return;
	if (refuses_other_offset(stream, message)) {
		stream->credit = 0;
		return;
	}
	if (message->err != 0 && message->err != RD_KAFKA_RESP_ERR__PARTITION_EOF) {
		fail_stream(stream, message->err);
		return;
	}
	skip_unreadable(stream, message->offset, message, "a transaction or compaction has left a gap");
	if (message->err == 0 && message->offset == stream->next)
		take_record(stream, message);
	if (consumer == &consumers[HISTORY] && (message->err != 0 || (stream->contended && stream->next >= stream->partition->end)))
		stream->credit = 0;
	served_raise_end(stream->partition, stream->next);
}

static void
take_messages(void *argument)
{
	struct consumer *consumer = argument;
	struct stream *stream;
	int count;

	consumer->taken_bytes = 0;
	count = rd_kafka_consume_callback_queue(consumer->uplink.queue, 0, take_message, consumer);
	stop_spent_streams(consumer);
	/* librdkafka sleeps for up to a second after it has found its queue full. A seek wakes it. */
	if (count >= QUEUE_RECORDS || consumer->taken_bytes >= QUEUE_KBYTES * 1000) {
		consumer->uplink.cycles++;
		LIST_FOREACH(stream, &consumer->running, entry)
			rd_kafka_seek(uplink_topic(&consumer->uplink, stream->partition), stream->partition->number,
			    stream->next, 0);
	}
}

void
streams_load(struct served_partition *partition, int64_t offset, size_t bytes)
{
	const struct stream *tail = &consumers[TAIL].streams[partition->index];
	struct consumer *consumer = &consumers[offset >= partition->end || (tail->running && tail->next == offset) ?
	    TAIL : HISTORY];
	struct stream *stream = &consumer->streams[partition->index];

	if (!stream->running)
		start_stream(consumer, stream, offset);
	stream->used = true;
	stream->contended |= stream != tail && stream->next != offset;
	if (!stream->contended && bytes > 0)
		stream->credit = stream->max_credit = (int64_t)MAX(bytes, MIN_CREDIT);
	else if (!stream->contended)
		stream->credit = MAX(stream->credit, 1);
}

void
streams_extend(const struct served_partition *partition, int64_t offset, size_t bytes)
{
	for (int i = 0; i < CONSUMERS; i++) {
		struct stream *stream = &consumers[i].streams[partition->index];

		if (stream->running && !stream->contended && offset >= stream->first && offset < stream->next) {
			stream->credit = MIN(stream->credit + (int64_t)bytes, stream->max_credit);
			stream->used = true;
		}
	}
}

bool
streams_is_following(const struct served_partition *partition)
{
	return consumers[TAIL].streams[partition->index].running;
}

int64_t
streams_failed_ns(const struct served_partition *partition, int64_t offset)
{
	int64_t failed_ns = 0;

	for (int i = 0; i < CONSUMERS; i++)
		if (consumers[i].streams[partition->index].failed_offset == offset)
			failed_ns = MAX(failed_ns, consumers[i].streams[partition->index].failed_ns);
	return failed_ns;
}

static void
stop_unused_streams(void)
{
	struct stream *stream;

	for (int i = 0; i < CONSUMERS; i++) {
		LIST_FOREACH(stream, &consumers[i].running, entry) {
			if (!stream->used && TAILQ_EMPTY(&stream->partition->readers))
				stream->credit = 0;
			stream->used = false;
		}
		stop_spent_streams(&consumers[i]);
		rd_kafka_poll(consumers[i].uplink.handle, 0);	/* Discard the handle's error events. */
		renewal_poll(&consumers[i].renewal);
		renewal_advance(&consumers[i].renewal);
	}
}

/* The woken readers start their streams again, on the next handle. */
static void
retire_handle(struct renewal *renewal)
{
	struct consumer *consumer = (struct consumer *)renewal;
	struct stream *stream;

	LIST_FOREACH(stream, &consumer->running, entry)
		stream->credit = 0;
	stop_spent_streams(consumer);
}

/*
 * Fetches are small, because librdkafka unpacks each whole and needs about 300 bytes a record. Kafka still sends a larger batch.
 * They grow with the partition count, as does their cost in Kafka.
 */
static void
open_handle(struct renewal *renewal, struct uplink *uplink)
{
	const struct consumer *consumer = (struct consumer *)renewal;
	char size[16];
	const struct kafka_setting defaults[] = {
		{ "fetch.max.bytes", size }, { "fetch.wait.max.ms", "100" }, { "fetch.error.backoff.ms", "20" }, { NULL, NULL },
	};
	const struct kafka_setting fixed[] = {
		{ "enable.partition.eof", "true" }, { "enable.auto.offset.store", "false" },
		{ "queued.min.messages", TEXT(QUEUE_RECORDS) }, { "queued.max.messages.kbytes", TEXT(QUEUE_KBYTES) },
		{ consumer == &consumers[HISTORY] ? "fetch.wait.max.ms" : NULL, "1" }, { NULL, NULL },
	};

	snprintf(size, sizeof(size), "%d", MIN(served.partition_count + 3, 32) * 32 * KIB);
	uplink_open(uplink, RD_KAFKA_CONSUMER, setup_build_consumer(defaults), fixed, consumer->wake_fd);
}

static void
open_consumer(struct consumer *consumer)
{
	consumer->renewal = (struct renewal){ "consumer", &consumer->uplink, open_handle, .retire = retire_handle };
	consumer->last = consumer->streams = loop_check(calloc((size_t)served.partition_count, sizeof(*consumer->streams)));
	for (int32_t i = 0; i < served.partition_count; i++)
		consumer->streams[i].partition = &served.partitions[i];
	consumer->wake_fd = loop_add_wakeup(take_messages, consumer);
	open_handle(&consumer->renewal, &consumer->uplink);
}

void
streams_open(void)
{
	cache_open();
	for (int i = 0; i < CONSUMERS; i++)
		open_consumer(&consumers[i]);
	loop_repeat(stop_unused_streams, UNUSED_MS);
}
