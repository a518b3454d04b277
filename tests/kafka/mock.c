/*
 * mock [NODES]: runs librdkafka's mock cluster on loopback and prints its bootstrap.servers. Then it reads one command a line,
 * answers "ok" or "error REASON", and exits at the end of its input. Nodes count from 1.
 *
 *   topic NAME PARTITIONS             with a replica on every node
 *   down NODE, up NODE
 *   leader TOPIC PARTITION NODE
 *   delay NODE MILLISECONDS           before each answer
 *   fail API_KEY ERROR [COUNT]        the next requests; Produce is 0, Fetch 1, ListOffsets 2; error -195 disconnects
 *   heal API_KEY                      forget the failures that are left
 *   produce TOPIC PARTITION [VALUE]   as a foreign writer
 *
 * The cluster creates every topic that a client asks for, with four partitions, and keeps about 5 MB of each partition.
 */
#include <err.h>
#include <stdlib.h>
#include <string.h>

#include <librdkafka/rdkafka.h>
#include <librdkafka/rdkafka_mock.h>

enum { WORDS = 4 };

static rd_kafka_mock_cluster_t *cluster;
static int nodes;

static int
parse_number(const char *text)
{
	return (int)strtol(text, NULL, 10);
}

static rd_kafka_t *
open_handle(void)
{
	rd_kafka_conf_t *conf = rd_kafka_conf_new();
	char reason[512];
	rd_kafka_t *handle;

	rd_kafka_conf_set_log_cb(conf, NULL);
	rd_kafka_conf_set_events(conf, RD_KAFKA_EVENT_DR);
	if (cluster != NULL)
		rd_kafka_conf_set(conf, "bootstrap.servers", rd_kafka_mock_cluster_bootstraps(cluster), NULL, 0);
	if ((handle = rd_kafka_new(RD_KAFKA_PRODUCER, conf, reason, sizeof(reason))) == NULL)
		errx(1, "%s", reason);
	return handle;
}

static rd_kafka_resp_err_t
await_delivery(rd_kafka_t *handle)
{
	rd_kafka_queue_t *queue = rd_kafka_queue_get_main(handle);
	rd_kafka_event_t *event;
	rd_kafka_resp_err_t code;

	while (rd_kafka_event_type(event = rd_kafka_queue_poll(queue, -1)) != RD_KAFKA_EVENT_DR)
		rd_kafka_event_destroy(event);
	code = rd_kafka_event_message_next(event)->err;
	rd_kafka_event_destroy(event);
	rd_kafka_queue_destroy(queue);
	return code;
}

static rd_kafka_resp_err_t
produce_record(const char *topic, int32_t partition, const char *value)
{
	rd_kafka_t *handle = open_handle();
	rd_kafka_resp_err_t code = rd_kafka_producev(handle, RD_KAFKA_V_TOPIC(topic), RD_KAFKA_V_PARTITION(partition),
	    RD_KAFKA_V_VALUE((void *)value, strlen(value)), RD_KAFKA_V_END);

	if (code == 0)
		code = await_delivery(handle);
	rd_kafka_destroy(handle);
	return code;
}

static rd_kafka_resp_err_t
run_command(const char *const word[WORDS])
{
	int first = parse_number(word[1]), second = parse_number(word[2]), third = parse_number(word[3]);

	if (strcmp(word[0], "topic") == 0)
		return rd_kafka_mock_topic_create(cluster, word[1], second, nodes);
	if (strcmp(word[0], "down") == 0)
		return rd_kafka_mock_broker_set_down(cluster, first);
	if (strcmp(word[0], "up") == 0)
		return rd_kafka_mock_broker_set_up(cluster, first);
	if (strcmp(word[0], "leader") == 0)
		return rd_kafka_mock_partition_set_leader(cluster, word[1], second, third);
	if (strcmp(word[0], "delay") == 0)
		return rd_kafka_mock_broker_set_rtt(cluster, first, second);
	if (strcmp(word[0], "produce") == 0)
		return produce_record(word[1], second, word[3]);
	if (strcmp(word[0], "heal") == 0) {
		rd_kafka_mock_clear_request_errors(cluster, (int16_t)first);
		return RD_KAFKA_RESP_ERR_NO_ERROR;
	}
	if (strcmp(word[0], "fail") != 0)
		return RD_KAFKA_RESP_ERR__INVALID_ARG;
	do
		rd_kafka_mock_push_request_errors(cluster, (int16_t)first, 1, second);
	while (--third > 0);
	return RD_KAFKA_RESP_ERR_NO_ERROR;
}

int
main(int argc, char **argv)
{
	rd_kafka_t *handle = open_handle();
	char line[4096];

	nodes = argc > 1 ? parse_number(argv[1]) : 1;
	if ((cluster = rd_kafka_mock_cluster_new(handle, nodes)) == NULL)
		errx(1, "cannot start the mock cluster");
	setlinebuf(stdout);
	puts(rd_kafka_mock_cluster_bootstraps(cluster));
	while (fgets(line, sizeof(line), stdin) != NULL) {
		char *rest = line;
		const char *word[WORDS];
		rd_kafka_resp_err_t code;

		for (int i = 0; i < WORDS; i++)
			word[i] = rest != NULL ? strsep(&rest, i < WORDS - 1 ? " \n" : "\n") : "";
		code = run_command(word);
		printf("%s%s\n", code == 0 ? "ok" : "error ", code == 0 ? "" : rd_kafka_err2str(code));
	}
	rd_kafka_mock_cluster_destroy(cluster);
	rd_kafka_destroy(handle);
	return 0;
}
