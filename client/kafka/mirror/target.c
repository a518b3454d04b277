#include "client/kafka/mirror/target.h"

#include <inttypes.h>
#include <sys/param.h>

#include "client/kafka/admin.h"
#include "client/kafka/settings.h"
#include "common/log.h"

enum { CONFIRM_MS = 5000 };

/* librdkafka retries a wrong password or address as it does an outage, so only an answer proves the settings right. */
static int
await_first_answer(struct mirror *mirror)
{
	const rd_kafka_metadata_t *metadata;

	if (rd_kafka_metadata(mirror->consumer, 0, NULL, &metadata, mirror->options->timeout_ms) != 0)
		return pairs_fail(mirror, NULL, KAFKA_EXIT_UNREACHABLE, "cannot connect to Kafka" KAFKA_CONNECT_ADVICE);
	rd_kafka_metadata_destroy(metadata);
	return 0;
}

int
target_open(struct mirror *mirror)
{
	/* Partitions are read one after another, so a fetch that waits delays the next partition. */
	static const struct kafka_setting defaults[] = { { "fetch.wait.max.ms", "1" }, { "fetch.error.backoff.ms", "20" },
		{ "queued.min.messages", "200000" }, { NULL, NULL } };
	static const struct kafka_setting required[] = { { "isolation.level", "read_uncommitted" },
		{ "enable.partition.eof", "false" }, { NULL, NULL } };

	mirror->consumer = kafka_handle_open(RD_KAFKA_CONSUMER, kafka_settings_build(RD_KAFKA_CONSUMER, defaults, required));
	return mirror->consumer != NULL ? await_first_answer(mirror) :
	    pairs_fail(mirror, NULL, KAFKA_EXIT_USAGE, "check the Kafka settings");
}

static int
describe_topic(struct mirror *mirror, const struct pair *pair, bool create_missing, struct kafka_topic *topic,
    struct kafka_error *error)
{
	int timeout_ms = mirror->options->timeout_ms;

	if (kafka_admin_describe_topic(mirror->consumer, pair->topic, topic, timeout_ms, error) == 0)
		return 0;
	if (!create_missing || error->code != RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART ||
	    kafka_admin_create_topic(mirror->consumer, pair->topic, pair->partition_count, topic, timeout_ms, error) != 0)
		return -1;
	log_info("created Kafka topic '%s' with unlimited retention", pair->topic);
	return 0;
}

int
target_check_topics(struct mirror *mirror, bool create_missing)
{
	struct kafka_topic topic = { 0 };
	struct kafka_error error;

	for (struct pair *pair = mirror->pairs; pair < mirror->pairs + mirror->count; pair++) {
		if (pair->partition == 0 && describe_topic(mirror, pair, create_missing, &topic, &error) != 0)
			return pairs_fail_kafka(mirror, &error);
		if (topic.compacted)
			return pairs_fail(mirror, NULL, KAFKA_EXIT_REFUSED, "Kafka topic '%s' is compacted; "
			    KAFKA_COMPACTED_ADVICE, pair->topic);
		if (topic.partitions != pair->partition_count)
			return pairs_fail(mirror, NULL, KAFKA_EXIT_REFUSED, "topic '%s' has %d partitions in Kafka and %d in the "
			    "broker; make the counts equal", pair->topic, topic.partitions, pair->partition_count);
		/* The protocol does not report the broker's retention, so any limit may be the shorter one. */
		if ((topic.retention_ms >= 0 || topic.retention_bytes >= 0) && !mirror->options->accept_retention)
			return pairs_fail(mirror, NULL, KAFKA_EXIT_REFUSED, "Kafka topic '%s' has retention.ms=%" PRId64 " and "
			    "retention.bytes=%" PRId64 ", so Kafka may delete copied records at once; set both to -1 for the "
			    "move, or add --accept-retention", pair->topic, topic.retention_ms, topic.retention_bytes);
		pair->target.max_message_bytes = topic.max_message_bytes;
	}
	return 0;
}

int
target_query_offsets(struct mirror *mirror, struct pair *pair)
{
	rd_kafka_resp_err_t error = kafka_handle_query_watermarks(mirror->consumer, pair->topic, pair->partition,
	    &pair->target.start, &pair->target.end, mirror->options->timeout_ms);

	if (error != 0)
		return pairs_fail(mirror, pair, KAFKA_EXIT_UNREACHABLE,
		    "cannot get Kafka's offsets: %s; check the partition's leader", rd_kafka_err2str(error));
	pair->target.filler_end = 0;
	return 0;
}

