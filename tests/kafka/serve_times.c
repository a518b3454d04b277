/* TIMES and FIND from Kafka's timestamps. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "tests/kafka/serve_kit.h"

enum { FIND = 4, TIMES = 5, ALL = INT32_MAX };

static int
ask_times(int fd, int64_t offset, int32_t max_marks, struct wire_answer *answer)
{
	struct wire_bytes request = { 0 };
	size_t start = wire_begin(&request, TIMES, 1, 1);
	int error;

	wire_put_name(&request, "t");
	wire_put_i32(&request, 0);
	wire_put_i64(&request, offset);
	wire_put_i32(&request, max_marks);
	wire_end(&request, start);
	error = wire_ask(fd, &request, answer);
	wire_bytes_free(&request);
	return error;
}

/* `expected` has "OFFSET=TIME " or "OFFSET<BOUND " for each mark, then the end offset. */
static void
expect_times(int fd, int64_t offset, int32_t max_marks, const char *expected)
{
	struct wire_answer answer;
	char text[8192], *to = text;

	ck_assert_int_eq(ask_times(fd, offset, max_marks, &answer), WIRE_OK);
	ck_assert_uint_eq(answer.body_length, 20 + 16 * (size_t)wire_get_i32(answer.body + 16));
	ck_assert_uint_lt(answer.body_length, sizeof(text) / 3);
	for (const uint8_t *mark = answer.body + 20; mark < answer.body + answer.body_length; mark += 16) {
		int64_t first = wire_get_i64(mark), time_ms = wire_get_i64(mark + 8);

		if (~time_ms == wire_get_i64(answer.body))
			to += sprintf(to, "%" PRId64 "<now ", first);
		else
			to += sprintf(to, "%" PRId64 "%c%" PRId64 " ", first, time_ms < 0 ? '<' : '=',
			    time_ms < 0 ? ~time_ms : time_ms);
	}
	sprintf(to, "%" PRId64, wire_get_i64(answer.body + 8));
	ck_assert_str_eq(text, expected);
	wire_answer_free(&answer);
}

/* An answer covers only what has been loaded, so this loads the records from `offset` to the end. */
static void
fetch_from(int fd, int64_t offset, const char *payloads)
{
	ck_assert_int_gt(wire_high_watermark(fd, "t", 0), offset);
	serve_send_fetch(fd, offset);
	serve_expect_fetched(fd, WIRE_OK, payloads);
}

START_TEST(a_mark_covers_one_second_and_times_may_go_back)
{
	static const int64_t times[] = { 5000, 5999, 6000, 2500, 2001, 5001 };
	int fd = serve_start(NULL);

	for (int i = 0; i < 6; i++)
		serve_write_dated("a", times[i]);
	fetch_from(fd, 0, "aaaaaa");
	expect_times(fd, 0, ALL, "0=5000 2=6000 3=2000 5=5000 6");
	expect_times(fd, 1, 2, "1=5000 2=6000 3");
	expect_times(fd, 4, 1, "4=2000 5");
}
END_TEST

START_TEST(the_end_has_no_marks_and_follows_another_writer)
{
	int fd = serve_start("--read-only");

	expect_times(fd, 0, ALL, "0");
	serve_write_dated("a", 5000);
	expect_times(fd, 0, ALL, "0=5000 1");
	expect_times(fd, 1, ALL, "1");
	ck_assert_int_eq(ask_times(fd, 2, ALL, NULL), WIRE_OFFSET_OUT_OF_RANGE);
}
END_TEST

START_TEST(a_record_without_a_usable_timestamp_has_no_time)
{
	static const int64_t times[] = { -1, -5000, INT64_C(1800000000000000), INT64_MAX };
	int fd = serve_start(NULL);

	serve_write_dated("a", 5000);
	serve_write_dated("b", times[_i]);
	serve_write_dated("c", 5000);
	fetch_from(fd, 0, "abc");
	expect_times(fd, 0, ALL, "0=5000 1<now 2=5000 3");
}
END_TEST

START_TEST(a_gap_has_an_age_only_if_records_follow)
{
	int fd = serve_start(NULL);

	serve_write_dated("", 5500);
	expect_times(fd, 0, 1, "0<now 1");
	serve_write_dated("b", 7000);
	fetch_from(fd, 1, "b");
	expect_times(fd, 0, ALL, "0<5500 1=7000 2");
}
END_TEST

