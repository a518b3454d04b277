/* ?on_gap: a reader that the log start has overtaken. */
#include <string.h>

#include "tests/gateway/topic_kit.h"
#include "tests/kit/admin.h"

static void
trim_partition(int partition)
{
	admin_run(&broker, format_text("logbroker trim t/%d --all --apply >/dev/null", partition));
}

/* Reads the whole topic, then appends two records to partition 0 and trims them. */
static void
start_overtaken(void)
{
	start_filled(&three);
	read_topic("", 200);
	append_text(0, "a3\na4\n");
	trim_partition(0);
}

static const char *const ways[] = { "", "live=long-poll", "until=now" };

START_TEST(only_the_overtaken_partition_moves)
{
	start_overtaken();
	append_text(0, "a5");
	append_text(2, "c2");
	expect_text(read_further(ways[_i], 410), "add on_gap=earliest");
	read_further(format_text("on_gap=fail&%s", ways[_i]), 410);
	ck_assert_str_eq(read_further(format_text("on_gap=earliest&%s", ways[_i]), 200), "a5\nc2\n");
	ck_assert_int_eq(web_number(&web, "Logbroker-Skipped"), 2);
	ck_assert_str_eq(read_further("on_gap=earliest", 200), "");
	ck_assert_int_eq(web_number(&web, "Logbroker-Skipped"), -1);
	ck_assert_str_eq(expect_request(format_text("GET /topics/t/0?offset=1&on_gap=earliest&%s", ways[_i]), 200), "a5\n");
	ck_assert_int_eq(web_number(&web, "Logbroker-Skipped"), 4);
	ck_assert_int_eq(web_number(&web, "Stream-Next-Offset"), 6);
	end_test();
}
END_TEST

/* A long poll that waited for its timeout would fail the test. */
START_TEST(a_skip_is_sent_although_no_record_follows)
{
	start_overtaken();
	trim_partition(2);
	ck_assert_str_eq(read_further(format_text("on_gap=earliest&timeout=3600&%s", ways[_i]), _i == 1 ? 204 : 200), "");
	ck_assert_int_eq(web_number(&web, "Logbroker-Skipped"), 2);
	ck_assert_str_eq(read_further("", 200), "");
	end_test();
}
END_TEST

START_TEST(a_stream_reports_a_skip_once_and_before_the_records)
{
	struct web whole, single;

	start_overtaken();
	whole = web_require_stream(format_text("GET /topics/t/records?live=sse&on_gap=earliest&offset=%s", position), NULL);
	await_event(&whole, "control", "\"skipped\":2,\"upToDate\":true");
	ck_assert_str_eq(read_further("", 200), "");
	append_text(0, "a5");
	await_event(&whole, "data", "a5\n");
	single = web_require_stream("GET /topics/t/0?live=sse&on_gap=earliest", "Last-Event-ID: 1\r\n");
	web_expect_event(&single, "control", 5, "\"skipped\":4}");
	web_expect_event(&single, "data", 6, "a5\n");
	ck_assert_ptr_null(strstr((char *)single.body.data, "skipped"));
	web_expect_event(&single, "control", 6, "upToDate");
	web_close(&whole);
	web_close(&single);
	end_test();
}
END_TEST

/* The stream has got no record of partition 1 when it pauses, but its client has a position there. */
START_TEST(a_paused_stream_does_not_skip_in_silence)
{
	enum { RECORDS = 24 };
	struct web_event event = { 0 };
	struct web stream;

	start_empty(&three);
	stream = web_require_stream(format_text("GET /topics/t/records?live=sse&on_gap=%s", _i == 0 ? "fail" : "earliest"), NULL);
	await_event(&stream, "control", "upToDate");
	for (int i = 0; i < RECORDS; i++)
		append_text(0, make_record('a', MIB));
	ck_assert(broker_wait_metric_least(&broker, "logbroker_gateway_buffer_bytes", NULL, 1, WIRE_DEADLINE_MS));
	append_text(1, "b0\nb1\nb2\n");
	trim_partition(1);
	append_text(1, "b3\n");
	do {
		ck_assert_int_eq(web_next_event(&stream, &event), 1);
		ck_assert_msg(strstr((char *)event.data.data, "b3\n") == NULL, "the record after the gap came without a report");
	} while (strstr((char *)event.data.data, _i == 0 ? "410 offset 0 is gone" : "\"skipped\":3") == NULL);
	wire_bytes_free(&event.data);
	web_close(&stream);
	end_test();
}
END_TEST

START_TEST(a_different_log_is_still_refused)
{
	start_overtaken();
	restart_after("rm -r data/*");
	append_text(0, "n0\nn1\nn2\nn3\n");
	trim_partition(0);
	append_text(2, "n0\nn1\nn2\n");
	expect_text(read_further(format_text("on_gap=earliest&%s", ways[_i]), 409), "partition 2 has another record");
	end_test();
}
END_TEST

START_TEST(on_gap_skippable_skips_no_removed_record)
{
	start_overtaken();
	expect_text(read_further(format_text("on_gap=skippable&%s", ways[_i]), 410), "is gone");
	end_test();
}
END_TEST

START_TEST(the_removed_records_of_an_added_partition_are_a_gap)
{
	struct broker_config four = three;

	start_filled(&three);
	read_topic("", 200);
	broker_stop(&broker);
	four.topics = "t = 4\n";
	broker_restart(&broker, &four);
	append_text(3, "d0\nd1\n");
	trim_partition(3);
	append_text(3, "d2");
	expect_text(read_further(ways[_i], 410), "offset 0 is gone; the log starts at 2 in partition 3");
	ck_assert_str_eq(read_further(format_text("on_gap=earliest&%s", ways[_i]), 200), "d2\n");
	ck_assert_int_eq(web_number(&web, "Logbroker-Skipped"), 2);
	expect_text(read_topic("offset=0:0", 200), "d2\n");
	read_topic("offset=0:0&on_gap=skippable", 410);
	end_test();
}
END_TEST

START_TEST(a_page_of_another_origin_may_read_the_count)
{
	start_filled(&(struct broker_config){ .gateway = "allow_origin = *\n", .topics = "t = 3\n", .in_memory = true });
	web_expect_answer("GET /topics/t/records", "Origin: http://example.org\r\n", NULL, 200,
	    ", Logbroker-Skipped-Offsets, Logbroker-Skipped, Logbroker-Stored, Logbroker-Since, Logbroker-Unread, "
	    "Logbroker-Version\r\n");
	expect_text(read_topic("on_gap=latest", 400), "skippable, earliest or fail");
	end_test();
}
END_TEST

int
main(void)
{
	enum { WAYS = sizeof(ways) / sizeof(ways[0]) };
	Suite *suite = suite_create("gateway_gaps");
	TCase *gaps = unit_add_case(suite, "gaps", 120);

	tcase_add_loop_test(gaps, only_the_overtaken_partition_moves, 0, WAYS);
	tcase_add_loop_test(gaps, a_skip_is_sent_although_no_record_follows, 0, WAYS);
	tcase_add_test(gaps, a_stream_reports_a_skip_once_and_before_the_records);
	tcase_add_loop_test(gaps, a_paused_stream_does_not_skip_in_silence, 0, 2);
	tcase_add_loop_test(gaps, a_different_log_is_still_refused, 0, WAYS);
	tcase_add_loop_test(gaps, on_gap_skippable_skips_no_removed_record, 0, WAYS);
	tcase_add_loop_test(gaps, the_removed_records_of_an_added_partition_are_a_gap, 0, WAYS);
	tcase_add_test(gaps, a_page_of_another_origin_may_read_the_count);
	return broker_main(suite);
}
