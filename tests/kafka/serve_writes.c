/* What serve answers when Kafka refuses, delays or misplaces a write. */
#include <signal.h>
#include <sys/wait.h>

#include "client/kafka/handle.h"
#include "tests/kafka/serve_kit.h"

static const char payload[2000];

static int
produce_bytes(int fd, int ack, size_t bytes)
{
	return wire_produce_one(fd, "t", 0, ack, payload, bytes, NULL);
}

/* Also enables the closing frame. */
static int32_t
ask_record_limit(int fd)
{
	struct wire_bytes request = { 0 };
	struct wire_answer answer;
	int32_t limit;

	wire_put_metadata(&request, 1, 3, "t");
	ck_assert_int_eq(wire_ask(fd, &request, &answer), WIRE_OK);
	limit = wire_get_i32(answer.body + 8);
	wire_answer_free(&answer);
	wire_bytes_free(&request);
	return limit;
}

START_TEST(a_write_after_a_foreign_record_is_acknowledged)
{
	int fd = serve_start(NULL);

	serve_expect_stored(fd, "a", 0);
	serve_write_foreign("x");
	serve_expect_stored(fd, "b", 2);
	ck_assert(serve_has_logged("t/0 has another writer: expected offset 1, got 2"));
	serve_expect_stored(fd, "c", 3);
}
END_TEST

/* The first record travels alone, and the second is refused until the foreign record is stored. */
START_TEST(a_batch_with_a_foreign_record_inside_is_neither_acknowledged_nor_refused)
{
	struct wire_record records[] = { { "a", 1 }, { "b", 1 } };
	int fd = serve_start(NULL), observer = serve_connect();
	struct wire_bytes request = { 0 };

	rd_kafka_mock_push_request_errors(cluster, KAFKA_PRODUCE, 1, 0);
	for (int i = 0; i < 10000; i++)
		rd_kafka_mock_push_request_errors(cluster, KAFKA_PRODUCE, 1, RD_KAFKA_RESP_ERR_NOT_ENOUGH_REPLICAS);
	wire_put_produce(&request, 1, "t", 0, WIRE_WRITTEN, records, 2);
	ck_assert_int_eq(wire_send(fd, request.data, request.length), 0);
	AWAIT(wire_high_watermark(observer, "t", 0) == 1);
	kill(serve_pid, SIGSTOP);
	waitpid(serve_pid, NULL, WUNTRACED);
	rd_kafka_mock_partition_set_leader(cluster, "t", 0, 2);	/* refuses a request that is on its way */
	rd_kafka_mock_clear_request_errors(cluster, KAFKA_PRODUCE);
	serve_write_foreign("x");
	kill(serve_pid, SIGCONT);
	ck_assert_int_eq(wire_expect(fd, 1), WIRE_LOST);
	ck_assert(serve_has_logged("inside a batch"));
	serve_expect_stored(observer, "c", 3);
	wire_bytes_free(&request);
}
END_TEST

START_TEST(no_pipelined_write_overtakes_a_refused_one)
{
	int fd = serve_start(NULL), ack = _i == 0 ? WIRE_WRITTEN : WIRE_NONE;
	struct wire_bytes requests = { 0 };

	rd_kafka_mock_push_request_errors(cluster, KAFKA_PRODUCE, 1, RD_KAFKA_RESP_ERR_INVALID_RECORD);
	for (int id = 0; id < 10; id++)
		wire_put_produce_one(&requests, id, "t", 0, id == 0 ? ack : WIRE_WRITTEN, "x", 1);
	ck_assert_int_eq(wire_send(fd, requests.data, requests.length), 0);
	ck_assert_int_eq(wire_expect(fd, 0), ack == WIRE_NONE ? WIRE_LOST : WIRE_STORAGE_FAILURE);
	ck_assert(wire_ended(fd, WIRE_DEADLINE_MS));
	serve_expect_stored(serve_connect(), "a", 0);
	wire_bytes_free(&requests);
}
END_TEST

