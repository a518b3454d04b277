/* Conditional batches through serve. The first one after a start waits a second. */
#include "tests/kafka/serve_kit.h"

static const struct wire_record letters[] = { { "a", 1 }, { "b", 1 }, { "c", 1 } };

static int
produce_at(int fd, int64_t offset)
{
	int64_t base;
	int code = wire_produce_at(fd, "t", 0, offset, WIRE_WRITTEN, letters, 1, &base, NULL);

	ck_assert(code != WIRE_OK || base == offset);
	return code;
}

/* On a busy machine, serve's first attempt to confirm the end may time out. */
static int
produce_when_certain(int fd, int64_t offset)
{
	int code;

	AWAIT((code = produce_at(fd, offset)) != WIRE_STORAGE_FAILURE);
	return code;
}

/* Sends conditional batches of one record for `first` and the next four offsets. */
static void
send_five_from(int fd, int first)
{
	struct wire_bytes requests = { 0 };

	for (int offset = first; offset < first + 5; offset++)
		wire_put_produce_at(&requests, offset, "t", 0, offset, WIRE_WRITTEN, letters, 1);
	session_send(fd, &requests);
}

START_TEST(the_comparison_counts_batches_in_flight)
{
	int fd = serve_start(NULL), other = serve_connect();
	struct wire_bytes requests = { 0 };

	ck_assert_int_eq(produce_when_certain(fd, 1), WIRE_OFFSET_MISMATCH);
	ck_assert_int_eq(produce_at(fd, 0), WIRE_OK);
	rd_kafka_mock_partition_set_leader(cluster, "t", 0, -1);
	wire_put_produce(&requests, 1, "t", 0, WIRE_WRITTEN, letters, 3);
	wire_put_produce_at(&requests, 2, "t", 0, 4, WIRE_WRITTEN, letters, 2);
	wire_put_produce_at(&requests, 3, "t", 0, 4, WIRE_WRITTEN, letters, 1);
	wire_put_produce_at(&requests, 4, "t", 0, 6, WIRE_WRITTEN, letters, 1);
	session_send(fd, &requests);
	ck_assert_int_eq(produce_at(other, 0), WIRE_OFFSET_MISMATCH);
	ck_assert_int_eq(produce_at(other, 1), WIRE_OFFSET_MISMATCH);
	rd_kafka_mock_partition_set_leader(cluster, "t", 0, 1);
	for (int id = 1; id <= 4; id++)
		ck_assert_int_eq(wire_expect(fd, id), id == 3 ? WIRE_OFFSET_MISMATCH : WIRE_OK);
	serve_expect_stored(fd, "x", 7);
}
END_TEST

START_TEST(no_batch_takes_the_place_of_one_that_kafka_refuses)
{
	int fd = serve_start("-Xbatch.num.messages=1");

	ck_assert_int_eq(produce_when_certain(fd, 0), WIRE_OK);
	rd_kafka_mock_push_request_errors(cluster, KAFKA_PRODUCE, 1, RD_KAFKA_RESP_ERR_INVALID_RECORD);
	send_five_from(fd, 1);
	ck_assert_int_eq(wire_expect(fd, 1), WIRE_STORAGE_FAILURE);
	ck_assert(wire_ended(fd, WIRE_DEADLINE_MS));
	serve_expect_stored(serve_connect(), "x", 1);
}
END_TEST

START_TEST(a_batch_at_another_offset_gets_no_answer_and_the_next_is_not_written)
{
	int fd = serve_start(NULL);

	ck_assert_int_eq(produce_when_certain(fd, 0), WIRE_OK);
	serve_write_foreign("x");
	send_five_from(fd, 1);
	ck_assert_int_eq(wire_expect(fd, 1), WIRE_LOST);
	ck_assert(serve_has_logged("a conditional batch for offset 1 is stored at 2"));
	ck_assert_int_eq(produce_at(serve_connect(), 3), WIRE_OK);
}
END_TEST

/* Kafka reports too low an end while records wait for a replica. In row 1, a failed producer may have left them. */
START_TEST(records_that_kafka_does_not_report_make_the_end_uncertain)
{
	int fd;

	serve_rewind_ends(true);
	fd = serve_start(NULL);
	if (_i == 1) {
		ck_assert_int_eq(produce_when_certain(fd, 1), WIRE_OFFSET_MISMATCH);
		rd_kafka_mock_push_request_errors(cluster, KAFKA_PRODUCE, 1, RD_KAFKA_RESP_ERR_DUPLICATE_SEQUENCE_NUMBER);
		ck_assert_int_eq(produce_at(fd, 0), WIRE_LOST);
		fd = serve_connect();
		ck_assert_int_eq(wire_produce_one(fd, "t", 1, WIRE_WRITTEN, "x", 1, NULL), WIRE_OK);	/* the new producer runs */
	}
	serve_write_foreign("x");
	serve_write_foreign("y");
	ck_assert_int_eq(produce_at(fd, 0), WIRE_STORAGE_FAILURE);
	ck_assert(serve_has_logged("t/0 refused a conditional write: its end is uncertain"));
	serve_rewind_ends(false);
	ck_assert_int_eq(produce_when_certain(fd, 0), WIRE_OFFSET_MISMATCH);
	ck_assert_int_eq(produce_at(fd, 2), WIRE_OK);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("serve");
	TCase *tests = serve_add_case(suite, "expect");

	tcase_add_test(tests, the_comparison_counts_batches_in_flight);
	tcase_add_test(tests, no_batch_takes_the_place_of_one_that_kafka_refuses);
	tcase_add_test(tests, a_batch_at_another_offset_gets_no_answer_and_the_next_is_not_written);
	tcase_add_loop_test(tests, records_that_kafka_does_not_report_make_the_end_uncertain, 0, 2);
	return unit_run(suite);
}
