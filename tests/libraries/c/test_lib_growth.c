/* The producer's requests and memory do not grow faster than its work. */
#include <signal.h>
#include <stdio.h>

#include "client/lib/logbroker.h"
#include "client/lib/producer/producer_state.h"
#include "common/clock.h"
#include "tests/kit/session.h"

static struct lb_producer *producer;
static struct lb_topic *topic;

/* The producer has no linger and one request in flight. It has sent one record to t/0. */
static void
start_producer(const struct broker_config *config, enum lb_ack ack)
{
	struct lb_producer_options options = lb_producer_defaults();
	char address[32];

	options.ack = ack;
	options.linger_ms = 0;
	options.in_flight = 1;
	options.memory_bytes = 100000;
	options.delivery_timeout_ms = 1600 * 1000;
	broker_start(&broker, config);
	snprintf(address, sizeof(address), "127.0.0.1:%d", broker.port);
	ck_assert_int_eq(lb_producer_open(&producer, address, &options, NULL), LB_OK);
	ck_assert_int_eq(lb_topic_open(&topic, producer, "t", NULL), LB_OK);
	producer->spare_until_ns = 0;	/* so that the number of METADATA requests does not depend on time */
	ck_assert_int_eq(lb_topic_send_to(topic, 0, "x", 1, NULL, NULL, NULL), LB_OK);
	ck_assert_int_eq(lb_producer_flush(producer, WIRE_DEADLINE_MS, NULL), LB_OK);
}

static void
send_records(int count, size_t bytes)
{
	static const char payload[60000];

	for (int i = 0; i < count; i++) {
		ck_assert_int_eq(lb_topic_send(topic, NULL, 0, payload, bytes, NULL, NULL, NULL), LB_OK);
		lb_source_process(lb_producer_source(producer));
	}
}

static void
close_and_expect_requests(const char *api, int count)
{
	char labels[64];

	snprintf(labels, sizeof(labels), "api=\"%s\",code=\"NONE\"", api);
	ck_assert_int_eq(lb_producer_close(producer, WIRE_DEADLINE_MS, NULL, NULL), LB_OK);
	ck_assert_msg(broker_wait_metric(&broker, "logbroker_requests_total", labels, count, WIRE_DEADLINE_MS),
	    "%g requests instead of %d", broker_metric(&broker, "logbroker_requests_total", labels), count);
	session_end();
}

static const struct {
	int64_t waited_s;
	int batches;
} waits[] = { { 50, 4 }, { 101, 8 } };

START_TEST(a_waiting_batch_grows_for_a_sixteenth_of_the_timeout)
{
	start_producer(&(struct broker_config){ .topics = "t = 4\n", .workers = 1 }, LB_ACK_WRITTEN);
	broker_freeze(broker.workers[0]);
	send_records(40, 1);
	producer->stopwatch.counted_ns += waits[_i].waited_s * CLOCK_NS_PER_S;
	send_records(40, 1);
	kill(broker.workers[0], SIGCONT);
	close_and_expect_requests("produce", 2 + waits[_i].batches);
}
END_TEST

/* Advances the producer's stopwatch, and returns the number of records that have timed out unsent. */
static uint64_t
pass_seconds(int64_t seconds)
{
	struct lb_totals totals;

	producer->stopwatch.counted_ns += seconds * CLOCK_NS_PER_S;
	lb_source_process(lb_producer_source(producer));
	lb_producer_totals(producer, &totals);
	return totals.not_sent;
}

START_TEST(a_record_that_joins_a_waiting_batch_gets_the_whole_timeout)
{
	start_producer(&(struct broker_config){ .workers = 1 }, LB_ACK_WRITTEN);
	broker_freeze(broker.workers[0]);
	send_records(2, 1);
	pass_seconds(90);
	send_records(1, 1);
	ck_assert_uint_eq(pass_seconds(1595), 0);
	ck_assert_uint_eq(pass_seconds(6), 2);
	lb_producer_free(producer);
	kill(broker.workers[0], SIGCONT);
	session_end();
}
END_TEST

START_TEST(batches_with_ack_none_grow_while_the_broker_is_behind)
{
	start_producer(&(struct broker_config){ 0 }, LB_ACK_NONE);
	broker_freeze(broker.workers[0]);
	send_records(400, 1);
	kill(broker.workers[0], SIGCONT);
	close_and_expect_requests("produce", 1 + 256 + 1);
}
END_TEST

START_TEST(small_batches_after_large_ones_reserve_limited_memory)
{
	start_producer(&(struct broker_config){ .topics = "t = 8\n", .workers = 1 }, LB_ACK_WRITTEN);
	for (int i = 0; i < 8; i++) {
		send_records(1, 60000);
		ck_assert_int_eq(lb_producer_flush(producer, WIRE_DEADLINE_MS, NULL), LB_OK);
	}
	ck_assert_uint_eq(producer->pool.taken_bytes, 0);
	broker_freeze(broker.workers[0]);
	send_records(8, 1);
	ck_assert_uint_lt(producer->pool.taken_bytes, 3 * producer->options.memory_bytes);
	kill(broker.workers[0], SIGCONT);
	close_and_expect_requests("produce", 17);
}
END_TEST

START_TEST(a_connection_asks_only_for_the_topics_of_its_group)
{
	start_producer(&(struct broker_config){ .topics = "t = 1\nu = 1\n",
	    .sections = "[topic t]\ngroup = 0\n[topic u]\ngroup = 1\n" }, LB_ACK_WRITTEN);
	ck_assert_int_eq(lb_topic_open(&topic, producer, "u", NULL), LB_OK);
	send_records(1, 1);
	close_and_expect_requests("metadata", 4);
}
END_TEST

START_TEST(a_confirmation_lists_the_partitions_only_when_that_is_due)
{
	bool due = _i == 1;
	int64_t refresh_ns = due ? 0 : INT64_MAX;

	start_producer(&(struct broker_config){ 0 }, LB_ACK_NONE);
	topic->refresh_ns = refresh_ns;
	send_records(1, 1);
	ck_assert_int_eq(lb_producer_flush(producer, WIRE_DEADLINE_MS, NULL), LB_OK);
	ck_assert_int_eq(topic->refresh_ns != refresh_ns, due);
	close_and_expect_requests("metadata", 4);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("lib_growth");
	TCase *tcase = unit_add_case(suite, "growth", UNIT_TIMEOUT_S);

	tcase_add_loop_test(tcase, a_waiting_batch_grows_for_a_sixteenth_of_the_timeout, 0, sizeof(waits) / sizeof(waits[0]));
	tcase_add_test(tcase, a_record_that_joins_a_waiting_batch_gets_the_whole_timeout);
	tcase_add_test(tcase, batches_with_ack_none_grow_while_the_broker_is_behind);
	tcase_add_test(tcase, small_batches_after_large_ones_reserve_limited_memory);
	tcase_add_test(tcase, a_connection_asks_only_for_the_topics_of_its_group);
	tcase_add_loop_test(tcase, a_confirmation_lists_the_partitions_only_when_that_is_due, 0, 2);
	return broker_main(suite);
}
