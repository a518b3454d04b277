#include "client/kafka/mirror/writer.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "client/kafka/admin.h"
#include "client/kafka/secrets.h"
#include "client/kafka/settings.h"
#include "common/clock.h"

enum {
	QUEUE_BYTES = 64 * 1024 * 1024,
	/* This limit keeps a partition without a leader from filling the whole queue. */
	PARTITION_QUEUE_BYTES = QUEUE_BYTES / 4,
	MESSAGE_BYTES = 200,				/* librdkafka's memory for a record, without the payload */
	ACK_TIMEOUT_MS = 10000,
	RESEND_MS = 300000,				/* librdkafka's longest pause before a retry */
	PRODUCE_API_KEY = 0,
};

/* A failed producer cannot retry, but a new start may succeed. */
static int
choose_exit_code(rd_kafka_resp_err_t error)
{
	return kafka_error_exit_code(error) == KAFKA_EXIT_REFUSED ? KAFKA_EXIT_REFUSED : KAFKA_EXIT_INTERNAL;
}

static int
fail_delivery(struct mirror *mirror, const struct pair *pair, const rd_kafka_message_t *message)
{
	rd_kafka_resp_err_t error = message->err;

	if (error == 0 && message->offset < 0)
		return pairs_fail(mirror, pair, KAFKA_EXIT_INTERNAL, "Kafka acknowledged record %" PRId64 " without its offset; "
		    "start again", pair->target.end);
	if (error == 0)
		return pairs_fail(mirror, pair, KAFKA_EXIT_RANGE, "Kafka stored the record of offset %" PRId64 " at offset %" PRId64
		    "; it has another writer or has lost records; " PAIRS_START_OVER, pair->target.end, message->offset);
	return pairs_fail(mirror, pair, choose_exit_code(error),
	    "Kafka did not take offset %" PRId64 ": %s%s", pair->target.end, rd_kafka_err2str(error),
	    error == RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE ? "; raise the topic's max.message.bytes" :
	    error == RD_KAFKA_RESP_ERR_RECORD_LIST_TOO_LARGE ? "; raise the topic's segment.bytes" :
	    error == RD_KAFKA_RESP_ERR_INVALID_TIMESTAMP ? "; set the topic's message.timestamp.before.max.ms and "
	    "message.timestamp.after.max.ms to " KAFKA_UNLIMITED :
	    "; check the Kafka topic and start again");
}

static void
check_delivery(rd_kafka_t *handle, const rd_kafka_message_t *message, void *context)
{
	struct writer *writer = context;
	struct pair *pair = message->_private;

	(void)handle;
	writer->queued_bytes -= (int64_t)message->len + MESSAGE_BYTES;
	/* A fatal error purges the queue. Another report, or writer_poll(), names the cause. */
	if (writer->failure != 0 || message->err == RD_KAFKA_RESP_ERR__PURGE_QUEUE)
		return;
	if (message->err != 0 || message->offset != pair->target.end) {
		/* The record stays counted as queued, so the next survey checks this partition. */
		if (writer->mirror->interrupted_ns != 0)
			return;
		writer->failure = fail_delivery(writer->mirror, pair, message);
	}
	pair->target.queued_bytes -= (int64_t)message->len + MESSAGE_BYTES;
	pair->target.queued--;
	pair->target.end++;
	pair->target.acknowledged_ns = writer->polled_ns;
}

void
writer_interrupt(struct mirror *mirror)
{
	int64_t never = 0;

	atomic_compare_exchange_strong(&mirror->interrupted_ns, &never, clock_now_ns());
}

int
writer_get_ack_timeout_ms(const struct mirror *mirror)
{
	return MIN(mirror->options->timeout_ms, ACK_TIMEOUT_MS);
}

