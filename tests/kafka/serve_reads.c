/* Reading records that others have written to Kafka, or that Kafka cannot deliver. */
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "tests/kafka/serve_kit.h"

enum { READERS = 20 };

static void
expect_at(int fd, int64_t offset, int error, const char *payloads)
{
	serve_send_fetch(fd, offset);
	serve_expect_fetched(fd, error, payloads);
}

START_TEST(followers_get_the_records_of_another_process_across_a_leader_change)
{
	int fd = serve_start("--read-only"), followers[READERS];

	for (int i = 0; i < READERS; i++)
		serve_send_fetch(followers[i] = serve_connect(), 0);
	ck_assert_int_eq(wire_high_watermark(fd, "t", 0), 0);
	rd_kafka_mock_partition_set_leader(cluster, "t", 0, 2);
	serve_write_foreign("a");
	for (int i = 0; i < READERS; i++)
		serve_expect_fetched(followers[i], WIRE_OK, "a");
}
END_TEST

/*
 * The first record travels alone, and the rest is refused for a while. Unlike Kafka, the mock would store a third request that
 * overtakes the refused one.
 */
START_TEST(a_follower_gets_the_first_batch_whole)
{
	struct wire_record records[] = { { "a", 1 }, { "b", 1 }, { "c", 1 } };
	int fd = serve_start_with("-Xretry.backoff.ms=500", "-Xmax.in.flight=1"), follower = serve_connect();

	serve_send_fetch(follower, 0);
	rd_kafka_mock_push_request_errors(cluster, KAFKA_PRODUCE, 2, 0, RD_KAFKA_RESP_ERR_NOT_ENOUGH_REPLICAS);
	ck_assert_int_eq(wire_produce(fd, "t", 0, WIRE_WRITTEN, records, 3, NULL, NULL), WIRE_OK);
	serve_expect_fetched(follower, WIRE_OK, "abc");
}
END_TEST

START_TEST(requests_see_what_another_process_has_just_written)
{
	int fd = serve_start("--read-only");

	ck_assert_int_eq(wire_high_watermark(fd, "t", 0), 0);
	serve_write_foreign("a");
	ck_assert_int_eq(wire_high_watermark(fd, "t", 0), 1);
	serve_write_foreign("b");
	serve_write_foreign("c");
	expect_at(fd, 2, WIRE_OK, "c");
	expect_at(fd, 4, WIRE_OFFSET_OUT_OF_RANGE, "");
}
END_TEST

/* Another serve may have shown the reader more. In the second row, the answer is full after one record. */
START_TEST(a_fetch_that_does_not_wait_reports_the_end_in_kafka)
{
	int fd = serve_start(NULL);
	struct wire_fetched fetched;

	serve_expect_stored(fd, "a", 0);
	ck_assert_int_eq(wire_fetch(fd, "t", 0, 0, WIRE_PAYLOAD_MAX, 0, 1, &fetched), WIRE_OK);
	wire_fetched_free(&fetched);
	serve_write_foreign("b");
	ck_assert_int_eq(wire_fetch(fd, "t", 0, 0, _i == 0 ? WIRE_PAYLOAD_MAX : 9, 0, 1, &fetched), WIRE_OK);
	ck_assert_int_eq(fetched.high_watermark, 2);
	wire_fetched_free(&fetched);
}
END_TEST

/* A query takes two requests, and Kafka answers only three queries. */
START_TEST(pipelined_fetches_share_their_query_for_the_end)
{
	int fd = serve_start("--read-only");
	struct wire_bytes requests = { 0 };

	ck_assert_int_eq(wire_high_watermark(fd, "t", 0), 0);
	for (int i = 0; i < 10000; i++)
		rd_kafka_mock_push_request_errors(cluster, KAFKA_LIST_OFFSETS, 1,
		    i < 6 ? 0 : RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED);
	for (int partition = 0; partition < PARTITIONS; partition++)
		wire_put_fetch(&requests, partition, "t", partition, 0, WIRE_PAYLOAD_MAX, 0, 1);
	ck_assert_int_eq(wire_send(fd, requests.data, requests.length), 0);
	for (int partition = 0; partition < PARTITIONS; partition++)
		ck_assert_int_eq(wire_expect(fd, partition), WIRE_OK);
	wire_bytes_free(&requests);
}
END_TEST