/* Like the mock cluster, Kafka accepts any sequence number from a new producer, and from one that it has forgotten. */
START_TEST(no_record_overtakes_a_refused_one_at_the_start_or_after_a_pause)
{
	struct wire_record records[] = { { "x", 1 }, { "y", 1 } };
	int fd = serve_start("-Xbatch.num.messages=1");

	if (_i == 1) {
		serve_expect_stored(fd, "a", 0);
		sleep(KAFKA_FORGET_S);
	}
	rd_kafka_mock_push_request_errors(cluster, KAFKA_PRODUCE, 1, RD_KAFKA_RESP_ERR_INVALID_RECORD);
	ck_assert_int_eq(wire_produce(fd, "t", 0, WIRE_WRITTEN, records, 2, NULL, NULL), WIRE_STORAGE_FAILURE);
	serve_expect_stored(serve_connect(), "b", _i);
}
END_TEST

START_TEST(a_partly_stored_write_ends_without_an_answer_or_closing_frame)
{
	struct wire_record records[] = { { payload, 900 }, { payload, 900 } };
	int fd;

	serve_configure("max.message.bytes=1000", "");
	ask_record_limit(fd = serve_start(NULL));
	rd_kafka_mock_push_request_errors(cluster, KAFKA_PRODUCE, 2, 0, RD_KAFKA_RESP_ERR_INVALID_RECORD);
	ck_assert_int_eq(wire_produce(fd, "t", 0, WIRE_WRITTEN, records, 2, NULL, NULL), WIRE_LOST);
	serve_expect_stored(serve_connect(), "a", 1);
}
END_TEST

START_TEST(an_acknowledgement_without_an_offset_is_an_unknown_outcome)
{
	int fd = serve_start(NULL);

	serve_expect_stored(fd, "a", 0);
	rd_kafka_mock_push_request_errors(cluster, KAFKA_PRODUCE, 1, RD_KAFKA_RESP_ERR_DUPLICATE_SEQUENCE_NUMBER);
	ck_assert_int_eq(produce_bytes(fd, WIRE_WRITTEN, 1), WIRE_LOST);
	serve_expect_stored(serve_connect(), "b", 1);
}
END_TEST

START_TEST(a_write_waits_for_a_leader_and_delays_no_other_partition)
{
	int fd;

	rd_kafka_mock_partition_set_leader(cluster, "t", 0, -1);
	fd = serve_start(NULL);
	ck_assert_int_eq(produce_bytes(fd, WIRE_NONE, 1), WIRE_OK);
	ck_assert_int_eq(wire_produce_one(serve_connect(), "t", 1, WIRE_WRITTEN, "x", 1, NULL), WIRE_OK);
	rd_kafka_mock_partition_set_leader(cluster, "t", 0, 2);
	serve_expect_stored(fd, "a", 1);
}
END_TEST

START_TEST(the_partitions_of_a_dead_node_leave_room_for_the_others)
{
	enum { RECORDS = 100000 };
	static struct wire_record records[RECORDS];
	int fd;

	serve_configure("", "drain_timeout = 10ms");
	rd_kafka_mock_partition_set_leader(cluster, "t", 0, 2);
	fd = serve_start(NULL);
	for (int i = 0; i < RECORDS; i++)
		records[i] = (struct wire_record){ "0123456789", 10 };
	for (int partition = 0; partition < PARTITIONS; partition++)
		ck_assert_int_eq(wire_produce_one(fd, "t", partition, WIRE_WRITTEN, "x", 1, NULL), WIRE_OK);
	rd_kafka_mock_broker_set_down(cluster, 1);
	for (int partition = 1; partition < PARTITIONS; partition++)
		ck_assert_int_eq(wire_produce(serve_connect(), "t", partition, WIRE_NONE, records, RECORDS, NULL, NULL), WIRE_OK);
	serve_expect_stored(fd, "a", 1);
	serve_expect_stored(fd, "b", 2);
}
END_TEST

START_TEST(a_write_that_timed_out_is_stored_in_order_when_kafka_returns)
{
	int fd = serve_start("--timeout=6s");

	ask_record_limit(fd);
	rd_kafka_mock_broker_set_down(cluster, 1);
	ck_assert_int_eq(produce_bytes(fd, WIRE_WRITTEN, 1), WIRE_LOST);
	rd_kafka_mock_broker_set_up(cluster, 1);
	AWAIT(wire_high_watermark(fd = serve_connect(), "t", 0) == 1);
	serve_expect_stored(fd, "a", 1);
}
END_TEST

