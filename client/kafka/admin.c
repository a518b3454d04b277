#include "client/kafka/admin.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/kafka/settings.h"
#include "common/clock.h"
#include "common/log.h"

enum { RETRY_US = 100 * 1000 };

/* Settings of a new topic that a cluster may not know or allow. Kafka 3.6 split the first limit into the next two. */
enum { OPTIONAL_DIFFERENCE, OPTIONAL_BEFORE, OPTIONAL_AFTER, OPTIONAL_FLUSH, OPTIONAL_COUNT };
static const struct kafka_setting optional_settings[OPTIONAL_COUNT] = {
	[OPTIONAL_DIFFERENCE] = { "message.timestamp.difference.max.ms", KAFKA_UNLIMITED },
	[OPTIONAL_BEFORE] = { "message.timestamp.before.max.ms", KAFKA_UNLIMITED },
	[OPTIONAL_AFTER] = { "message.timestamp.after.max.ms", KAFKA_UNLIMITED },
	[OPTIONAL_FLUSH] = { "flush.messages", "1" },
};

/* One request and its answer. */
struct call {
	rd_kafka_AdminOptions_t *options;
	rd_kafka_queue_t *queue;
	rd_kafka_event_t *answer;
	rd_kafka_resp_err_t code;
	const char *detail;	/* points into `answer` */
};

static struct call
begin_call(rd_kafka_t *handle, int timeout_ms)
{
	struct call call = { .options = rd_kafka_AdminOptions_new(handle, RD_KAFKA_ADMIN_OP_ANY),
		.queue = rd_kafka_queue_new(handle) };

	rd_kafka_AdminOptions_set_request_timeout(call.options, timeout_ms, NULL, 0);
	rd_kafka_AdminOptions_set_operation_timeout(call.options, timeout_ms, NULL, 0);
	return call;
}

/* librdkafka enforces the timeout. If this returns true, the caller sets `code` from the topic's own result. */
static bool
await_answer(struct call *call)
{
	while (call->answer == NULL)
		call->answer = rd_kafka_queue_poll(call->queue, -1);
	if ((call->code = rd_kafka_event_error(call->answer)) != 0) {
		call->detail = rd_kafka_event_error_string(call->answer);
		return false;
	}
	call->code = RD_KAFKA_RESP_ERR__BAD_MSG;
	return true;
}

static int
finish_call(struct call *call, const char *action, const char *topic, struct kafka_error *error)
{
	int result = call->code == 0 ? 0 : kafka_error_set(error, call->code, action, topic, call->detail);

	rd_kafka_event_destroy(call->answer);
	rd_kafka_queue_destroy(call->queue);
	rd_kafka_AdminOptions_destroy(call->options);
	return result;
}

static const char *
find_value(const rd_kafka_ConfigResource_t *resource, const char *key, const char *fallback)
{
	size_t count;
	const rd_kafka_ConfigEntry_t **entries = rd_kafka_ConfigResource_configs(resource, &count);

	for (size_t i = 0; i < count; i++)
		if (strcmp(rd_kafka_ConfigEntry_name(entries[i]), key) == 0 && rd_kafka_ConfigEntry_value(entries[i]) != NULL)
			return rd_kafka_ConfigEntry_value(entries[i]);
	return fallback;
}

/* A setting that the cluster does not report counts as Kafka's default. */
static void
read_settings(const rd_kafka_ConfigResource_t *resource, struct kafka_topic *description)
{
	description->compacted = strstr(find_value(resource, "cleanup.policy", "delete"), "compact") != NULL;
	description->max_message_bytes = strtoll(find_value(resource, "max.message.bytes", "1048588"), NULL, 10);
	description->min_insync_replicas = strtoll(find_value(resource, "min.insync.replicas", "1"), NULL, 10);
	description->flush_messages = strtoll(find_value(resource, "flush.messages", KAFKA_UNLIMITED), NULL, 10);
	description->retention_ms = strtoll(find_value(resource, "retention.ms", "604800000"), NULL, 10);
	description->retention_bytes = strtoll(find_value(resource, "retention.bytes", "-1"), NULL, 10);
}

