/* ?until: one answer with all records up to an end, which cannot be cut unnoticed. */
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>
#include <unistd.h>

#include "common/clock.h"
#include "tests/gateway/topic_kit.h"
#include "tests/kit/admin.h"
#include "tests/kit/rest.h"

/* A backlog is larger than the buffers of a socket, so the answer pauses until the test reads. */
enum { BACKLOG_RECORDS = 32, BACKLOG_RECORD_BYTES = 600 * KIB };

static const struct broker_config arrays = { .gateway = "", .topics = "t = 3\n", .log = "content_type = application/json\n",
	.in_memory = true };

static const struct request_row {
	const char *target;
	int status;
	const char *text;	/* the whole body after 200, else a part */
} requests[] = {
	{ "records?until=now", 200, "a0\na1\na2\nc0\nc1\n" },
	{ "records?until=2100-01-01&since=1h", 200, "a0\na1\na2\nc0\nc1\n" },
	{ "records?until=2001-01-01", 200, "" },
	{ "records?until=now&since=2100-01-01", 200, "" },
	{ "records?until=now&offset=now", 200, "" },
	{ "records?until=now&last=1", 200, "a2\nc1\n" },
	{ "records?until=now&partitions=1,2&framing=none", 200, "c0c1" },
	{ "0?until=now&offset=1", 200, "a1\na2\n" },
	{ "0?until=2001-01-01&offset=1", 200, "" },
	{ "1?until=now", 200, "" },
	{ "0?until=now&offset=4", 416, "beyond the end" },
	{ "3?until=now", 404, "no partition 3" },
	{ "records?until=now&offset=1", 400, "not a position" },
	{ "records?until=soon", 400, "until: " },
	{ "records?until=", 400, "until: " },
	{ "records?until=2h&since=1h", 400, "until is before since" },
	{ "records?until=now&live=sse", 400, "leave out until or live" },
	{ "records?live=long-poll&until=now", 400, "leave out until or live" },
	{ "records?until=now HTTP/1.0", 400, "proxy_http_version" },
};

START_TEST(each_request_gets_its_answer)
{
	start_filled(&three);
	for (const struct request_row *row = requests; row < requests + sizeof(requests) / sizeof(*row); row++) {
		expect_body(row->target, row->status, row->text);
		ck_assert_int_eq(web.chunked, row->status == 200);
	}
	expect_request("HEAD /topics/t/0?until=now", 200);
	ck_assert(!web.chunked && web_number(&web, "Stream-Next-Offset") == 3);
	end_test();
}
END_TEST

START_TEST(an_array_spans_the_partitions_and_the_connection_stays)
{
	start_empty(&arrays);
	ck_assert_str_eq(read_topic("until=now", 200), "[]");
	append_text(0, "[1,2]");
	append_text(2, "3");
	ck_assert_str_eq(read_topic("until=now", 200), "[1,2,3]");
	expect_text(web.head, "Content-Type: application/json\r\n");
	expect_text(web.head, "Stream-Up-To-Date: true\r\n");
	ck_assert_int_eq(web_ask(&web, "POST /topics/t/1", NULL, "4"), 204);
	end_test();
}
END_TEST

/* wget would join two different answers. Players and some proxies ask for "0-" at first. */
START_TEST(only_a_download_that_resumes_is_refused)
{
	start_filled(&three);
	web_expect_answer("GET /topics/t/records?until=now", "Range: bytes=3-\r\n", NULL, 400, "download it from the start");
	web_expect_answer("GET /topics/t/0?until=1s", "Range: BYTES=-3\r\n", NULL, 400, "download it from the start");
	web_expect_answer("GET /topics/t/records?until=now", "Range: bytes=0-\r\n", NULL, 200, NULL);
	web_expect_answer("GET /topics/t/0", "Range: bytes=3-\r\n", NULL, 200, "a0\na1\na2\n");
	end_test();
}
END_TEST

