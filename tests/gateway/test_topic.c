/* /topics/T/records: reading a whole topic, from a position that notices a different log. */
#include <signal.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "common/crc32c.h"
#include "tests/gateway/topic_kit.h"
#include "tests/kit/admin.h"

/* ---- requests ---- */

static const struct request_row {
	const char *target;
	int status;
	const char *text;	/* the whole body after 200, else a part */
} requests[] = {
	{ "records", 200, "a0\na1\na2\nc0\nc1\n" },
	{ "records/?offset=-1&since=1h", 200, "a0\na1\na2\nc0\nc1\n" },
	{ "records?since=2100-01-01", 200, "" },
	{ "records?offset=now&last=1", 400, "use only one" },
	{ "records?offset=now&since=1h&live=sse", 400, "use only one" },
	{ "records?last=0", 200, "" },
	{ "records?last=1", 200, "a2\nc1\n" },
	{ "records?last=99&partitions=2%2C1", 200, "c0\nc1\n" },
	{ "records?live=long-poll&partitions=2,0&last=1", 200, "a2\nc1\n" },
	{ "records?last=1&partitions=2&framing=jsonl", 200, "{\"topic\":\"t\",\"partition\":2,\"offset\":1,\"payload\":\"c1\"}\n" },
	{ "records?live=long-poll&offset=now&timeout=0", 204, "" },
	{ "0?last=2", 200, "a1\na2\n" },
	{ "0?last=1&offset=1", 200, "a1\na2\n" },
	{ "0?partitions=0", 400, "only to /topics/TOPIC/records" },
	{ "records?partitions=0,3", 404, "no partition 3" },
	{ "records?partitions=", 400, "partitions=0,2,4" },
	{ "records?partitions=1,0,1", 400, "twice" },
	{ "records?last=-1", 400, "number of records" },
	{ "records?last=1&since=1h", 400, "leave one out" },
	{ "records?offset=00000000000000000003", 400, "not a position" },
	{ "records?offset=00000000000000000003", 400, "renamed, follow the recipe in logbroker-operations(7)" },
	{ "records?offset=%33", 400, "'3' is not a position" },
	{ "records?live=sse&lastEventId=7", 400, "not a position" },
	{ "records/0", 404, "/topics/TOPIC/records" },
};

START_TEST(each_request_gets_its_answer)
{
	start_filled(&three);
	for (const struct request_row *row = requests; row < requests + sizeof(requests) / sizeof(*row); row++) {
		expect_body(row->target, row->status, row->text);
		ck_assert_int_eq(strstr(web.head, "Stream-Up-To-Date: true") != NULL, row->status < 300);
	}
	web_expect_answer("GET /topics/t/records?live=sse", "Last-Event-ID: now\r\n", NULL, 400, "not a position");
	end_test();
}
END_TEST

START_TEST(the_tag_has_the_sum_and_checksum_of_the_position_and_the_count)
{
	start_filled(&three);
	append_text(1, "0\n1\n2\n3\n4\n5\n6\n7\n8\n9\n");
	read_topic("last=9", 200);
	keep_position(&web);
	expect_text(web.head, format_text("ETag: \"%020d:%08x:14\"\r\n", 15, crc32c(position, strlen(position))));
	end_test();
}
END_TEST

START_TEST(one_url_gives_the_end_appends_and_reads_an_array)
{
	start_filled(&(struct broker_config){ .gateway = "", .topics = "t = 3\nu = 2\n", .in_memory = true,
	    .sections = "[topic u]\ncontent_type = application/json\n" });
	expect_request("HEAD /topics/t/records", 200);
	ck_assert_int_eq(strncmp(position, "00000000000000000005", 20), 0);
	web_expect_answer("POST /topics/t/records", NULL, "new", 204, "Stream-Next-Offset: 00000000000000000004\r\n");
	ck_assert_str_eq(read_further("last=9", 200), "new\n");
	ck_assert_str_eq(expect_request("GET /topics/u/records", 200), "[]");
	web_expect_answer("POST /topics/u/records", NULL, "[1,2]", 204, NULL);
	web_expect_answer("POST /topics/u/records", NULL, "3", 204, NULL);
	ck_assert_str_eq(expect_request("GET /topics/u/records", 200), "[1,2,3]");
	end_test();
}
END_TEST

