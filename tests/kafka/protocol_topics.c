/* protocol_topics SERVERS [NAME PARTITIONS]...: replaces topics of a real Kafka with empty ones, faster than Kafka's tools. */
#include <err.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include <librdkafka/rdkafka.h>

enum { TIMEOUT_S = 25 };

static rd_kafka_t *handle;
static rd_kafka_queue_t *results;

/* Waits for the result of an admin request for one topic, and exits on an error other than `tolerated`. */
static void
await_result(const char *name, rd_kafka_resp_err_t tolerated)
{
	rd_kafka_event_t *event = rd_kafka_queue_poll(results, TIMEOUT_S * 1000);
	const rd_kafka_topic_result_t *result;
	size_t count;

	if (event == NULL || rd_kafka_event_error(event) != 0)
		errx(1, "%s: %s", name, event == NULL ? "Kafka does not answer" : rd_kafka_event_error_string(event));
	if (rd_kafka_event_type(event) == RD_KAFKA_EVENT_CREATETOPICS_RESULT)
		result = *rd_kafka_CreateTopics_result_topics(event, &count);
	else
		result = *rd_kafka_DeleteTopics_result_topics(event, &count);
	if (rd_kafka_topic_result_error(result) != 0 && rd_kafka_topic_result_error(result) != tolerated)
		errx(1, "%s: %s", name, rd_kafka_topic_result_error_string(result));
	rd_kafka_event_destroy(event);
}

/* Returns 0 for a missing topic. */
static int
count_partitions(const char *name)
{
	const rd_kafka_metadata_t *metadata;
	int count = 0;

	if (rd_kafka_metadata(handle, 1, NULL, &metadata, TIMEOUT_S * 1000) != 0)
		errx(1, "%s: Kafka does not answer", name);
	for (int i = 0; i < metadata->topic_cnt; i++)
		if (strcmp(metadata->topics[i].topic, name) == 0)
			count = metadata->topics[i].partition_cnt;
	rd_kafka_metadata_destroy(metadata);
	return count;
}

/* The controller confirms a change before the broker has applied it. */
static void
await_partitions(const char *name, int partitions)
{
	for (time_t deadline = time(NULL) + TIMEOUT_S; count_partitions(name) != partitions; usleep(10000))
		if (time(NULL) > deadline)
			errx(1, "%s: Kafka does not report %d partitions", name, partitions);
}

static void
delete_topic(const char *name)
{
	rd_kafka_DeleteTopic_t *topic = rd_kafka_DeleteTopic_new(name);

	rd_kafka_DeleteTopics(handle, &topic, 1, NULL, results);
	rd_kafka_DeleteTopic_destroy(topic);
	await_result(name, RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART);
	await_partitions(name, 0);
}

/* The settings allow ack forced and the protocol's largest record. */
static void
create_topic(const char *name, int partitions)
{
	char reason[512];
	rd_kafka_NewTopic_t *topic = rd_kafka_NewTopic_new(name, partitions, 1, reason, sizeof(reason));

	if (topic == NULL)
		errx(1, "%s: %s", name, reason);
	rd_kafka_NewTopic_set_config(topic, "flush.messages", "1");
	rd_kafka_NewTopic_set_config(topic, "retention.ms", "-1");
	rd_kafka_NewTopic_set_config(topic, "max.message.bytes", "16777216");
	rd_kafka_CreateTopics(handle, &topic, 1, NULL, results);
	rd_kafka_NewTopic_destroy(topic);
	await_result(name, RD_KAFKA_RESP_ERR_NO_ERROR);
	await_partitions(name, partitions);
}

int
main(int argc, char **argv)
{
	rd_kafka_conf_t *conf = rd_kafka_conf_new();
	char reason[512];

	if (argc % 2 != 0)
		errx(2, "usage: protocol_topics SERVERS [NAME PARTITIONS]...");
	rd_kafka_conf_set(conf, "bootstrap.servers", argv[1], NULL, 0);
	if ((handle = rd_kafka_new(RD_KAFKA_PRODUCER, conf, reason, sizeof(reason))) == NULL)
		errx(1, "%s", reason);
	results = rd_kafka_queue_new(handle);
	for (int i = 2; i < argc; i += 2) {
		delete_topic(argv[i]);
		create_topic(argv[i], (int)strtol(argv[i + 1], NULL, 10));
	}
	rd_kafka_queue_destroy(results);
	rd_kafka_destroy(handle);
	return 0;
}