static bool
has_passed_ms(void *moment_ms)
{
	return clock_wall_ms() > *(int64_t *)moment_ms;
}

/* Record times are accurate to a second, so the test keeps the records that far from the ?until time. */
START_TEST(a_time_ends_the_range_and_the_position_never_goes_back)
{
	char last[WEB_HEAD_BYTES];
	time_t between;

	start_filled(&three);
	between = time(NULL) + 2;
	ck_assert(broker_wait(has_passed_ms, &(int64_t){ (between + 1) * INT64_C(1000) }, WIRE_DEADLINE_MS));
	append_text(0, "a3");
	append_text(1, "b0");
	ck_assert_str_eq(read_topic(format_text("until=@%lld", (long long)between), 200), "a0\na1\na2\nc0\nc1\n");
	ck_assert_ptr_null(strstr(web.head, "Stream-Up-To-Date"));
	ck_assert_str_eq(read_topic(format_text("last=1&until=@%lld", (long long)between), 200), "a2\nc1\n");
	ck_assert_str_eq(read_further("until=now", 200), "a3\nb0\n");
	memcpy(last, position, sizeof(last));
	ck_assert_str_eq(read_further(format_text("until=@%lld", (long long)between), 200), "");
	ck_assert_str_eq(position, last);
	end_test();
}
END_TEST

/* The broker knows the time of a record only roughly. The range includes a record that may be in it. */
START_TEST(a_record_from_just_before_the_time_is_included)
{
	start_filled(&three);
	for (int i = 0; i < 5; i++) {
		int64_t until_ms;

		append_text(1, "b");
		until_ms = clock_wall_ms() + 1;
		ck_assert(broker_wait(has_passed_ms, &until_ms, WIRE_DEADLINE_MS));
		ck_assert_str_eq(expect_request(format_text("GET /topics/t/1?offset=%d&until=%lld", i, (long long)until_ms), 200),
		    "b\n");
	}
	end_test();
}
END_TEST

START_TEST(the_position_of_a_range_notices_a_different_log)
{
	start_filled(&three);
	read_topic("until=now", 200);
	restart_after("rm -r data/*");
	append_text(0, "a0\na1\na2\n");
	append_text(2, "c0\nn1\n");
	expect_text(read_further("until=now", 409), "partition 2 has another record at offset 1");
	end_test();
}
END_TEST

START_TEST(a_closed_partition_gives_503)
{
	start_filled(&three);
	restart_after("mkdir away && mv data/t-2/*.log away");
	expect_text(read_topic("until=now", 503), "partition 2 is closed");
	expect_text(read_topic("until=1s", 503), "partition 2 is closed");
	expect_text(expect_request("GET /topics/t/2?until=now", 503), "partition 2 is closed");
	ck_assert_str_eq(read_topic("until=now&partitions=0,1", 200), "a0\na1\na2\n");
	end_test();
}
END_TEST

/* ---- after the head ---- */

static void
append_backlog(int count)
{
	for (int i = 0; i < count; i++)
		append_text(0, make_record('1', BACKLOG_RECORD_BYTES));
}

static void
start_backlog(void)
{
	start_empty(&arrays);
	append_backlog(BACKLOG_RECORDS);
}

/* Receives only the head, and waits until the answer pauses. */
static struct web
begin_range(void)
{
	struct web range = web_open();

	ck_assert_int_eq(web_ask(&range, "GET /topics/t/records?until=now&on_gap=earliest", NULL, NULL), 200);
	keep_position(&range);
	rest_await_programs();
	return range;
}

/* Leaves the record unparsed, because its chunk ends only when the next chunk begins. */
static void
receive_first_record(struct web *range)
{
	while (range->input.length < BACKLOG_RECORD_BYTES) {
		char piece[64 * KIB];
		long size = wire_receive(range->fd, piece, sizeof(piece), WIRE_DEADLINE_MS);

		ck_assert_int_gt(size, 0);
		wire_put(&range->input, piece, (size_t)size);
	}
}