/* Returns the settings of a topic or a node, or NULL. They belong to the call. */
static const rd_kafka_ConfigResource_t *
query_settings(rd_kafka_t *handle, struct call *call, rd_kafka_ResourceType_t type, const char *name)
{
	rd_kafka_ConfigResource_t *request = rd_kafka_ConfigResource_new(type, name);
	const rd_kafka_ConfigResource_t **results;
	size_t count = 0;

	rd_kafka_DescribeConfigs(handle, &request, 1, call->options, call->queue);
	rd_kafka_ConfigResource_destroy(request);
	results = await_answer(call) ? rd_kafka_DescribeConfigs_result_resources(call->answer, &count) : NULL;
	if (count != 1)
		return NULL;
	call->code = rd_kafka_ConfigResource_error(results[0]);
	call->detail = rd_kafka_ConfigResource_error_string(results[0]);
	return call->code == 0 ? results[0] : NULL;
}

int
kafka_admin_describe_topic(rd_kafka_t *handle, const char *topic, struct kafka_topic *description, int timeout_ms,
    struct kafka_error *error)
{
	const rd_kafka_ConfigResource_t *settings;
	struct call call;

	if (kafka_handle_query_partitions(handle, topic, &description->partitions, &description->replicas, timeout_ms, error) != 0)
		return -1;
	call = begin_call(handle, timeout_ms);
	if ((settings = query_settings(handle, &call, RD_KAFKA_RESOURCE_TOPIC, topic)) != NULL)
		read_settings(settings, description);
	return finish_call(&call, "read the settings of", topic, error);
}

/* The nodes learn of a new topic shortly after the controller has answered. */
static int
await_topic(rd_kafka_t *handle, const char *topic, struct kafka_topic *description, int timeout_ms, struct kafka_error *error)
{
	int64_t deadline_ns = clock_now_ns() + (int64_t)timeout_ms * CLOCK_NS_PER_MS;

	while (kafka_admin_describe_topic(handle, topic, description, timeout_ms, error) != 0) {
		if (error->code != RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART && error->code != RD_KAFKA_RESP_ERR_LEADER_NOT_AVAILABLE)
			return -1;
		if (clock_now_ns() >= deadline_ns)
			return kafka_error_set(error, RD_KAFKA_RESP_ERR__TIMED_OUT, "find the new", topic, NULL);
		usleep(RETRY_US);
	}
	return 0;
}

/* True if the cluster's defaults put each acknowledged record on two nodes; false also if they cannot be read. */
static bool
replicates_by_default(rd_kafka_t *handle, int timeout_ms)
{
	int32_t node = rd_kafka_controllerid(handle, timeout_ms);
	const rd_kafka_ConfigResource_t *settings;
	struct kafka_error ignored;
	struct call call;
	char name[16];
	bool replicates;

	if (node < 0)
		return false;
	snprintf(name, sizeof(name), "%" PRId32, node);
	call = begin_call(handle, timeout_ms);
	settings = query_settings(handle, &call, RD_KAFKA_RESOURCE_BROKER, name);
	replicates = settings != NULL && strtoll(find_value(settings, "default.replication.factor", "1"), NULL, 10) >= 2 &&
	    strtoll(find_value(settings, "min.insync.replicas", "1"), NULL, 10) >= 2;
	finish_call(&call, "read the defaults of", name, &ignored);
	return replicates;
}

static int
request_topic(rd_kafka_t *handle, const char *topic, int32_t partitions, const bool wanted[OPTIONAL_COUNT], int timeout_ms,
    struct kafka_error *error)
{
	char text[256];
	rd_kafka_NewTopic_t *request = rd_kafka_NewTopic_new(topic, partitions, -1, text, sizeof(text));
	const rd_kafka_topic_result_t **results;
	struct call call;
	size_t count = 0;

