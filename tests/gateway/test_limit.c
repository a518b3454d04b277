/* ?limit: small reads, and the position of a read that has not begun. */
#include <string.h>

#include "tests/gateway/topic_kit.h"
#include "tests/kit/admin.h"

enum { MANY = 64 };

static const struct broker_config many = { .gateway = "", .topics = "t = 64\n", .in_memory = true };

static bool
is_up_to_date(void)
{
	return strstr(web.head, "Stream-Up-To-Date: true") != NULL;
}

static const struct request_row {
	const char *target;
	int status;
	bool up_to_date;
	const char *text;	/* the whole body after 200, else a part */
} requests[] = {
	{ "records?limit=1", 200, false, "a0\n" },
	{ "records?limit=3", 200, false, "a0\na1\na2\n" },
	{ "records?limit=4&framing=none", 200, false, "a0a1a2c0" },
	{ "records?limit=5", 200, true, "a0\na1\na2\nc0\nc1\n" },
	{ "records?limit=9223372036854775806", 200, true, "a0\na1\na2\nc0\nc1\n" },
	{ "records?limit=2&since=1h&live=long-poll", 200, false, "a0\na1\n" },
	{ "records?limit=1&last=1", 200, false, "a2\n" },
	{ "records?limit=1&partitions=1,2", 200, false, "c0\n" },
	{ "records?limit=1&offset=now", 200, true, "" },
	{ "records?limit=1&offset=now&live=long-poll&timeout=0", 204, true, "" },
	{ "records?limit=0", 200, false, "" },
	{ "records?limit=0&partitions=1&live=long-poll&timeout=3600", 200, true, "" },
	{ "0?limit=1&offset=1", 200, false, "a1\n" },
	{ "0?limit=2&offset=1", 200, true, "a1\na2\n" },
	{ "0?limit=0&offset=4", 416, false, "beyond the end" },
	{ "0?limit=1&offset=4", 416, false, "beyond the end" },
	{ "records?limit=-1", 400, false, "limit: must be a number" },
	{ "records?limit=", 400, false, "limit: must be a number" },
	{ "records?limit=1&until=now", 400, false, "limit cannot be combined" },
	{ "records?limit=5&max_bytes=1", 200, false, "a0\n" },
	{ "records?limit=5&max_bytes=8388608", 200, true, "a0\na1\na2\nc0\nc1\n" },
	{ "records?limit=1&max_bytes=8388609", 400, false, "max_bytes: must be a number of bytes" },
	{ "records?limit=1&max_bytes=0", 400, false, "max_bytes: must be a number of bytes" },
	{ "records?max_bytes=9", 400, false, "add limit" },
	{ "records?limit=0&live=sse", 400, false, "limit cannot be combined" },
};

START_TEST(each_request_gets_its_answer)
{
	start_filled(&three);
	for (const struct request_row *row = requests; row < requests + sizeof(requests) / sizeof(*row); row++) {
		expect_body(row->target, row->status, row->text);
		ck_assert_msg(is_up_to_date() == row->up_to_date, "%s: %s", row->target, web.head);
	}
	expect_request("GET /topics/t/0?limit=0&last=1", 200);
	ck_assert_int_eq(web_number(&web, "Stream-Next-Offset"), 2);
	expect_request("HEAD /topics/t/0?limit=1", 200);
	ck_assert_int_eq(web_number(&web, "Stream-Next-Offset"), 3);
	end_test();
}
END_TEST

START_TEST(an_answer_counts_only_the_unread_records_that_are_certain)
{
	start_filled(&three);
	read_topic("limit=0", 200);
	read_further("limit=1&partitions=0", 200);
	ck_assert_int_eq(web_number(&web, "Logbroker-Unread"), 2);
	read_further("limit=2", 200);
	read_further("limit=2", 200);
	ck_assert_ptr_null(strstr(web.head, "Logbroker-Unread"));
	end_test();
}
END_TEST

START_TEST(ignore_parameters_switches_off_no_known_parameter)
{
	start_filled(&(struct broker_config){ .gateway = "ignore_parameters = until on_gap limit reader key_delim\n",
	    .topics = "t = 3\n", .in_memory = true });
	ck_assert_str_eq(read_topic("limit=1&partitions=2", 200), "c0\n");
	read_topic("limit=x&partitions=2", 400);
	read_topic("until=x", 400);
	read_topic("on_gap=x", 400);
	read_topic("reader=", 400);
	web_expect_answer("POST /topics/t?key_delim=", NULL, "a:1", 400, "key_delim");
	end_test();
}
END_TEST

static const struct {
	const char *start, *records;
} starts[] = {
	{ "offset=-1", "a0\na1\na2\na3\nb0\nc0\nc1\n" },
	{ "since=1h", "a0\na1\na2\na3\nb0\nc0\nc1\n" },
	{ "last=1", "a2\na3\nb0\nc1\n" },
	{ "since=2100-01-01", "a3\nb0\n" },
	{ "offset=now", "a3\nb0\n" },
	{ "offset=now&live=long-poll&timeout=3600", "a3\nb0\n" },
};

