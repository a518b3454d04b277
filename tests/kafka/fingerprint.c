/* Reads single records from a mock cluster with client/kafka/handle.c. */
#include <unistd.h>

#include <librdkafka/rdkafka.h>
#include <librdkafka/rdkafka_mock.h>

#include "client/kafka/handle.h"
#include "tests/kit/unit.h"

enum { TIMEOUT_MS = UNIT_TIMEOUT_S * 1000 };

static rd_kafka_t *
open_handle(rd_kafka_type_t type, const char *key, const char *value)
{
	rd_kafka_conf_t *conf = rd_kafka_conf_new();

	rd_kafka_conf_set_log_cb(conf, NULL);
	ck_assert_int_eq(rd_kafka_conf_set(conf, "auto.offset.reset", "error", NULL, 0), RD_KAFKA_CONF_OK);
	ck_assert_int_eq(rd_kafka_conf_set(conf, key, value, NULL, 0), RD_KAFKA_CONF_OK);
	return rd_kafka_new(type, conf, NULL, 0);
}

/* Acts like a read that times out just before Kafka refuses it. The start itself adds to the queue, so the node is down then. */
static void
leave_refusal(rd_kafka_mock_cluster_t *cluster, rd_kafka_t *consumer, rd_kafka_topic_t *topic, int64_t offset)
{
	rd_kafka_queue_t *queue = rd_kafka_queue_get_partition(consumer, "t", 0);
	size_t length;

	rd_kafka_mock_broker_set_down(cluster, 1);
	ck_assert_int_eq(rd_kafka_consume_start(topic, 0, offset), 0);
	while ((length = rd_kafka_queue_length(queue)) == 0)
		usleep(10000);
	rd_kafka_mock_broker_set_up(cluster, 1);
	while (rd_kafka_queue_length(queue) == length)
		usleep(10000);
	rd_kafka_consume_stop(topic, 0);
	rd_kafka_queue_destroy(queue);
}

START_TEST(the_refusal_of_an_earlier_read_does_not_answer_the_next)
{
	rd_kafka_t *producer = open_handle(RD_KAFKA_PRODUCER, "test.mock.num.brokers", "1");
	rd_kafka_mock_cluster_t *cluster = rd_kafka_handle_mock_cluster(producer);
	rd_kafka_t *consumer = open_handle(RD_KAFKA_CONSUMER, "bootstrap.servers", rd_kafka_mock_cluster_bootstraps(cluster));
	struct kafka_fingerprint record;
	rd_kafka_topic_t *topic;
	char value[] = "a";

	rd_kafka_mock_topic_create(cluster, "t", 1, 1);
	topic = rd_kafka_topic_new(consumer, "t", NULL);
	leave_refusal(cluster, consumer, topic, 1);
	for (int i = 0; i < 2; i++)
		rd_kafka_producev(producer, RD_KAFKA_V_TOPIC("t"), RD_KAFKA_V_VALUE(value, 1), RD_KAFKA_V_END);
	ck_assert_int_eq(rd_kafka_flush(producer, TIMEOUT_MS), 0);
	ck_assert_int_eq(kafka_handle_read_fingerprint(consumer, "t", 0, 1, &record, TIMEOUT_MS), 0);
	ck_assert_int_eq(record.offset, 1);
	ck_assert_int_eq(kafka_handle_read_fingerprint(consumer, "t", 0, 3, &record, TIMEOUT_MS),
	    RD_KAFKA_RESP_ERR__AUTO_OFFSET_RESET);
	rd_kafka_topic_destroy(topic);
	rd_kafka_destroy(consumer);
	rd_kafka_destroy(producer);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("fingerprint");
	TCase *tests = unit_add_case(suite, "reads", UNIT_TIMEOUT_S);

	tcase_add_test(tests, the_refusal_of_an_earlier_read_does_not_answer_the_next);
	return unit_run(suite);
}
