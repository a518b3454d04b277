/* METADATA. It asks Kafka, because another process may write, and retention may remove records. */
#include <stdlib.h>
#include <sys/param.h>

#include "client/kafka/serve/offsets.h"
#include "client/kafka/serve/requests.h"

static bool
may_see(const struct session *session, const struct topic *topic)
{
	return access_allows(&topic->log.allow_read, &session->peer) || access_allows(&topic->log.allow_write, &session->peer);
}

static enum codec_error
mark_topics(const struct session *session, bool *asked)
{
	struct codec_request request = session->call.request;

	for (int32_t i = 0; request.topic_count == 0 && i < served.topics.count; i++)
		asked[i] = may_see(session, &served.topics.list[i]);
	for (int32_t i = 0; i < request.topic_count; i++) {
		const struct topic *topic = topics_find(&served.topics, codec_next_name(&request));

		if (topic == NULL)
			return CODEC_UNKNOWN_TOPIC_OR_PARTITION;
		if (!may_see(session, topic))
			return session_deny(session, topic, "allow_read or allow_write");
		asked[topic - served.topics.list] = true;
	}
	return CODEC_NONE;
}

static bool
has_offsets(const struct served_partition *partition)
{
	return partition->start >= 0 && !offsets_are_stale(partition);
}

static uint8_t *
put_topic(uint8_t *to, const struct session *session, const struct topic *topic)
{
	bool may_write = !served.options->read_only && access_allows(&topic->log.allow_write, &session->peer);
	int16_t version = session->call.request.api_version;

	to = codec_put_metadata_topic(to, version, topic->name, strlen(topic->name), (int8_t)topic->log.record_format,
	    may_write ? served_max_record_bytes(topic) : CODEC_NO_WRITES, topic->partition_count);
	for (int32_t number = 0; number < topic->partition_count; number++) {
		const struct served_partition *partition = served_find(topic, number);
		int64_t start = has_offsets(partition) ? partition->start : -1, end = start < 0 ? -1 : partition->end;
		int64_t durable_end = served_is_durable(topic) ? end : start;

		/*
		 * Report the gap's end as the log start. The durable end is then below it, which shows the client that retention
		 * did not cause the gap.
		 */
		if (partition == session->gap_partition && start >= 0) {
			durable_end = start;
			start = MAX(start, session->gap_end);
		}
		to = codec_put_metadata_partition(to, version, &(struct codec_partition){ number,
		    topics_group(&served.topics, topic, number),
		    partition->lost || offsets_are_overdue(partition) ? CODEC_CLOSED : CODEC_OPEN,
		    start, end, durable_end });
	}
	return to;
}

static bool
put_answer(struct session *session, const bool *asked)
{
	const struct codec_request *request = &session->call.request;
	const struct topic *topics = served.topics.list;
	size_t bytes = codec_metadata_head_bytes();
	int32_t count = 0;
	uint8_t *to;

	for (int32_t i = 0; i < served.topics.count; i++)
		if (asked[i]) {
			bytes += codec_metadata_topic_bytes(request->api_version, strlen(topics[i].name),
			    topics[i].partition_count);
			count++;
		}
	if (bytes - CODEC_LENGTH_BYTES > CODEC_ANSWER_MAX_BYTES)
		return session_refuse(session, session->call.error = CODEC_UNSUPPORTED_VERSION);
	if ((to = session_reserve(session, bytes)) == NULL)
		return false;
	to = codec_put_metadata_head(to, request->correlation_id, bytes, count);
	for (int32_t i = 0; i < served.topics.count; i++)
		if (asked[i])
			to = put_topic(to, session, &topics[i]);
	if (session->gap_partition != NULL && asked[session->gap_partition->topic - topics])
		session->gap_partition = NULL;
	return true;
}

static bool
describe_topics(struct session *session, const bool *asked)
{
	bool ready = true, known = true;

	for (int32_t i = 0; i < served.topics.count; i++)
		for (int32_t number = 0; asked[i] && number < served.topics.list[i].partition_count; number++) {
			const struct served_partition *partition = served_find(&served.topics.list[i], number);

			ready &= offsets_refresh(partition, session->arrived_ns) || offsets_are_overdue(partition);
			known &= has_offsets(partition);
		}
	if (!ready)
		return loop_wait(&session->waiter, &offsets_waiters);
	if (!known && session->call.request.api_version < 3)
		return session_refuse(session, CODEC_STORAGE_FAILURE);
	return put_answer(session, asked);
}

bool
requests_metadata(struct session *session)
{
	bool *asked = loop_check(calloc((size_t)served.topics.count, sizeof(*asked)));
	enum codec_error error = mark_topics(session, asked);
	bool done = error != CODEC_NONE ? session_refuse(session, error) : describe_topics(session, asked);

	free(asked);
	if (done && session->call.request.api_version >= 3 && session->call.error == CODEC_NONE)
		session->wants_closing_frame = true;
	return done;
}
