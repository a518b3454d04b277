/* Plain positions, GET /topics/T/offsets and the binary framing. */
#include <string.h>

#include "tests/gateway/topic_kit.h"
#include "tests/kit/admin.h"

/* The CRC-32C of "123456789" is the check value of its standard. */
#define NINE "123456789"
#define PRINT ":9:e3069283"

struct row {
	const char *target;
	int status;
	const char *text;	/* the whole body of a 200, or a part of an error */
	int partition;		/* in Logbroker-Partition, for 409 and 410 */
};

static void
start_with_nines(const struct broker_config *config)
{
	start_empty(config);
	append_text(0, "a0\n" NINE "\n" NINE "\n");
	append_text(2, NINE);
}

/* The last row has no target. */
static void
expect_rows(const struct row *row)
{
	for (; row->target != NULL; row++) {
		expect_body(row->target, row->status, row->text);
		ck_assert_int_eq(web_number(&web, "Logbroker-Partition"),
		    row->status == 409 || row->status == 410 ? row->partition : -1);
	}
}

START_TEST(a_read_begins_at_a_plain_position)
{
	start_filled(&three);
	expect_rows((struct row[]){
		{ "records?offset=0:2,2:1", 200, "a2\nc1\n", 0 },
		{ "records?offset=2:1,0:2", 200, "c1\na2\n", 0 },
		{ "records?offset=%30%3A2%2c2%3a1%0D%0A", 200, "a2\nc1\n", 0 },
		{ "records?offset=0:00000000000000000003", 200, "c0\nc1\n", 0 },
		{ "records?offset=0:1&partitions=0&limit=1", 200, "a1\n", 0 },
		{ "records?offset=0:2,2:@0&until=now", 200, "a2\nc0\nc1\n", 0 },
		{ "records?offset=0:@2200-01-31T14:05:00%2B01:00,2:@5m", 200, "c0\nc1\n", 0 },
		{ "records?offset=0:3,2:3", 409, "beyond the end of partition 2", 2 },
		{ "records?offset=0:3,2:9223372036854775807", 409, "beyond the end of partition 2", 2 },
		{ "records?offset=0:3,2:1:2:00000000", 409, "another record at offset 0", 2 },
		{ "records?offset=0:3,7:0", 409, "no partition 7", 7 },
		{ 0 } });
	end_test();
}
END_TEST

START_TEST(a_wrong_place_is_named)
{
	static const char *const places[] = { "", "1", "1:", ":1", "x:1", "-1:1", "1:-1", "1:1x", "1:1;2:1", "1:1:", "1:1:9",
		"1:1:0:e3069283", "1:1:9:e306928", "1:1:9:e30692830", "1:1:9:e306928g", "1:0:9:e3069283",
		"1:1:9999999999:e3069283",
		"1:9223372036854775808", "2147483647:1", "1:@", "1:@soon", "0:2", "1:1%", "1:1%00" };
	char wide[WEB_HEAD_BYTES] = "0:0";

	start_filled(&three);
	for (size_t i = 0; i < sizeof(places) / sizeof(places[0]); i++) {
		const char *body = read_topic(format_text("offset=0:1,%s,2:1", places[i]), 400);

		expect_text(body, format_text("place 2 of the position, '%s', is wrong: ", places[i]));
	}
	expect_text(read_topic("offset=x:1", 400), "place 1 of the position, 'x:1'");
	expect_text(read_topic(format_text("offset=0:%s1", make_record('0', 200)), 400), "too long");
	for (int i = 1; i <= 128; i++)
		snprintf(wide + strlen(wide), sizeof(wide) - strlen(wide), ",%d:1" PRINT, i);
	expect_text(read_topic(format_text("offset=%s", wide), 400), "place 129 ");
	end_test();
}
END_TEST