START_TEST(a_long_poll_and_a_stream_wait_for_any_partition)
{
	struct web poll, stream;

	start_filled(&three);
	stream = web_require_stream("GET /topics/t/records?offset=now&live=sse", NULL);
	await_event(&stream, "control", "upToDate");
	poll = web_open();
	web_send(&poll, format_text("GET /topics/t/records?live=long-poll&offset=%s", position), NULL, NULL, 0);
	session_settle("logbroker_gateway_followers", NULL, 2);
	append_text(1, "b0");
	web_expect(&poll, 200, "b0\n");
	await_event(&stream, "data", "b0\n");
	await_event(&stream, "control", position);
	web_close(&stream);
	append_text(2, "c2");
	stream = web_require_stream("GET /topics/t/records?offset=-1&live=sse", format_text("Last-Event-ID: %s\r\n", position));
	await_event(&stream, "data", "c2\n");
	append_text(0, "a3");
	ck_assert_str_eq(read_topic(format_text("lastEventId=%s&offset=now", position), 200), "a3\n");
	web_close(&stream);
	web_close(&poll);
	end_test();
}
END_TEST

/* Each answer has room for one record. Row 1 has records above that size. */
START_TEST(partitions_with_a_backlog_take_turns)
{
	size_t bytes = _i == 0 ? 600 * KIB : MIB + KIB;
	struct web stream;

	start_empty(&three);
	for (int i = 0; i < 6; i++)
		append_text(i % 3, make_record((char)('a' + i), bytes));
	stream = web_require_stream("GET /topics/t/records?live=sse", NULL);
	for (int letter = 'a'; letter <= 'f'; letter++)
		await_event(&stream, "data", (char[]){ (char)letter, '\n', '\0' });
	for (int letter = 'a'; letter <= 'f'; letter++) {
		ck_assert_int_eq(*(letter == 'a' ? read_topic("offset=-1", 200) : read_further("", 200)), letter);
		ck_assert_int_eq(strstr(web.head, "Stream-Up-To-Date") != NULL, letter == 'f');
	}
	web_close(&stream);
	end_test();
}
END_TEST

START_TEST(a_read_has_at_most_128_partitions)
{
	char list[WEB_TEXT_BYTES] = "partitions=128";
	struct web stream;

	start_filled(&(struct broker_config){ .gateway = "", .topics = "t = 129\n", .in_memory = true });
	expect_text(read_topic("", 400), "partitions=");
	for (int i = 1; i < 128; i++) {
		append_text(i, "x");
		snprintf(list + strlen(list), sizeof(list) - strlen(list), ",%d", i);
	}
	ck_assert_uint_eq(strlen(read_topic(list, 200)), 127 * strlen("x\n") + strlen("c0\nc1\n"));
	stream = web_require_stream(format_text("GET /topics/t/records?live=sse&%s&offset=%s", list, position), NULL);
	await_event(&stream, "control", position);
	append_text(128, "y");
	await_event(&stream, "data", "y\n");
	web_close(&stream);
	ck_assert_str_eq(read_further(list, 200), "");
	expect_text(read_further("partitions=0", 400), "partitions=");
	expect_text(read_topic(format_text("%s,0", list), 400), "up to 128");
	end_test();
}
END_TEST

/* ---- another log ---- */

enum change { RESTORE, LOSE_END, CRASH, CHANGE_COUNT };

/* A log that loses flushed records stays closed, so no timer may flush before the kill. */
static const struct broker_config unflushed = { .gateway = "", .topics = "t = 3\n",
	.log = "visibility = written\nflush_interval = off\n",
	.in_memory = true };

/* Kills the broker, and takes partition 2 back to c0 and c1 unless `change` is only a crash. */
static void
change_log(enum change change, int end_bytes)
{
	char path[BROKER_PATH_BYTES];

	broker_kill(&broker);
	broker_partition_path(&broker, "t", 2, 0, path, sizeof(path));
	if (change == RESTORE)
		admin_run(&broker, "rm -r data/* && logbroker restore backup data >/dev/null");
	if (change == LOSE_END)
		ck_assert_int_eq(truncate(path, end_bytes), 0);
	broker_restart(&broker, NULL);
}