/* Kafka may have stored the write, and another serve may have shown it to the reader. */
START_TEST(the_end_is_not_reported_while_a_write_and_kafka_are_missing)
{
	int fd = serve_start(NULL), reader = serve_connect();
	struct wire_bytes request = { 0 };

	serve_expect_stored(fd, "a", 0);
	ck_assert_int_eq(wire_high_watermark(fd, "t", 0), 1);
	rd_kafka_mock_broker_set_down(cluster, 1);
	ck_assert_int_eq(wire_produce_one(fd, "t", 0, WIRE_NONE, "b", 1, NULL), WIRE_OK);
	wire_put_fetch(&request, 1, "t", 0, 1, WIRE_PAYLOAD_MAX, 0, 1);
	ck_assert_int_eq(wire_send(reader, request.data, request.length), 0);
	AWAIT(serve_has_logged("t/0 is closed until Kafka reports its offsets"));
	ck_assert(wire_silent(reader, 300));
	rd_kafka_mock_broker_set_up(cluster, 1);
	ck_assert_int_eq(wire_expect(reader, 1), WIRE_OK);
	wire_bytes_free(&request);
}
END_TEST

START_TEST(an_end_that_may_be_stale_is_not_reported_while_kafka_is_away)
{
	int fd = serve_start(_i == 0 ? "--read-only" : "--shared"), reader = serve_connect();
	struct wire_bytes request = { 0 };
	struct wire_answer answer;
	struct wire_fetched fetched;

	ck_assert_int_eq(wire_high_watermark(fd, "t", 0), 0);
	serve_write_foreign("a");
	rd_kafka_mock_broker_set_down(cluster, 1);
	wire_put_fetch(&request, 1, "t", 0, 0, WIRE_PAYLOAD_MAX, 0, 1);
	session_send(reader, &request);
	wire_put_metadata(&request, 1, 2, "t");
	ck_assert_int_eq(wire_ask(fd, &request, NULL), WIRE_STORAGE_FAILURE);
	rd_kafka_mock_broker_set_up(cluster, 1);
	ck_assert_int_eq(wire_read_answer(reader, &answer, WIRE_DEADLINE_MS), 0);
	ck_assert_int_eq(wire_parse_fetched(&answer, &fetched), 0);
	ck_assert_uint_gt(fetched.length, 0);
	ck_assert(serve_has_logged("is open again"));
	wire_fetched_free(&fetched);
	wire_answer_free(&answer);
	wire_bytes_free(&request);
}
END_TEST

/* The first FETCH does not wait, so serve caches the record without following the partition. */
START_TEST(a_follower_gets_the_cached_records_while_kafka_is_away)
{
	int fd = serve_start("--shared");
	struct wire_fetched fetched;

	serve_expect_stored(fd, "a", 0);
	ck_assert_int_eq(wire_fetch(fd, "t", 0, 0, WIRE_PAYLOAD_MAX, 0, 1, &fetched), WIRE_OK);
	wire_fetched_free(&fetched);
	rd_kafka_mock_broker_set_down(cluster, 1);
	ck_assert_int_eq(wire_fetch(fd, "t", 0, 0, WIRE_PAYLOAD_MAX, 100, 1, &fetched), WIRE_OK);
	ck_assert_uint_gt(fetched.length, 0);
	wire_fetched_free(&fetched);
}
END_TEST

START_TEST(readers_at_different_offsets_get_their_own_records)
{
	static const char letters[READERS + 1] = "abcdefghijklmnopqrst";
	struct wire_record records[READERS];
	int fd = serve_start(NULL), readers[READERS];

	for (int i = 0; i < READERS; i++)
		records[i] = (struct wire_record){ &letters[i], 1 };
	ck_assert_int_eq(wire_produce(fd, "t", 0, WIRE_WRITTEN, records, READERS, NULL, NULL), WIRE_OK);
	for (int i = READERS - 1; i >= 0; i--)
		serve_send_fetch(readers[i] = serve_connect(), i);
	for (int i = 0; i < READERS; i++)
		serve_expect_fetched(readers[i], WIRE_OK, &letters[i]);
}
END_TEST