	if (request == NULL)
		return kafka_error_set(error, RD_KAFKA_RESP_ERR__INVALID_ARG, "create", topic, text);
	rd_kafka_NewTopic_set_config(request, "cleanup.policy", "delete");
	rd_kafka_NewTopic_set_config(request, "retention.ms", "-1");
	rd_kafka_NewTopic_set_config(request, "retention.bytes", "-1");
	rd_kafka_NewTopic_set_config(request, "max.message.bytes", KAFKA_MESSAGE_BYTES);
	for (int i = 0; i < OPTIONAL_COUNT; i++)
		if (wanted[i])
			rd_kafka_NewTopic_set_config(request, optional_settings[i].key, optional_settings[i].value);
	call = begin_call(handle, timeout_ms);
	rd_kafka_CreateTopics(handle, &request, 1, call.options, call.queue);
	rd_kafka_NewTopic_destroy(request);
	results = await_answer(&call) ? rd_kafka_CreateTopics_result_topics(call.answer, &count) : NULL;
	if (count == 1) {
		call.code = rd_kafka_topic_result_error(results[0]);
		call.detail = rd_kafka_topic_result_error_string(results[0]);
	}
	return finish_call(&call, "create", topic, error);
}

/* Drops the setting that a refusal names, or else the last one. Returns false if another request cannot help. */
static bool
drop_optional_setting(bool wanted[OPTIONAL_COUNT], const struct kafka_error *error)
{
	int dropped = -1;

	if (error->code != RD_KAFKA_RESP_ERR_INVALID_CONFIG && error->code != RD_KAFKA_RESP_ERR_POLICY_VIOLATION)
		return false;
	for (int i = 0; i < OPTIONAL_COUNT && (dropped < 0 || strstr(error->text, optional_settings[dropped].key) == NULL); i++)
		if (wanted[i])
			dropped = i;
	if (dropped < 0)
		return false;
	log_info("%s; trying without %s", error->text, optional_settings[dropped].key);
	wanted[dropped] = false;
	wanted[OPTIONAL_DIFFERENCE] |= dropped == OPTIONAL_BEFORE;
	return true;
}

int
kafka_admin_create_topic(rd_kafka_t *handle, const char *topic, int32_t partitions, struct kafka_topic *description,
    int timeout_ms, struct kafka_error *error)
{
	bool wanted[OPTIONAL_COUNT] = { [OPTIONAL_BEFORE] = true, [OPTIONAL_AFTER] = true,
		[OPTIONAL_FLUSH] = !replicates_by_default(handle, timeout_ms) };

	while (request_topic(handle, topic, partitions, wanted, timeout_ms, error) != 0 &&
	    error->code != RD_KAFKA_RESP_ERR_TOPIC_ALREADY_EXISTS)
		if (!drop_optional_setting(wanted, error))
			return -1;
	return await_topic(handle, topic, description, timeout_ms, error);
}

int
kafka_admin_delete_records(rd_kafka_t *handle, const char *topic, int32_t partition, int64_t start, int timeout_ms,
    struct kafka_error *error)
{
	rd_kafka_topic_partition_list_t *offsets = rd_kafka_topic_partition_list_new(1);
	struct call call = begin_call(handle, timeout_ms);
	const rd_kafka_topic_partition_list_t *results;
	rd_kafka_DeleteRecords_t *request;

	rd_kafka_topic_partition_list_add(offsets, topic, partition)->offset = start;
	request = rd_kafka_DeleteRecords_new(offsets);
	rd_kafka_DeleteRecords(handle, &request, 1, call.options, call.queue);
	rd_kafka_DeleteRecords_destroy(request);
	rd_kafka_topic_partition_list_destroy(offsets);
	results = await_answer(&call) ? rd_kafka_DeleteRecords_result_offsets(call.answer) : NULL;
	if (results != NULL && results->cnt == 1)
		call.code = results->elems[0].err;
	return finish_call(&call, "delete records of", topic, error);
}
