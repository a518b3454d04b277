/* A reader that keeps the defaults, such as curl, gets all its records or an error. */
#include <string.h>

#include "tests/gateway/topic_kit.h"
#include "tests/kit/admin.h"

enum { LARGE_RECORDS = 3, LARGE_BYTES = 600 * KIB };	/* one page holds only one */

static void
start_large(void)
{
	start_empty(&three);
	for (int i = 0; i < LARGE_RECORDS; i++)
		append_text(1, make_record('x', LARGE_BYTES));
}

static const struct read_row {
	const char *target;
	int records;
} reads[] = {
	{ "records", 3 }, { "1", 3 }, { "records?since=1h", 3 }, { "records?last=2", 2 },
	{ "records?partitions=1&framing=len32", 3 },
	/* These ask for a page: */
	{ "records?offset=-1", 1 }, { "records?offset=1:0", 1 }, { "1?offset=0", 1 }, { "records?limit=9", 1 },
	{ "records?live=long-poll", 1 }, { "records?framing=binary", 1 }, { "records?offset=-1 HTTP/1.0", 1 },
};

START_TEST(a_plain_get_has_all_records)
{
	start_large();
	for (const struct read_row *row = reads; row < reads + sizeof(reads) / sizeof(*row); row++) {
		expect_request(format_text("GET /topics/t/%s", row->target), 200);
		ck_assert_msg((int)(web.body.length / LARGE_BYTES) == row->records, "%s: %zu bytes", row->target, web.body.length);
		ck_assert_int_eq(strstr(web.head, "Stream-Up-To-Date") != NULL, row->records > 1);
	}
	read_topic("", 200);
	ck_assert_int_eq(web_ask(&web, "POST /topics/t/0", NULL, "later"), 204);
	ck_assert_str_eq(read_further("", 200), "later\n");
	end_test();
}
END_TEST

START_TEST(only_one_page_goes_to_a_client_that_could_miss_a_cut)
{
	start_large();
	append_text(0, "small");
	expect_body("records HTTP/1.0", 400, "read in pages, from offset=-1");
	web_expect_answer("GET /topics/t/records", "Via: HTTP/1.0 nginx\r\n", NULL, 400, "needs HTTP/1.1");
	web_expect_answer("GET /topics/t/0?until=now", "Via: 1.1 one, 1.0 two\r\n", NULL, 400, "needs HTTP/1.1");
	web_expect_answer("GET /topics/t/0?until=now", "Via: 1.1 one (proxy/1.0 ), HTTP/2.0 two\r\n", NULL, 200, NULL);
	web_expect_answer("GET /topics/t/records", "Range: bytes=3-\r\n", NULL, 400, "download it from the start");
	expect_body("records?partitions=0,2 HTTP/1.0", 200, "small\n");
	ck_assert_int_eq(web_number(&web, "Content-Length"), 6);
	expect_text(web.head, "ETag: ");
	end_test();
}
END_TEST

START_TEST(a_plain_get_leaves_out_no_closed_partition)
{
	start_filled(&three);
	restart_after("mkdir away && mv data/t-0/*.log away");
	expect_body("records", 503, "partition 0 is closed");
	expect_body("records?partitions=1,2", 200, "c0\nc1\n");
	end_test();
}
END_TEST

START_TEST(a_plain_get_is_cut_at_a_damaged_record)
{
	char path[BROKER_PATH_BYTES];

	start_filled(&three);
	broker_partition_path(&broker, "t", 0, 0, path, sizeof(path));
	procs_patch_file(path, 1 * (8 + 2) + 8, "X", 1);
	ck_assert_int_eq(web_ask(&web, "GET /topics/t/records", NULL, NULL), 200);
	ck_assert(web.chunked);
	ck_assert_int_lt(web_receive_chunks(&web), 0);
	end_test();
}
END_TEST

START_TEST(removed_records_of_an_added_partition_are_a_gap)
{
	struct broker_config four = three;

	start_filled(&three);
	read_topic("offset=now", 200);
	broker_stop(&broker);
	four.topics = "t = 4\n";
	broker_restart(&broker, &four);
	append_text(3, "d0\nd1\n");
	admin_run(&broker, "logbroker trim t/3 --all --apply >/dev/null");
	append_text(3, "d2");
	expect_text(read_further("", 410), "the log starts at 2 in partition 3");
	read_further("live=long-poll", 410);
	web_expect_answer("GET /topics/t/records?live=sse", format_text("Last-Event-ID: %s\r\n", position), NULL, 410, NULL);
	ck_assert_str_eq(read_further("on_gap=earliest", 200), "d2\n");
	ck_assert_int_eq(web_number(&web, "Logbroker-Skipped"), 2);
	expect_body("records?partitions=3", 200, "d2\n");
	expect_body("records?offset=0:3,1:0,2:2", 200, "d2\n");
	end_test();
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("gateway_plain");
	TCase *plain = unit_add_case(suite, "plain", 120);

	tcase_add_test(plain, a_plain_get_has_all_records);
	tcase_add_test(plain, only_one_page_goes_to_a_client_that_could_miss_a_cut);
	tcase_add_test(plain, a_plain_get_leaves_out_no_closed_partition);
	tcase_add_test(plain, a_plain_get_is_cut_at_a_damaged_record);
	tcase_add_test(plain, removed_records_of_an_added_partition_are_a_gap);
	return broker_main(suite);
}