START_TEST(an_empty_or_null_value_is_a_gap_and_shifts_no_offset)
{
	int fd = serve_start(NULL);

	serve_write_foreign("a");
	serve_write_foreign(_i == 0 ? "" : NULL);
	serve_write_foreign("c");
	expect_at(fd, 0, WIRE_OK, "a");
	expect_at(fd, 1, WIRE_OFFSET_OUT_OF_RANGE, "");
	ck_assert_int_eq(wire_log_start(serve_connect(), "t", 0), 0);
	ck_assert_int_eq(wire_log_start(fd, "t", 0), 2);
	ck_assert_int_eq(wire_log_start(fd, "t", 0), 0);
	expect_at(fd, 2, WIRE_OK, "c");
	ck_assert(serve_has_logged("t/0 cannot be read at offset 1: the value is empty"));
}
END_TEST

START_TEST(a_refused_fetch_inside_the_log_can_be_retried)
{
	static const rd_kafka_resp_err_t errors[] = { RD_KAFKA_RESP_ERR_OFFSET_OUT_OF_RANGE, RD_KAFKA_RESP_ERR_INVALID_MSG };
	int fd = serve_start(NULL);

	serve_expect_stored(fd, "a", 0);
	rd_kafka_mock_push_request_errors(cluster, KAFKA_FETCH, 1, errors[_i]);
	expect_at(fd, 0, WIRE_STORAGE_FAILURE, "");
	expect_at(fd, 0, WIRE_OK, "a");
}
END_TEST

START_TEST(an_end_that_goes_back_briefly_is_hidden_from_clients)
{
	int fd = serve_start(NULL);

	serve_expect_stored(fd, "a", 0);
	serve_rewind_ends(true);
	serve_send_fetch(serve_connect(), 9);	/* makes serve ask for the end */
	AWAIT(serve_has_logged("end went back from 1 to 0"));
	expect_at(fd, 0, WIRE_OK, "a");
	serve_rewind_ends(false);
	ck_assert_int_eq(wire_high_watermark(fd, "t", 0), 1);
	serve_expect_stored(fd, "b", 1);
}
END_TEST

START_TEST(a_partition_that_has_lost_records_stays_closed)
{
	int fd = serve_start(NULL);

	serve_expect_stored(fd, "a", 0);
	serve_expect_stored(fd, "b", 1);
	ck_assert_int_eq(wire_high_watermark(fd, "t", 0), 2);
	serve_rewind_ends(true);
	/* A real Kafka refuses every attempt. The mock still has the records, and librdkafka may repeat a fetch. */
	for (int i = 0; i < 10; i++)
		rd_kafka_mock_push_request_errors(cluster, KAFKA_FETCH, 1, RD_KAFKA_RESP_ERR_OFFSET_OUT_OF_RANGE);
	expect_at(fd, 1, WIRE_STORAGE_FAILURE, "");
	AWAIT(serve_has_logged("t/0 is closed: Kafka has lost records, its end went back from 2 to 0"));
	serve_rewind_ends(false);
	ck_assert_int_eq(wire_produce_one(fd, "t", 0, WIRE_WRITTEN, "b", 1, NULL), WIRE_STORAGE_FAILURE);
	ck_assert_int_eq(wire_produce_one(fd, "t", 1, WIRE_WRITTEN, "b", 1, NULL), WIRE_OK);
}
END_TEST

/* The mock cluster keeps 5 MB. */
START_TEST(records_that_retention_has_removed_are_out_of_range)
{
	static char value[900000];
	int fd = serve_start(NULL);

	memset(value, 'x', sizeof(value) - 1);
	for (int i = 0; i < 7; i++)
		serve_expect_stored(fd, value, i);
	expect_at(fd, 0, WIRE_OFFSET_OUT_OF_RANGE, "");
	ck_assert_int_gt(wire_log_start(fd, "t", 0), 0);
}
END_TEST