/* Runs on librdkafka's threads. It detects lost connections, but not the errors inside an answer. */
static rd_kafka_resp_err_t
check_response(rd_kafka_t *handle, int fd, const char *node, int32_t node_id, int16_t api_key, int16_t version, int32_t id,
    size_t bytes, int64_t round_trip_us, rd_kafka_resp_err_t error, void *mirror)
{
	(void)handle, (void)fd, (void)node, (void)node_id, (void)version, (void)id, (void)bytes, (void)round_trip_us;
	if (api_key == PRODUCE_API_KEY && error != 0 && error != RD_KAFKA_RESP_ERR__PURGE_QUEUE &&
	    error != RD_KAFKA_RESP_ERR__DESTROY)
		writer_interrupt(mirror);
	return RD_KAFKA_RESP_ERR_NO_ERROR;
}

static rd_kafka_resp_err_t
watch_responses(rd_kafka_t *handle, const rd_kafka_conf_t *conf, void *mirror, char *reason, size_t reason_bytes)
{
	(void)conf;
	snprintf(reason, reason_bytes, "cannot watch Kafka's answers");
	return rd_kafka_interceptor_add_on_response_received(handle, "mirror", check_response, mirror);
}

static void
set_number(rd_kafka_conf_t *conf, const char *key, int64_t value)
{
	char text[32];

	snprintf(text, sizeof(text), "%" PRId64, value);
	rd_kafka_conf_set(conf, key, text, NULL, 0);
}

static void
limit_number(rd_kafka_conf_t *conf, const char *key, int64_t limit)
{
	char text[32] = "";

	rd_kafka_conf_get(conf, key, text, &(size_t){ sizeof(text) });
	if (strtod(text, NULL) > (double)limit)
		set_number(conf, key, limit);
}

/* An idempotent producer cannot disable retries. So they are delayed by minutes, and the mirror interrupts the writer first. */
static void
prevent_retries(rd_kafka_conf_t *conf, struct mirror *mirror)
{
	set_number(conf, "retry.backoff.ms", RESEND_MS);
	set_number(conf, "retry.backoff.max.ms", RESEND_MS);	/* since librdkafka 2.3 */
	limit_number(conf, "linger.ms", writer_get_ack_timeout_ms(mirror) / 2);
	rd_kafka_conf_interceptor_add_on_new(conf, "mirror", watch_responses, mirror);
}

int
writer_open(struct writer *writer, struct mirror *mirror, bool fillers)
{
	static const struct kafka_setting required[] = { { "message.timeout.ms", "0" },
		{ "message.send.max.retries", "2147483647" }, { "queue.buffering.max.messages", "1000000" },
		{ "queue.buffering.max.kbytes", "1048576" }, { NULL, NULL } };
	/* Lingering makes batches full, which saves processor time. A fill lingers less: it waits twice per partition. */
	const struct kafka_setting defaults[] = { { "message.max.bytes", KAFKA_MESSAGE_BYTES },
		{ "linger.ms", fillers ? "5" : "50" }, { "compression.codec", fillers ? "lz4" : "none" },
		{ "topic.metadata.refresh.fast.interval.ms", "250" }, { NULL, NULL } };
	rd_kafka_conf_t *conf = kafka_settings_build(RD_KAFKA_PRODUCER, defaults, required);

	/* Kafka applies max.message.bytes to whole batches, and librdkafka has one batch size for all topics. */
	for (size_t i = 0; i < mirror->count; i++)
		limit_number(conf, "batch.size", mirror->pairs[i].target.max_message_bytes);
	prevent_retries(conf, mirror);
	rd_kafka_conf_set_opaque(conf, writer);
	rd_kafka_conf_set_dr_msg_cb(conf, check_delivery);
	*writer = (struct writer){ .mirror = mirror, .fillers = fillers, .handle = kafka_handle_open(RD_KAFKA_PRODUCER, conf) };
	if (writer->handle == NULL)
		return pairs_fail(mirror, NULL, KAFKA_EXIT_USAGE, "check the Kafka settings");
	writer->topics = calloc(mirror->count, sizeof(rd_kafka_topic_t *));
	for (size_t i = 0; i < mirror->count; i++)
		if (writer->topics == NULL ||
		    (writer->topics[i] = rd_kafka_topic_new(writer->handle, mirror->pairs[i].topic, NULL)) == NULL)
			return pairs_fail(mirror, NULL, KAFKA_EXIT_INTERNAL, "out of memory");
	return 0;
}