START_TEST(limit_0_gives_a_start_that_later_records_do_not_move)
{
	char saved[WEB_HEAD_BYTES];

	start_filled(&three);
	ck_assert_str_eq(read_topic(format_text("limit=0&%s", starts[_i].start), 200), "");
	memcpy(saved, position, sizeof(saved));
	append_text(0, "a3");
	append_text(1, "b0");
	ck_assert_str_eq(read_further("limit=0", 200), "");
	ck_assert_str_eq(position, saved);
	ck_assert_str_eq(read_further("", 200), starts[_i].records);
	end_test();
}
END_TEST

START_TEST(the_partitions_take_turns)
{
	static const char *const answers[] = { "a0\n", "c0\n", "a1\n", "c1\n", "a2\n", "" };

	start_filled(&three);
	read_topic("limit=0", 200);
	for (size_t i = 0; i < sizeof(answers) / sizeof(answers[0]); i++)
		ck_assert_str_eq(read_further("limit=1", 200), answers[i]);
	ck_assert(is_up_to_date());
	end_test();
}
END_TEST

/* The first read asks every partition, because all are empty. Each later read asks one. */
START_TEST(a_read_asks_only_the_partitions_that_it_needs)
{
	clockhold_stop();
	start_empty(&many);
	read_topic("limit=1", 200);
	for (int i = 0; i < MANY; i++)
		append_text(i, format_text("%d\n%d\n", i, i));
	for (int i = 0; i < 2 * MANY; i++)
		ck_assert_str_eq(read_further("limit=1", 200), format_text("%d\n", i % MANY));
	ck_assert(broker_wait_metric_least(&broker, "logbroker_requests_total", "api=\"fetch\"", 3 * MANY, WIRE_DEADLINE_MS));
	ck_assert_int_eq((int)broker_metric(&broker, "logbroker_requests_total", "api=\"fetch\""), 3L * MANY);
	end_test();
}
END_TEST

START_TEST(a_record_after_many_empty_partitions_is_found)
{
	start_empty(&many);
	read_topic("limit=0", 200);
	for (int i = MANY - 1; i >= 0; i -= 9) {
		append_text(i, "x\ny\n");
		ck_assert_str_eq(read_further("limit=1", 200), "x\n");
		ck_assert_str_eq(read_further("limit=2&live=long-poll", 200), "y\n");
		ck_assert(is_up_to_date());
	}
	end_test();
}
END_TEST

/* The gateway guesses the size of a FETCH from the last record. */
START_TEST(records_that_are_larger_than_expected_still_fill_the_limit)
{
	enum { BYTES = 20 * KIB };

	start_filled(&three);
	read_topic("", 200);
	for (int i = 0; i < 24; i++)
		append_text(i % 2, make_record('x', i % 8 < 2 ? 1 : BYTES));
	ck_assert_uint_eq(strlen(read_further("limit=24", 200)), 6 * 2 + 18 * (BYTES + 1));
	ck_assert_uint_eq(strlen(expect_request("GET /topics/t/1?limit=8", 200)), 2 * 2 + 6 * (BYTES + 1));
	end_test();
}
END_TEST

START_TEST(max_bytes_lets_large_records_reach_the_limit)
{
	enum { BYTES = 50000, RECORDS = 500 };
	size_t total = 0;

	start_empty(&three);
	for (int i = 0; i < RECORDS; i++)
		append_text(i % 3, make_record('x', BYTES - 1));
	ck_assert_uint_le(strlen(read_topic("limit=500", 200)), MIB);
	read_topic("limit=0", 200);
	for (int i = 0; i < 3; i++) {
		total += strlen(read_further("limit=500&max_bytes=8388608&live=long-poll", 200));
		ck_assert_uint_le(web.body.length, 8UL * MIB);
	}
	ck_assert_uint_eq(total, (size_t)RECORDS * BYTES);
	end_test();
}
END_TEST

static double
count_fetched_bytes(void)
{
	return broker_metric(&broker, "logbroker_fetched_bytes_total", NULL);
}

/* Each page checks the last record of each partition. */
START_TEST(only_the_header_of_a_large_record_is_fetched_to_check_it)
{
	enum { BYTES = 200 * KIB };
	double before;

	start_empty(&three);
	for (int i = 0; i < 3; i++)
		append_text(i, make_record('x', BYTES));
	read_topic("limit=3", 200);
	before = count_fetched_bytes();
	read_further("", 200);
	read_further("limit=1", 200);
	ck_assert_double_lt(count_fetched_bytes() - before, BYTES);
	end_test();
}
END_TEST