/* The records fill several chunks of the cache. The connection would close if TIMES waited for Kafka. */
START_TEST(fetched_records_are_dated_without_kafka)
{
	enum { RECORDS = 60, BYTES = 333 };
	static char values[RECORDS * BYTES + 1], expected[1024];
	int fd = serve_start(NULL), length = 0;

	memset(values, 'x', sizeof(values) - 1);
	for (int i = 0; i < RECORDS; i++) {
		serve_write_dated(values + (RECORDS - 1) * BYTES, 1000 + i * 200);
		if (i % 5 == 0)
			length += sprintf(expected + length, "%d=%d ", i, 1000 + i * 200);
	}
	sprintf(expected + length, "%d", RECORDS);
	fetch_from(fd, 0, values);
	rd_kafka_mock_broker_set_down(cluster, 1);
	expect_times(fd, 0, ALL, expected);
}
END_TEST

START_TEST(a_request_for_one_mark_loads_one_record)
{
	int fd = serve_start(NULL);

	serve_write_dated("a", 5000);
	serve_write_dated("b", 5000);
	expect_times(fd, 0, 1, "0=5000 1");
	expect_times(fd, 1, 1, "1=5000 2");
	expect_times(fd, 0, 1, "0=5000 2");
}
END_TEST

/* The mock cluster keeps 5 MB. */
START_TEST(an_overtaken_reader_gets_the_oldest_time)
{
	static char value[900000];
	int fd = serve_start(NULL);

	memset(value, 'x', sizeof(value) - 1);
	serve_write_dated(value, 1000);
	ck_assert_int_eq(wire_log_start(fd, "t", 0), 0);
	for (int i = 1; i < 7; i++)
		serve_write_dated(value, 1000 + i * 1000);
	expect_times(fd, 0, 1, "2=3000 3");
}
END_TEST

START_TEST(a_refused_fetch_fails_the_request_once)
{
	int fd = serve_start(NULL);

	serve_write_dated("a", 5000);
	rd_kafka_mock_push_request_errors(cluster, KAFKA_FETCH, 1, RD_KAFKA_RESP_ERR_OFFSET_OUT_OF_RANGE);
	ck_assert_int_eq(ask_times(fd, 0, ALL, NULL), WIRE_STORAGE_FAILURE);
	expect_times(fd, 0, ALL, "0=5000 1");
}
END_TEST

/* The stream is at offset 1. A refusal without an offset is how newer librdkafka reports a log that Kafka has cut. */
START_TEST(a_refusal_of_another_offset_does_not_fail_the_request)
{
	static const struct { const char *refused; int error; } rows[] = {
		{ "0", WIRE_OK }, { "2", WIRE_OK }, { "1", WIRE_STORAGE_FAILURE }, { "-1001", WIRE_STORAGE_FAILURE },
	};
	int fd;

	setenv("MOCK_REFUSAL", rows[_i].refused, 1);
	fd = serve_start(NULL);
	unsetenv("MOCK_REFUSAL");
	serve_write_dated("a", 5000);
	serve_write_dated("b", 6000);
	ck_assert_int_eq(ask_times(fd, 1, ALL, NULL), rows[_i].error);
	expect_times(fd, 1, ALL, "1=6000 2");
}
END_TEST

START_TEST(times_need_allow_read)
{
	serve_configure("", "[log]\nallow_read = none");
	ck_assert_int_eq(ask_times(serve_start(NULL), 0, ALL, NULL), ACCESS_DENIED);
}
END_TEST

static void
expect_found(int fd, int64_t time_ms, int64_t lower, int64_t upper)
{
	struct wire_bytes request = { 0 };
	size_t start = wire_begin(&request, FIND, 1, 1);
	struct wire_answer answer;

	wire_put_name(&request, "t");
	wire_put_i32(&request, 0);
	wire_put_i64(&request, time_ms);
	wire_end(&request, start);
	ck_assert_int_eq(wire_ask(fd, &request, &answer), WIRE_OK);
	ck_assert_int_eq(wire_get_i64(answer.body), lower);
	ck_assert_int_eq(wire_get_i64(answer.body + 8), upper);
	wire_answer_free(&answer);
	wire_bytes_free(&request);
}