void
writer_close(struct writer *writer)
{
	if (writer->handle == NULL)
		return;
	for (size_t i = 0; writer->topics != NULL && i < writer->mirror->count && writer->topics[i] != NULL; i++)
		rd_kafka_topic_destroy(writer->topics[i]);
	free(writer->topics);
	kafka_handle_close(writer->handle);
	*writer = (struct writer){ 0 };
}

int64_t
writer_get_allowance(const struct writer *writer, const struct pair *pair)
{
	if (writer->mirror->interrupted_ns != 0 || writer->queued_bytes >= QUEUE_BYTES ||
	    pair->target.queued_bytes >= PARTITION_QUEUE_BYTES)
		return 0;
	if (kafka_producer_is_forgotten(pair->target.acknowledged_ns))
		return pair->target.queued == 0 ? 1 : 0;
	return WRITER_BURST;
}

int
writer_send(struct writer *writer, struct pair *pair, const struct lb_record *record, int64_t timestamp_ms)
{
	int64_t bytes = (int64_t)record->bytes;
	rd_kafka_resp_err_t error;

	if (bytes + KAFKA_OVERHEAD_BYTES > pair->target.max_message_bytes)
		return pairs_fail(writer->mirror, pair, KAFKA_EXIT_REFUSED,
		    "the record at offset %" PRId64 " has %" PRId64 " bytes; "
		    "raise the Kafka topic's max.message.bytes from %" PRId64 " to at least %" PRId64 " and start again",
		    record->offset, bytes, pair->target.max_message_bytes, bytes + KAFKA_OVERHEAD_BYTES);
	error = rd_kafka_producev(writer->handle, RD_KAFKA_V_RKT(writer->topics[pair - writer->mirror->pairs]),
	    RD_KAFKA_V_PARTITION(pair->partition), RD_KAFKA_V_VALUE((void *)record->data, record->bytes),
	    RD_KAFKA_V_KEY((writer->fillers ? KAFKA_FILLER_KEY : NULL), (writer->fillers ? strlen(KAFKA_FILLER_KEY) : 0)),
	    RD_KAFKA_V_TIMESTAMP(timestamp_ms), RD_KAFKA_V_MSGFLAGS(RD_KAFKA_MSG_F_COPY), RD_KAFKA_V_OPAQUE(pair), RD_KAFKA_V_END);
	if (error == RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE)
		return pairs_fail(writer->mirror, pair, KAFKA_EXIT_REFUSED,
		    "the record at offset %" PRId64 " has %" PRId64 " bytes; "
		    "remove message.max.bytes from the Kafka settings", record->offset, bytes);
	if (error != 0)
		return pairs_fail(writer->mirror, pair, KAFKA_EXIT_INTERNAL, "cannot send offset %" PRId64 " to Kafka: %s",
		    record->offset, rd_kafka_err2str(error));
	writer->queued_bytes += bytes + MESSAGE_BYTES;
	pair->target.queued_bytes += bytes + MESSAGE_BYTES;
	if (pair->target.queued++ == 0)
		pair->target.busy_ns = clock_now_ns();
	return 0;
}

int
writer_poll(struct writer *writer, int timeout_ms)
{
	rd_kafka_resp_err_t error;
	char text[512];

	if (writer->handle == NULL)
		return 0;
	writer->polled_ns = clock_now_ns();
	rd_kafka_poll(writer->handle, timeout_ms);
	if (writer->mirror->interrupted_ns != 0) {
		rd_kafka_purge(writer->handle, RD_KAFKA_PURGE_F_QUEUE | RD_KAFKA_PURGE_F_NON_BLOCKING);
		return writer->failure;
	}
	if (writer->failure == 0 && writer->queued_bytes == 0 &&
	    (error = rd_kafka_fatal_error(writer->handle, text, sizeof(text))) != 0)
		writer->failure = pairs_fail(writer->mirror, NULL, choose_exit_code(error), "cannot write to Kafka: %s",
		    kafka_secrets_hide(text));
	return writer->failure;
}