static void
expect_whole(struct web *range)
{
	ck_assert_int_eq(web_receive_chunks(range), 0);
	ck_assert_uint_eq(range->body.length, 1 + (size_t)BACKLOG_RECORDS * (BACKLOG_RECORD_BYTES + 1));
	ck_assert_int_eq(range->body.data[range->body.length - 1], ']');
	web_close(range);
}

/* Python accepts a cut between two chunks, and wget one within the data. So a chunk must lack only its line end. */
static void
expect_cut(struct web *range, bool may_reset)
{
	size_t before;
	int result;

	do
		before = range->body.length;
	while ((result = web_receive_chunk(range)) == 1);
	ck_assert_int_eq(result, WIRE_LOST);
	ck_assert_msg(may_reset || (range->body.length > before && range->input.length == 0), "the cut is not before a line end");
	ck_assert(range->body.length == 0 || range->body.data[range->body.length - 1] != ']');
	web_close(range);
}

START_TEST(a_range_outlasts_its_readers_pause_and_leaves_out_later_records)
{
	struct web range;

	clockhold_stop();
	start_backlog();
	range = begin_range();
	append_text(0, "7");
	append_text(1, "8");
	broker.workers_may_die = true;
	admin_run(&broker, "logbroker restart-worker --all >/dev/null");
	ck_assert(broker_wait_metric_least(&broker, "logbroker_gateway_buffer_bytes", NULL, 1, WIRE_DEADLINE_MS));
	for (int i = 0; i < 20; i++) {
		clockhold_advance(3000);
		web_expect_answer("HEAD /topics/t/0", NULL, NULL, 200, NULL);
	}
	clockhold_resume();
	expect_whole(&range);
	ck_assert_str_eq(read_further("", 200), "[7,8]");
	end_test();
}
END_TEST

START_TEST(a_range_outlasts_a_restart_that_adds_a_partition)
{
	struct broker_config four = arrays;
	struct run alone = { 0 };
	struct web range;

	start_backlog();
	start_alone(&alone, "[log]\ncontent_type = application/json\n");
	range = begin_range();
	broker_kill(&broker);
	receive_first_record(&range);
	four.topics = "t = 4\n";
	broker_restart(&broker, &four);
	append_text(3, "9");
	expect_whole(&range);
	stop_alone(&alone);
	end_test();
}
END_TEST

enum mishap { BROKER_AWAY, GATEWAY_STOPS, TRIM, DAMAGE, LOST_END, OTHER_LAST_RECORD, CLOSED, MISHAP_COUNT };

static const char *const logged[MISHAP_COUNT] = {
	"503: the broker does not answer", "503: the gateway is stopping", "410: offset", "500: the record at offset 31 is damaged",
	"503: a partition has lost its end", "409: partition 0 has another record at offset 31", "503: partition 0 is closed",
};

static void
cause_mishap(enum mishap mishap, pid_t gateway)
{
	const off_t last = (off_t)(BACKLOG_RECORDS - 1) * (8 + BACKLOG_RECORD_BYTES);
	char path[BROKER_PATH_BYTES];

	broker_partition_path(&broker, "t", 0, 0, path, sizeof(path));
	if (mishap == GATEWAY_STOPS) {
		kill(gateway, SIGTERM);
	} else if (mishap == TRIM) {
		admin_run(&broker, "logbroker trim t --all --apply >/dev/null");
	} else if (mishap == DAMAGE) {
		procs_patch_file(path, last + 8, "X", 1);
	} else if (mishap == CLOSED) {
		restart_after("rm data/t-0/*.log");
	} else if (mishap == BROKER_AWAY) {
		broker_kill(&broker);
	} else {
		restart_after("rm -r data/*");
		append_backlog(BACKLOG_RECORDS - 1);
		if (mishap == OTHER_LAST_RECORD)
			append_text(0, "7");
	}
}