/* The ways to get a position at the end. */
static const char *const endings[] = {
	"GET /topics/t/records", "HEAD /topics/t/records", "GET /topics/t/records?offset=now", "GET /topics/t/records?last=0",
	"GET /topics/t/records?since=2100-01-01", "GET /topics/t/records?offset=now&live=long-poll&timeout=0",
	"GET /topics/t/records?offset=now&partitions=2",
};

static void
expect_refusal(const char *saved, const char *why)
{
	static const char *const ways[] = { "", "live=long-poll", "live=sse", "partitions=2" };

	for (size_t i = 0; i < sizeof(ways) / sizeof(ways[0]); i++) {
		expect_text(read_topic(format_text("offset=%s&%s", saved, ways[i]), 409), why);
		expect_text((char *)web.body.data, "start again with offset=-1");
		expect_text((char *)web.body.data, "logbroker seek --at-most");
	}
}

/* The last record is short or long, and the new one has the same length. */
START_TEST(only_a_different_log_is_refused)
{
	enum { ENDINGS = sizeof(endings) / sizeof(endings[0]) };
	static char saved[ENDINGS][WEB_HEAD_BYTES];
	enum change change = _i % CHANGE_COUNT;
	size_t bytes = _i < CHANGE_COUNT ? 2 : 200 * KIB;

	start_filled(&unflushed);
	admin_run(&broker, "logbroker backup backup >/dev/null");
	append_text(2, make_record('o', bytes));
	for (int i = 0; i < ENDINGS; i++) {
		expect_request(endings[i], 200 + 4 * (strstr(endings[i], "poll") != NULL));
		memcpy(saved[i], position, sizeof(position));
	}
	change_log(change, 2 * (8 + 2));
	append_text(0, "a3");
	for (int i = 0; i < ENDINGS && change != CRASH; i++)
		expect_refusal(saved[i], "beyond the end");
	append_text(2, change != CRASH ? make_record('n', bytes) : "c3");
	append_text(2, "c4");
	for (int i = 0; i < ENDINGS; i++) {
		if (change == CRASH)
			ck_assert_str_eq(read_topic(format_text("offset=%s&partitions=2", saved[i]), 200), "c3\nc4\n");
		else
			expect_refusal(saved[i], "partition 2 has another record at offset 2");
	}
	ck_assert_str_eq(read_topic(format_text("offset=%s&partitions=0", saved[0]), 200), "a3\n");
	end_test();
}
END_TEST

START_TEST(a_removed_or_damaged_record_is_not_compared)
{
	char path[BROKER_PATH_BYTES], old[WEB_HEAD_BYTES];

	start_filled(&three);
	read_topic("", 200);
	memcpy(old, position, sizeof(old));
	broker_partition_path(&broker, "t", 0, 0, path, sizeof(path));
	procs_patch_file(path, 2 * (8 + 2) + 8, "X", 1);
	append_text(0, "a3");
	ck_assert_str_eq(read_further("", 200), "a3\n");
	ck_assert_str_eq(read_topic("offset=-1&partitions=0,2", 200), "a0\na1\n");
	ck_assert_str_eq(read_further("", 200), "c0\nc1\n");
	expect_text(read_further("", 500), "damaged in partition 0");
	ck_assert_int_eq(web_number(&web, "Logbroker-Partition"), 0);
	read_topic("offset=now", 200);
	admin_run(&broker, "logbroker trim t --all --apply >/dev/null");
	append_text(2, "c2");
	ck_assert_str_eq(read_further("", 200), "c2\n");
	expect_text(read_topic(format_text("offset=%s", old), 410), "the log starts at 4 in partition 0");
	ck_assert_str_eq(read_topic("last=2", 200), "c2\n");
	end_test();
}
END_TEST

/* ---- partitions that come and go ---- */

START_TEST(an_added_partition_is_read_from_its_start)
{
	struct broker_config four = three;

	start_filled(&three);
	read_topic("offset=now", 200);
	broker_stop(&broker);
	four.topics = "t = 4\n";
	broker_restart(&broker, &four);
	append_text(3, "d0\nd1\n");
	ck_assert_str_eq(read_further("last=1&partitions=1,3", 200), "d0\nd1\n");
	ck_assert_str_eq(read_further("", 200), "");
	broker_stop(&broker);
	admin_run(&broker, "rm -r data/*");
	broker_restart(&broker, &three);
	expect_text(read_further("", 409), "no partition 3");
	end_test();
}
END_TEST

