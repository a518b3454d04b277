#include "worker/requests/metadata.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/board.h"
#include "common/record.h"
#include "common/topics.h"

/* Producers need METADATA too, so either right is enough. */
static bool
may_see(const struct client *client, const struct topic *topic)
{
	return access_allows(&topic->log.allow_read, &client->peer) || access_allows(&topic->log.allow_write, &client->peer);
}

/* Marks the topics that are asked for, so that they come sorted and once. */
static enum codec_error
mark(const struct topics *topics, const struct client *client, struct codec_request *request, bool *asked)
{
	if (request->topic_count == 0)
		for (int32_t i = 0; i < topics->count; i++)
			asked[i] = may_see(client, &topics->list[i]);
	for (int32_t i = 0; i < request->topic_count; i++) {
		const struct topic *topic = topics_find(topics, codec_next_name(request));

		if (topic == NULL)
			return CODEC_UNKNOWN_TOPIC_OR_PARTITION;
		if (!may_see(client, topic))
			return client_deny(client, topic, "allow_read or allow_write");
		asked[topic - topics->list] = true;
	}
	return CODEC_NONE;
}

/* Returns the first marked topic at or after `from`, or -1. */
static int32_t
find_asked(const struct worker *worker, const bool *asked, int32_t from)
{
	const bool *found = memchr(asked + from, true, (size_t)(worker->topics.count - from));

	return found == NULL ? -1 : (int32_t)(found - asked);
}

static const struct board_partition *
slot_of(const struct worker *worker, const struct topic *topic, int32_t partition)
{
	int32_t group = topics_group(&worker->topics, topic, partition);

	return &worker->boards[group].slots[topics_slot(&worker->topics, topic, partition)];
}

static bool
all_known(const struct worker *worker, const struct topic *topic)
{
	for (int32_t p = 0; p < topic->partition_count; p++)
		if (atomic_load_explicit(&slot_of(worker, topic, p)->opened, memory_order_acquire) == 0)
			return false;
	return true;
}

static struct codec_partition
describe_partition(const struct worker *worker, const struct topic *topic, int32_t number)
{
	const struct board_partition *slot = slot_of(worker, topic, number);
	struct codec_partition partition = { number, topics_group(&worker->topics, topic, number), CODEC_CLOSED, -1, -1, -1 };
	int32_t state;

	if (atomic_load_explicit(&slot->opened, memory_order_acquire) == 0)
		return partition;
	state = atomic_load_explicit(&slot->state, memory_order_acquire);
	if (state != BOARD_CLOSED)
		partition.status = state == BOARD_FAILED ? CODEC_READ_ONLY : CODEC_OPEN;
	board_read(slot, &partition.log_start, &partition.high_watermark, &partition.durable_end);
	return partition;
}

/* A record must fit into a request, a segment and a FETCH answer. */
static int32_t
max_record_bytes(const struct worker *worker, const struct topic *topic)
{
	enum record_format format = (enum record_format)topic->log.record_format;
	int64_t in_request = worker->max_frame_bytes - (int64_t)codec_produce_overhead_bytes(strlen(topic->name), false, 1);
	int64_t in_segment = topics_record_bytes(&topic->log) - (int64_t)record_header_bytes(format);

	return (int32_t)MAX(0, MIN(MIN(in_request, in_segment), record_max_payload(format)));
}

static uint8_t *
put_topic(uint8_t *to, const struct client *client, int16_t version, const struct topic *topic)
{
	const struct worker *worker = client->worker;
	bool may_write = access_allows(&topic->log.allow_write, &client->peer);

	to = codec_put_metadata_topic(to, version, topic->name, strlen(topic->name), (int8_t)topic->log.record_format,
	    may_write ? max_record_bytes(worker, topic) : CODEC_NO_WRITES, topic->partition_count);
	for (int32_t p = 0; p < topic->partition_count; p++) {
		struct codec_partition partition = describe_partition(worker, topic, p);

		to = codec_put_metadata_partition(to, version, &partition);
	}
	return to;
}

static enum codec_error
measure(const struct worker *worker, int16_t version, const bool *asked, size_t *bytes, int32_t *count)
{
	*bytes = codec_metadata_head_bytes();
	*count = 0;
	for (int32_t i = find_asked(worker, asked, 0); i >= 0; i = find_asked(worker, asked, i + 1)) {
		const struct topic *topic = &worker->topics.list[i];

		if (version < 3 && !all_known(worker, topic))
			return CODEC_STORAGE_FAILURE;
		*bytes += codec_metadata_topic_bytes(version, strlen(topic->name), topic->partition_count);
		++*count;
	}
	/* The settings guarantee only that version 2 fits into a frame. */
	return *bytes - CODEC_LENGTH_BYTES > CODEC_ANSWER_MAX_BYTES ? CODEC_UNSUPPORTED_VERSION : CODEC_NONE;
}

/* Returns the error to answer with; on CODEC_NONE the answer stands in the output. */
static enum codec_error
answer(struct worker *worker, struct client *client, struct codec_request *request, bool *asked)
{
	enum codec_error error = mark(&worker->topics, client, request, asked);
	int32_t count;
	size_t bytes;
	uint8_t *to;

	if (error != CODEC_NONE)
		return error;
	error = measure(worker, request->api_version, asked, &bytes, &count);
	if (error != CODEC_NONE)
		return error;
	to = output_reserve(&client->output, bytes);
	if (to == NULL) {
		client_abort(client);
		return CODEC_NONE;
	}
	to = codec_put_metadata_head(to, request->correlation_id, bytes, count);
	for (int32_t i = find_asked(worker, asked, 0); i >= 0; i = find_asked(worker, asked, i + 1))
		to = put_topic(to, client, request->api_version, &worker->topics.list[i]);
	output_put(&client->output, bytes);
	return CODEC_NONE;
}

void
metadata_execute(struct worker *worker, struct client *client, struct codec_request *request)
{
	bool *asked = calloc((size_t)worker->topics.count, sizeof(*asked));
	enum codec_error error;

	if (asked == NULL) {
		client_abort(client);
		return;
	}
	error = answer(worker, client, request, asked);
	free(asked);
	if (request->api_version >= 3 && error != CODEC_UNSUPPORTED_VERSION)
		client->closing = CODEC_CLOSING;
	if (error != CODEC_NONE)
		client_put_error(client, request->correlation_id, error);
	client_count(worker, BOARD_METADATA, error);
}