START_TEST(a_later_error_cuts_the_answer)
{
	struct run alone = { 0 };
	struct web range;

	start_backlog();
	start_alone(&alone, "request_timeout = 5s\n[log]\ncontent_type = application/json\n");
	range = begin_range();
	cause_mishap(_i, alone.pid);
	if (_i == GATEWAY_STOPS)
		ck_assert(broker_wait_gone(alone.pid, WIRE_DEADLINE_MS));
	expect_cut(&range, _i == GATEWAY_STOPS);
	if (_i != GATEWAY_STOPS)
		kill(alone.pid, SIGTERM);
	run_end(&alone);
	ck_assert_int_eq(alone.code, 0);
	expect_text(alone.err, format_text("was cut off by %s", logged[_i]));
	run_free(&alone);
	if (_i == BROKER_AWAY)
		broker_restart(&broker, NULL);
	end_test();
}
END_TEST

/* ./runtests long sets 5 GB. The reader pauses after each tenth, and the gateway must wait for it. */
START_TEST(a_long_answer_to_a_slow_reader_stays_within_the_budget)
{
	enum { LINE_BYTES = 1000, LINES = 1000, BUDGET_MIB = 8, STEP_MB = 10 };
	const char *size = getenv("LOGBROKER_TEST_FILE_MB");
	long megabytes = size != NULL ? strtol(size, NULL, 10) : 100;
	int64_t bytes = 0;
	struct web range;
	int result;

	start_empty(&(struct broker_config){ .gateway = "buffer_bytes = 64MiB\n", .topics = "t = 8\n", .in_memory = size == NULL });
	for (long left = megabytes; left > 0; left -= STEP_MB)
		admin_run(&broker, format_text("yes %0*d | head -n %ld | logbroker -b unix:%s produce t", LINE_BYTES - 1, 0,
		    MIN(left, STEP_MB) * LINES, broker.unix_path));
	range = begin_range();
	for (int64_t tenth = 0; (result = web_receive_chunk(&range)) == 1; range.body.length = 0) {
		bytes += (int64_t)range.body.length;
		if (bytes < tenth * megabytes * LINES * LINE_BYTES / 10 || ++tenth > 8)
			continue;
		ck_assert(broker_wait_metric_least(&broker, "logbroker_gateway_buffer_bytes", NULL, 1, WIRE_DEADLINE_MS));
		ck_assert_double_lt(broker_metric(&broker, "logbroker_gateway_buffer_bytes", NULL), BUDGET_MIB * MIB);
		broker_expect_rss_below(broker_gateway(&broker), 2L * BUDGET_MIB * KIB);
	}
	ck_assert_int_eq(result, 0);
	ck_assert_int_eq(bytes, (int64_t)megabytes * LINES * LINE_BYTES);
	printf("%ld MB: the gateway has %ld KiB\n", megabytes, broker_rss_kib(broker_gateway(&broker)));
	web_close(&range);
	end_test();
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("gateway_range");
	TCase *range = unit_add_case(suite, "range", 120), *size = unit_add_case(suite, "size", 600);

	tcase_add_test(range, each_request_gets_its_answer);
	tcase_add_test(range, an_array_spans_the_partitions_and_the_connection_stays);
	tcase_add_test(range, only_a_download_that_resumes_is_refused);
	tcase_add_test(range, a_time_ends_the_range_and_the_position_never_goes_back);
	tcase_add_test(range, a_record_from_just_before_the_time_is_included);
	tcase_add_test(range, the_position_of_a_range_notices_a_different_log);
	tcase_add_test(range, a_closed_partition_gives_503);
	tcase_add_test(range, a_range_outlasts_its_readers_pause_and_leaves_out_later_records);
	tcase_add_test(range, a_range_outlasts_a_restart_that_adds_a_partition);
	tcase_add_loop_test(range, a_later_error_cuts_the_answer, 0, MISHAP_COUNT);
	tcase_add_test(size, a_long_answer_to_a_slow_reader_stays_within_the_budget);
	return broker_main(suite);
}