/* Kafka finds no offset if the first match is a deleted record. The fillers have the time 1. */
START_TEST(a_search_that_meets_deleted_records_begins_at_the_log_start)
{
	static const struct { const char *times; int64_t time_ms, upper; } rows[] = {
		{ "1=-1 1700000000000=0", 0, 0 },
		{ "1=-1 1000=0", 500, 1 },
		{ "3000=-1 1700000000000=0", 3000, 0 },
	};
	int fd;

	setenv("MOCK_TIMES", rows[_i].times, 1);
	fd = serve_start(NULL);
	unsetenv("MOCK_TIMES");
	serve_write_foreign("a");
	expect_found(fd, rows[_i].time_ms, 0, rows[_i].upper);
}
END_TEST

/* At an age of 30 days, an older mirror's timestamp can be 43 minutes late. It gave that timestamp to a run of records. */
START_TEST(a_period_ends_after_the_first_timestamp_that_may_be_late)
{
	static const int minutes[] = { 0, 10, 10, 20, 30, 100 };
	int64_t first_ms = (time(NULL) - INT64_C(30) * 86400) * 1000;
	char times[256], *to = times;
	int fd;

	for (int i = 0; i < 6; i++)
		to += sprintf(to, " %" PRId64 "=%d", first_ms + INT64_C(60000) * minutes[i], i);
	setenv("MOCK_TIMES", times, 1);
	fd = serve_start(NULL);
	unsetenv("MOCK_TIMES");
	for (int i = 0; i < 6; i++)
		serve_write_dated("a", first_ms + INT64_C(60000) * minutes[i]);
	expect_found(fd, first_ms, 0, 3);
	expect_found(fd, first_ms + 598000, 1, 4);	/* a timestamp that is 2 s late does not end the period */
	expect_found(fd, first_ms + 600000, 1, 4);
	expect_found(fd, first_ms + 1800000, 4, 5);
	rd_kafka_mock_push_request_errors(cluster, KAFKA_FETCH, 1, RD_KAFKA_RESP_ERR_OFFSET_OUT_OF_RANGE);
	expect_found(fd, first_ms - 60000, 0, 5);	/* without the timestamp, the period loses no record */
}
END_TEST

START_TEST(find_2_is_refused_and_the_connection_goes_on)
{
	struct wire_bytes request = { 0 };
	size_t start = wire_begin(&request, FIND, 2, 1);
	int fd;

	serve_configure("", "");
	fd = serve_start(NULL);
	wire_put_name(&request, "t");
	wire_put_i32(&request, 0);
	wire_put_i64(&request, 1);
	wire_end(&request, start);
	ck_assert_int_eq(wire_ask(fd, &request, NULL), WIRE_UNSUPPORTED_VERSION);
	wire_bytes_free(&request);
	expect_found(fd, 1, 0, 0);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("serve");
	TCase *tests = serve_add_case(suite, "times");

	tcase_add_test(tests, a_mark_covers_one_second_and_times_may_go_back);
	tcase_add_test(tests, the_end_has_no_marks_and_follows_another_writer);
	tcase_add_loop_test(tests, a_record_without_a_usable_timestamp_has_no_time, 0, 4);
	tcase_add_test(tests, a_gap_has_an_age_only_if_records_follow);
	tcase_add_test(tests, fetched_records_are_dated_without_kafka);
	tcase_add_test(tests, a_request_for_one_mark_loads_one_record);
	tcase_add_test(tests, an_overtaken_reader_gets_the_oldest_time);
	tcase_add_test(tests, a_refused_fetch_fails_the_request_once);
	tcase_add_loop_test(tests, a_refusal_of_another_offset_does_not_fail_the_request, 0, 4);
	tcase_add_test(tests, times_need_allow_read);
	tcase_add_loop_test(tests, a_search_that_meets_deleted_records_begins_at_the_log_start, 0, 3);
	tcase_add_test(tests, a_period_ends_after_the_first_timestamp_that_may_be_late);
	tcase_add_test(tests, find_2_is_refused_and_the_connection_goes_on);
	return unit_run(suite);
}