START_TEST(offsets_gives_the_position_of_each_kind_of_read)
{
	static const char starts[] = "0:0,1:0,2:0\n", ends[] = "0:3" PRINT ",1:0,2:1" PRINT "\n";

	start_with_nines(&three);
	expect_rows((struct row[]){
		{ "offsets", 200, starts, 0 },
		{ "offsets?offset=now", 200, ends, 0 },
		{ "offsets?since=1h", 200, starts, 0 },
		{ "offsets?since=2200-01-01", 200, ends, 0 },
		{ "offsets?until=1h", 200, starts, 0 },
		{ "offsets?until=now", 200, ends, 0 },
		{ "offsets?last=1&partitions=2,0", 200, "0:2" PRINT ",2:0\n", 0 },
		{ "offsets?offset=2:1,0:2" PRINT "&partitions=0,1", 200, "0:2" PRINT ",1:0\n", 0 },
		{ "offsets?offset=0:1" PRINT, 409, "another record", 0 },
		{ "offsets?offset=1:1", 409, "beyond the end", 1 },
		{ "offsets?partitions=3", 404, "no partition 3", 0 },
		{ "offsets?limit=1", 400, "this path takes", 0 },
		{ "offsets?live=sse", 400, "this path takes", 0 },
		{ "offsets?framing=jsonl", 400, "this path takes", 0 },
		{ "offsets?offset=now&since=1h", 400, "use only one", 0 },
		{ "offsets?until=now&last=1", 400, "use only one", 0 },
		{ 0 } });
	admin_run(&broker, "! logbroker clients -o json | grep -q lag.:[0-9]");
	web_expect_answer("POST /topics/t/offsets", NULL, "0:1", 405, "Logbroker-Stored: no");
	read_topic("", 200);
	ck_assert_str_eq(expect_request(format_text("GET /topics/t/offsets?offset=%s", position), 200), ends);
	admin_run(&broker, "logbroker trim t/2 --all --apply >/dev/null");
	expect_rows((struct row[]){
		{ "offsets", 200, "0:0,1:0,2:1\n", 0 },
		{ "offsets?offset=2:0", 410, "is gone", 2 },
		{ "records?offset=2:0", 410, "is gone", 2 },
		{ "offsets?offset=2:0&on_gap=earliest", 200, "0:0,1:0,2:1\n", 0 },
		{ 0 } });
	ck_assert_int_eq(web_number(&web, "Logbroker-Skipped"), 1);
	end_test();
}
END_TEST

START_TEST(the_place_of_a_closed_partition_is_a_time)
{
	start_with_nines(&three);
	restart_after("mkdir away && mv data/t-0/*.log away");
	read_topic("offset=-1&last=1", 200);
	expect_request(format_text("GET /topics/t/offsets?offset=%s", position), 503);
	expect_rows((struct row[]){
		{ "offsets?last=1", 503, "partition 0 is closed", 0 },
		{ "offsets?until=now", 503, "partition 0 is closed", 0 },
		{ "offsets", 200, "0:@0,1:0,2:0\n", 0 },
		{ "offsets?since=1999-01-01T00:00:00Z&partitions=0", 200, "0:@0915148800000\n", 0 },
		{ "offsets?offset=0:2", 200, "0:2,1:0,2:0\n", 0 },
		{ 0 } });
	ck_assert_int_eq(web_number(&web, "Logbroker-Closed-Partitions"), 0);
	ck_assert_int_eq(sscanf(expect_request("GET /topics/t/offsets?offset=now", 200), "%4000s", position), 1);
	ck_assert_int_eq(strcspn(position, ","), strlen("0:@1769868300123"));
	restart_after("mv away/* data/t-0");
	append_text(0, "a3");
	expect_text(read_further("", 200), "a3\n");
	end_test();
}
END_TEST

START_TEST(a_binary_record_has_its_place_and_fingerprint)
{
	static const char record[] = "\0\0\0\2" "\0\0\0\0\0\0\0\0" "\xe3\x06\x92\x83" "\0\0\0\x09" NINE;
	static const char *const targets[] = { "2?", "records?offset=0:3&", "records?partitions=2&until=now&" };
	struct web stream;

	start_with_nines(&three);
	for (size_t i = 0; i < sizeof(targets) / sizeof(targets[0]); i++) {
		expect_request(format_text("GET /topics/t/%sframing=binary", targets[i]), 200);
		expect_text(web.head, "application/octet-stream");
		ck_assert(web.body.length == sizeof(record) - 1 && memcmp(web.body.data, record, web.body.length) == 0);
	}
	stream = web_require_stream("GET /topics/t/records?framing=binary&live=sse",
	    "Last-Event-ID: 0:@2200-01-01T00:00+01:00\r\n");
	await_event(&stream, "data", "AAAAAgAAAAAAAAAA4waSgwAAAAkxMjM0NTY3ODk=");
	web_close(&stream);
	web_expect_answer("POST /topics/t/0?framing=binary", NULL, "a", 400, "only to a GET");
	end_test();
}
END_TEST

START_TEST(a_readers_name_is_checked)
{
	start_filled(&three);
	read_topic(format_text("reader=%s", make_record('a', 32)), 200);
	read_topic(format_text("reader=%s", make_record('a', 33)), 400);
	read_topic("reader=a%20b", 400);
	read_topic("reader=", 400);
	end_test();
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("gateway_offsets");
	TCase *offsets = unit_add_case(suite, "offsets", 120);

	tcase_add_test(offsets, a_read_begins_at_a_plain_position);
	tcase_add_test(offsets, a_wrong_place_is_named);
	tcase_add_test(offsets, offsets_gives_the_position_of_each_kind_of_read);
	tcase_add_test(offsets, the_place_of_a_closed_partition_is_a_time);
	tcase_add_test(offsets, a_binary_record_has_its_place_and_fingerprint);
	tcase_add_test(offsets, a_readers_name_is_checked);
	return broker_main(suite);
}