START_TEST(sighup_applies_new_access_rules_to_a_held_fetch)
{
	int fd = serve_start(NULL);

	serve_send_fetch(fd, 0);
	serve_configure("", "[log]\nallow_read = nonsense");
	kill(serve_pid, SIGHUP);
	AWAIT(serve_has_logged("nothing was reloaded"));
	serve_configure("", "[log]\nallow_read = none\nallow_write = none");
	kill(serve_pid, SIGHUP);
	serve_expect_fetched(fd, ACCESS_DENIED, "");
	ck_assert_int_eq(wire_produce_one(fd, "t", 0, WIRE_WRITTEN, "a", 1, NULL), ACCESS_DENIED);
}
END_TEST

/* 50,000 records fill the queue. Only a running stream seeks, so a held FETCH starts one before they arrive. */
START_TEST(a_full_queue_causes_a_seek_to_the_next_record)
{
	int fd;

	setenv("MOCK_LOG_SEEKS", "1", 1);
	fd = serve_start("--read-only");
	serve_send_fetch(serve_connect(), 0);
	ck_assert_int_eq(wire_high_watermark(fd, "t", 0), 0);
	serve_write_batch("a", 0, 50000);
	AWAIT(serve_has_logged("seek to 50000"));
	serve_write_foreign("b");
	expect_at(fd, 50000, WIRE_OK, "b");
}
END_TEST

/* A full queue costs a seek, and often a second in which librdkafka sleeps. */
START_TEST(a_record_of_8_mb_does_not_fill_the_queue)
{
	static char value[8000000 + 1];
	int fd;

	memset(value, 'x', sizeof(value) - 1);
	setenv("MOCK_LOG_SEEKS", "1", 1);
	serve_configure("max.message.bytes=9437184", "max_frame_bytes = 9MiB");
	serve_expect_stored(fd = serve_start(NULL), value, 0);
	expect_at(fd, 0, WIRE_OK, value);
	serve_expect_stored(fd, "a", 1);	/* a seek would be logged by now */
	ck_assert(!serve_has_logged("seek to"));
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("serve");
	TCase *tests = serve_add_case(suite, "reads");

	tcase_add_test(tests, followers_get_the_records_of_another_process_across_a_leader_change);
	tcase_add_test(tests, a_follower_gets_the_first_batch_whole);
	tcase_add_test(tests, requests_see_what_another_process_has_just_written);
	tcase_add_loop_test(tests, a_fetch_that_does_not_wait_reports_the_end_in_kafka, 0, 2);
	tcase_add_test(tests, pipelined_fetches_share_their_query_for_the_end);
	tcase_add_test(tests, the_end_is_not_reported_while_a_write_and_kafka_are_missing);
	tcase_add_loop_test(tests, an_end_that_may_be_stale_is_not_reported_while_kafka_is_away, 0, 2);
	tcase_add_test(tests, a_follower_gets_the_cached_records_while_kafka_is_away);
	tcase_add_test(tests, readers_at_different_offsets_get_their_own_records);
	tcase_add_test(tests, a_full_queue_causes_a_seek_to_the_next_record);
	tcase_add_test(tests, a_record_of_8_mb_does_not_fill_the_queue);
	tcase_add_loop_test(tests, an_empty_or_null_value_is_a_gap_and_shifts_no_offset, 0, 2);
	tcase_add_loop_test(tests, a_refused_fetch_inside_the_log_can_be_retried, 0, 2);
	tcase_add_test(tests, an_end_that_goes_back_briefly_is_hidden_from_clients);
	tcase_add_test(tests, a_partition_that_has_lost_records_stays_closed);
	tcase_add_test(tests, records_that_retention_has_removed_are_out_of_range);
	tcase_add_test(tests, sighup_applies_new_access_rules_to_a_held_fetch);
	return unit_run(suite);
}