START_TEST(a_closed_partition_holds_up_no_other)
{
	char checked[WEB_HEAD_BYTES], unresolved[WEB_HEAD_BYTES], from_start[WEB_HEAD_BYTES];
	struct web stream;

	start_filled(&three);
	read_topic("", 200);
	memcpy(checked, position, sizeof(position));
	restart_after("mkdir away && mv data/t-0/*.log away");
	ck_assert_str_eq(read_topic("offset=-1", 200), "c0\nc1\n");
	expect_text(web.head, "Logbroker-Closed-Partitions: 0\r\n");
	memcpy(from_start, position, sizeof(position));
	expect_request("HEAD /topics/t/records", 200);
	memcpy(unresolved, position, sizeof(position));
	stream = web_require_stream("GET /topics/t/0?live=sse", NULL);
	web_expect_event(&stream, ":", -1, "partition 0 is closed");
	web_close(&stream);
	stream = web_require_stream(format_text("GET /topics/t/records?live=sse&offset=%s", checked), NULL);
	await_event(&stream, ":", "partition 0 is closed");
	append_text(1, "b0");
	await_event(&stream, "data", "b0\n");
	web_close(&stream);
	read_further("live=long-poll&timeout=0", 204);
	restart_after("mv away/* data/t-0");
	append_text(0, "a3");
	ck_assert_str_eq(read_further("", 200), "a3\n");
	expect_text(read_topic(format_text("offset=%s&partitions=0", unresolved), 200), "a3\n");
	ck_assert_str_eq(read_topic(format_text("offset=%s&partitions=0", from_start), 200), "a0\na1\na2\na3\n");
	end_test();
}
END_TEST

/* Each record has its own segment, and the second is lost. */
START_TEST(an_unreadable_record_is_not_compared)
{
	char path[BROKER_PATH_BYTES], before[WEB_HEAD_BYTES];
	struct web stream;

	start_empty(&(struct broker_config){ .gateway = "", .topics = "t = 2\n", .log = "segment_bytes = 2MiB\n",
	    .in_memory = true });
	for (int letter = 'a'; letter <= 'c'; letter++)
		append_text(0, make_record((char)letter, MIB + KIB));
	read_topic("offset=-1", 200);
	memcpy(before, position, sizeof(before));
	ck_assert_int_eq(*read_further("", 200), 'b');
	broker_partition_path(&broker, "t", 0, 1, path, sizeof(path));
	restart_after(format_text("rm %s", path));
	ck_assert_int_eq(*read_further("", 200), 'c');
	ck_assert_int_eq(*read_topic("last=1", 200), 'c');
	stream = web_require_stream("GET /topics/t/0?live=sse&offset=2", NULL);
	await_event(&stream, "data", "c\n");
	web_close(&stream);
	ck_assert_str_eq(read_topic(format_text("offset=%s", before), 200), "");
	expect_text(web.head, "Logbroker-Closed-Partitions: 0\r\n");
	end_test();
}
END_TEST

/* ---- streams that outlive the broker ---- */

START_TEST(a_stream_reads_a_closed_partition_when_it_opens)
{
	struct run alone = { 0 };
	struct web whole, single;

	start_filled(&three);
	restart_after("mkdir away && mv data/t-0/*.log away");
	start_alone(&alone, "");
	whole = web_require_stream("GET /topics/t/records?live=sse", NULL);
	single = web_require_stream("GET /topics/t/0?live=sse&last=1", NULL);
	await_event(&whole, "data", "c0\nc1\n");
	await_event(&single, ":", "partition 0 is closed");
	restart_after("mv away/* data/t-0");
	await_event(&whole, "data", "a0\na1\na2\n");
	web_expect_event(&single, "data", 3, "a2\n");
	web_close(&whole);
	web_close(&single);
	stop_alone(&alone);
	end_test();
}
END_TEST