START_TEST(forced_and_the_record_limit_follow_the_settings_in_kafka)
{
	int fd;

	serve_configure("flush.messages=2\nmax.message.bytes=1074", "[log]\nvisibility = written");
	ck_assert_int_eq(ask_record_limit(fd = serve_start(NULL)), 1000);
	ck_assert_int_eq(produce_bytes(fd, WIRE_WRITTEN, 1001), WIRE_RECORD_TOO_LARGE);
	ck_assert_int_eq(produce_bytes(fd, WIRE_FORCED, 1), WIRE_STORAGE_FAILURE);
	ck_assert(serve_has_logged("refused a write with ack forced; set min.insync.replicas=2"));
	serve_expect_stored(fd, "a", 0);
	serve_configure("flush.messages=2\nmin.insync.replicas=2\ncleanup.policy=compact", "");
	AWAIT(serve_has_logged("ack forced is now accepted") && serve_has_logged("cannot restart until topic 't' is fixed"));
	ck_assert_int_eq(produce_bytes(fd, WIRE_FORCED, 1001), WIRE_OK);
}
END_TEST

START_TEST(read_only_refuses_writes)
{
	int fd = serve_start("--read-only");

	ck_assert_int_eq(ask_record_limit(fd), 0);
	ck_assert_int_eq(produce_bytes(fd, WIRE_WRITTEN, 1), ACCESS_DENIED);
}
END_TEST

START_TEST(version_3_is_refused_with_any_ack)
{
	int fd = serve_start(NULL);
	struct wire_bytes request = { 0 };

	for (int ack = WIRE_NONE; ack <= WIRE_FORCED; ack++) {
		wire_put_produce_one(&request, ack, "t", 0, ack, "x", 1);
		wire_set_i16(request.data + 6, 3);
		session_send(fd, &request);
		ck_assert_int_eq(wire_expect(fd, ack), WIRE_UNSUPPORTED_VERSION);
	}
	wire_begin(&request, 6, 1, 3);	/* GAP */
	wire_put_name(&request, "t");
	wire_put_i32(&request, 0);
	wire_put_i64(&request, 0);
	wire_end(&request, 0);
	session_send(fd, &request);
	ck_assert_int_eq(wire_expect(fd, 3), WIRE_UNSUPPORTED_VERSION);
	wire_put_report(&request, 4, "t", 0, 0, "job");
	session_send(fd, &request);
	ck_assert_int_eq(wire_expect(fd, 4), WIRE_UNSUPPORTED_VERSION);
	serve_expect_stored(fd, "a", 0);
	ck_assert(!serve_has_logged("Kafka client"));
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("serve");
	TCase *tests = serve_add_case(suite, "writes");

	tcase_add_test(tests, a_write_after_a_foreign_record_is_acknowledged);
	tcase_add_test(tests, a_batch_with_a_foreign_record_inside_is_neither_acknowledged_nor_refused);
	tcase_add_loop_test(tests, no_pipelined_write_overtakes_a_refused_one, 0, 2);
	tcase_add_loop_test(tests, no_record_overtakes_a_refused_one_at_the_start_or_after_a_pause, 0, 2);
	tcase_add_test(tests, a_partly_stored_write_ends_without_an_answer_or_closing_frame);
	tcase_add_test(tests, an_acknowledgement_without_an_offset_is_an_unknown_outcome);
	tcase_add_test(tests, a_write_waits_for_a_leader_and_delays_no_other_partition);
	tcase_add_test(tests, the_partitions_of_a_dead_node_leave_room_for_the_others);
	tcase_add_test(tests, a_write_that_timed_out_is_stored_in_order_when_kafka_returns);
	tcase_add_test(tests, forced_and_the_record_limit_follow_the_settings_in_kafka);
	tcase_add_test(tests, read_only_refuses_writes);
	tcase_add_test(tests, version_3_is_refused_with_any_ack);
	return unit_run(suite);
}