int64_t
target_query_end(const struct mirror *mirror, const struct pair *pair, int timeout_ms)
{
	int64_t end;

	if (kafka_handle_query_offset(mirror->consumer, pair->topic, pair->partition, RD_KAFKA_OFFSET_END, &end, timeout_ms) != 0)
		return -1;
	return end;
}

static int
fail_read(struct mirror *mirror, struct pair *pair, int64_t offset, rd_kafka_resp_err_t error)
{
	bool removed = error == RD_KAFKA_RESP_ERR__AUTO_OFFSET_RESET;

	pair->target.overtaken = removed;
	return pairs_fail(mirror, pair, removed ? KAFKA_EXIT_UNREACHABLE : kafka_error_exit_code(error),
	    "cannot read offset %" PRId64 " from Kafka: %s", offset, removed ? "it was just removed" : rd_kafka_err2str(error));
}

int
target_read(struct mirror *mirror, struct pair *pair, int64_t offset, int64_t end, target_visitor *visit, void *context)
{
	rd_kafka_topic_t *topic;
	int code = 0;

	if (offset >= end)
		return 0;
	topic = rd_kafka_topic_new(mirror->consumer, pair->topic, NULL);
	if (topic == NULL || kafka_handle_start_reading(topic, pair->partition, offset) != 0)
		log_fatal(KAFKA_EXIT_INTERNAL, "cannot read Kafka topic '%s': %s", pair->topic,
		    rd_kafka_err2str(rd_kafka_last_error()));
	for (; offset < end && code == 0; offset++) {
		rd_kafka_message_t *message = kafka_handle_await_message(mirror->consumer, topic, pair->partition,
		    mirror->options->timeout_ms);

		if (message == NULL || message->err != 0)
			code = fail_read(mirror, pair, offset, message == NULL ? RD_KAFKA_RESP_ERR__TIMED_OUT : message->err);
		else if (message->offset != offset || message->len == 0)
			code = pairs_fail_different(mirror, pair, offset);
		else
			code = visit(mirror, pair, message, context);
		if (message != NULL)
			rd_kafka_message_destroy(message);
	}
	rd_kafka_consume_stop(topic, pair->partition);
	rd_kafka_topic_destroy(topic);
	return code == TARGET_ENOUGH ? 0 : code;
}

static int
count_filler(struct mirror *mirror, struct pair *pair, const rd_kafka_message_t *message, void *context)
{
	(void)mirror;
	(void)context;
	if (!kafka_message_is_filler(message))
		return TARGET_ENOUGH;
	pair->target.filler_end = message->offset + 1;
	return 0;
}

int
target_find_fillers(struct mirror *mirror, struct pair *pair, int64_t end)
{
	return target_read(mirror, pair, pair->target.start, end, count_filler, NULL);
}

/* Fillers can also precede copied records: a Kafka node that is killed soon after DeleteRecords forgets the new start. */
int
target_read_ends(struct mirror *mirror, struct pair *pair)
{
	int64_t last = pair->target.end - 1;
	int code = target_find_fillers(mirror, pair, pair->target.end);
	rd_kafka_resp_err_t error;

	pair->last = (struct kafka_fingerprint){ 0 };
	if (code != 0 || last < MAX(pair->target.start, pair->target.filler_end))
		return code;
	error = kafka_handle_read_fingerprint(mirror->consumer, pair->topic, pair->partition, last, &pair->last,
	    mirror->options->timeout_ms);
	if (error != 0)
		return fail_read(mirror, pair, last, error);
	return pair->last.offset != last || pair->last.bytes == 0 || pair->last.keyed ?
	    pairs_fail_different(mirror, pair, last) : 0;
}

/*
 * Kafka reports the high watermark as the end. While a replica is down, the leader can hold more records than that.
 * A fetch reveals them: it is out of range only beyond the leader's last record.
 */
int
target_confirm_end(struct mirror *mirror, struct pair *pair)
{
	rd_kafka_resp_err_t error = kafka_handle_read_fingerprint(mirror->consumer, pair->topic, pair->partition,
	    pair->target.end + 1, &(struct kafka_fingerprint){ 0 }, MIN(mirror->options->timeout_ms, CONFIRM_MS));

	if (error == 0 || error == RD_KAFKA_RESP_ERR__TIMED_OUT)
		return pairs_fail(mirror, pair, KAFKA_EXIT_UNREACHABLE, "Kafka's end has not settled at offset %" PRId64
		    "; a node is down, or another program writes to the topic", pair->target.end);
	return error == RD_KAFKA_RESP_ERR__AUTO_OFFSET_RESET ? 0 : fail_read(mirror, pair, pair->target.end, error);
}