/* The gateway is frozen until the log is as long as before. */
START_TEST(an_open_stream_compares_after_it_has_lost_the_broker)
{
	static const char *const lines[] = { "GET /topics/t/records?live=sse&offset=now", "GET /topics/t/2?live=sse&offset=3",
		"GET /topics/t/2?live=sse&last=1" };
	bool loses = _i % 2 == 0, polls = _i >= 2;
	struct broker_config four = three;
	struct run alone = { 0 };
	struct web streams[3];

	start_filled(&unflushed);
	append_text(2, "c2");
	start_alone(&alone, polls ? "max_connections = 3\n" : "");
	for (int i = 0; i < 3; i++) {
		streams[i] = web_require_stream(lines[i], NULL);
		await_event(&streams[i], i == 2 ? "data" : "control", "");
	}
	broker_freeze(alone.pid);
	change_log(loses ? LOSE_END : CRASH, 2 * (8 + 2));
	broker_stop(&broker);
	four.topics = "t = 4\n";
	broker_restart(&broker, &four);
	append_text(2, "n0\nn1\n");
	kill(alone.pid, SIGCONT);
	for (int i = 0; i < 3; i++)
		await_event(&streams[i], loses ? ":" : "data", loses ? "409 partition 2 has another record" : "n0\nn1\n");
	append_text(3, "d0");
	if (!loses)
		await_event(&streams[0], "data", "d0\n");
	for (int i = 0; i < 3; i++)
		web_close(&streams[i]);
	stop_alone(&alone);
	end_test();
}
END_TEST

START_TEST(an_idle_follower_of_8_partitions_takes_at_most_16_kib)
{
	enum { FOLLOWERS_MAX = 5000, LIMIT_KIB = 16 };
	static struct web streams[FOLLOWERS_MAX];
	int count = FOLLOWERS_MAX / unit_sample();
	struct rlimit files;
	long before_kib;

	ck_assert_int_eq(getrlimit(RLIMIT_NOFILE, &files), 0);
	files.rlim_cur = files.rlim_max;
	ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &files), 0);
	start_filled(&(struct broker_config){ .gateway = "", .topics = "t = 8\n", .broker = "max_connections = 6000\n",
	    .in_memory = true });
	for (int i = 0; i < 8; i++)
		append_text(i, "x");
	read_topic("", 200);
	before_kib = broker_rss_kib(broker_gateway(&broker));
	for (int i = 0; i < count; i++) {
		streams[i] = web_require_stream(format_text("GET /topics/t/records?live=sse&offset=%s", position), NULL);
		await_event(&streams[i], "control", "upToDate");
	}
	printf("%d followers: %ld KiB\n", count, broker_rss_kib(broker_gateway(&broker)) - before_kib);
	broker_expect_rss_below(broker_gateway(&broker), before_kib + (long)count * LIMIT_KIB);
	append_text(7, "new");
	for (int i = 0; i < count; i++) {
		await_event(&streams[i], "data", "new\n");
		web_close(&streams[i]);
	}
	end_test();
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("gateway_topic");
	TCase *topic = unit_add_case(suite, "topic", 120);

	tcase_add_test(topic, each_request_gets_its_answer);
	tcase_add_test(topic, the_tag_has_the_sum_and_checksum_of_the_position_and_the_count);
	tcase_add_test(topic, one_url_gives_the_end_appends_and_reads_an_array);
	tcase_add_test(topic, a_long_poll_and_a_stream_wait_for_any_partition);
	tcase_add_loop_test(topic, partitions_with_a_backlog_take_turns, 0, 2);
	tcase_add_test(topic, a_read_has_at_most_128_partitions);
	tcase_add_loop_test(topic, only_a_different_log_is_refused, 0, 2 * CHANGE_COUNT);
	tcase_add_test(topic, a_removed_or_damaged_record_is_not_compared);
	tcase_add_test(topic, an_added_partition_is_read_from_its_start);
	tcase_add_test(topic, a_closed_partition_holds_up_no_other);
	tcase_add_test(topic, an_unreadable_record_is_not_compared);
	tcase_add_test(topic, a_stream_reads_a_closed_partition_when_it_opens);
	tcase_add_loop_test(topic, an_open_stream_compares_after_it_has_lost_the_broker, 0, 4);
	tcase_add_test(topic, an_idle_follower_of_8_partitions_takes_at_most_16_kib);
	return broker_main(suite);
}