/* The rows are a replaced record of the same size, a damaged CRC, and damaged data. */
START_TEST(a_large_record_of_another_log_is_refused_but_a_damaged_one_is_not)
{
	enum { BYTES = 200 * KIB };

	start_empty(&three);
	append_text(0, make_record('x', BYTES));
	read_topic("limit=1", 200);
	if (_i == 0) {
		restart_after("rm -r data/*");
		append_text(0, make_record('y', BYTES));
	} else {
		admin_run(&broker, format_text("printf AAAA | dd of=$(echo data/t-0/*.log) bs=1 seek=%d conv=notrunc status=none",
		    _i == 1 ? 4 : 100));
	}
	append_text(0, "next");
	read_further("limit=0", _i == 0 ? 409 : 200);
	expect_text(read_further("limit=1", _i == 0 ? 409 : 200), _i == 0 ? "another record" : "next");
	end_test();
}
END_TEST

START_TEST(a_waiting_read_takes_only_its_limit)
{
	start_filled(&three);
	read_topic("", 200);
	ck_assert_int_eq(web_send(&web,
	    format_text("GET /topics/t/records?offset=%s&live=long-poll&limit=2", position), NULL, NULL, 0), 0);
	ck_assert(broker_wait_metric_least(&broker, "logbroker_gateway_followers", NULL, 1, WIRE_DEADLINE_MS));
	append_text(1, "b0\nb1\nb2\n");
	ck_assert_int_eq(web_receive(&web), 200);
	ck_assert_str_eq((char *)web.body.data, "b0\nb1\n");
	ck_assert(!is_up_to_date());
	keep_position(&web);
	ck_assert_str_eq(read_further("live=long-poll&limit=2", 200), "b2\n");
	end_test();
}
END_TEST

/* The first read leaves partition 2 out, but its position must have the fingerprint. */
START_TEST(a_different_log_is_refused_before_its_records_are_sent)
{
	start_filled(&three);
	ck_assert_str_eq(read_topic("last=1&limit=1", 200), "a2\n");
	restart_after("rm -r data/*");
	append_text(0, "a0\na1\na2\n");
	append_text(1, "b0\n");
	append_text(2, "n0\nn1\n");
	expect_text(read_further("limit=0", 409), "partition 2 has another record");
	expect_text(read_further("limit=2", 409), "partition 2 has another record");
	ck_assert_str_eq(read_further("limit=1", 200), "b0\n");
	expect_text(read_further("limit=1", 409), "partition 2 has another record");
	end_test();
}
END_TEST

START_TEST(a_gap_is_reported_once)
{
	start_filled(&three);
	read_topic("limit=0", 200);
	admin_run(&broker, "logbroker trim t/2 --all --apply >/dev/null");
	append_text(2, "c2\nc3\n");
	read_further("limit=0", 410);
	ck_assert_str_eq(read_further("limit=1", 200), "a0\n");
	read_further("limit=1", 410);
	ck_assert_str_eq(read_further(format_text("limit=%d&on_gap=earliest", _i), 200), _i == 0 ? "" : "c2\n");
	ck_assert_int_eq(web_number(&web, "Logbroker-Skipped"), 2);
	ck_assert_str_eq(read_further("limit=9&partitions=2", 200), _i == 0 ? "c2\nc3\n" : "c3\n");
	end_test();
}
END_TEST

START_TEST(a_closed_partition_is_named_and_keeps_its_start)
{
	start_filled(&three);
	restart_after("mkdir away && mv data/t-0/*.log away");
	read_topic("limit=0&partitions=0", 503);
	read_topic("limit=0", 200);
	expect_text(web.head, "Logbroker-Closed-Partitions: 0\r\n");
	ck_assert_str_eq(read_further("limit=1", 200), "c0\n");
	expect_text(web.head, "Logbroker-Closed-Partitions: 0\r\n");
	restart_after("mv away/* data/t-0");
	ck_assert_str_eq(read_further("limit=4", 200), "a0\na1\na2\nc1\n");
	end_test();
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("gateway_limit");
	TCase *limit = unit_add_case(suite, "limit", 120);

	tcase_add_test(limit, each_request_gets_its_answer);
	tcase_add_test(limit, an_answer_counts_only_the_unread_records_that_are_certain);
	tcase_add_test(limit, ignore_parameters_switches_off_no_known_parameter);
	tcase_add_loop_test(limit, limit_0_gives_a_start_that_later_records_do_not_move, 0, sizeof(starts) / sizeof(starts[0]));
	tcase_add_test(limit, the_partitions_take_turns);
	tcase_add_test(limit, a_read_asks_only_the_partitions_that_it_needs);
	tcase_add_test(limit, a_record_after_many_empty_partitions_is_found);
	tcase_add_test(limit, records_that_are_larger_than_expected_still_fill_the_limit);
	tcase_add_test(limit, max_bytes_lets_large_records_reach_the_limit);
	tcase_add_test(limit, only_the_header_of_a_large_record_is_fetched_to_check_it);
	tcase_add_loop_test(limit, a_large_record_of_another_log_is_refused_but_a_damaged_one_is_not, 0, 3);
	tcase_add_test(limit, a_waiting_read_takes_only_its_limit);
	tcase_add_test(limit, a_different_log_is_refused_before_its_records_are_sent);
	tcase_add_loop_test(limit, a_gap_is_reported_once, 0, 2);
	tcase_add_test(limit, a_closed_partition_is_named_and_keeps_its_start);
	return broker_main(suite);
}
