/* A POST with a key for each record: its bodies, its errors, its memory, and retries while one partition is bad. */
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/gateway/topic_kit.h"
#include "tests/kit/admin.h"

#define BYTES(text) text, sizeof(text) - 1

enum { RETRIES = 20, PARTITIONS = 4, BAD = 1 };

/* With four partitions, these keys choose 0, 1, 2 and 3. */
static const char keys[] = "abcd";

static const struct broker_config four = { .gateway = "", .topics = "t = 4\nu = 4\nj = 4\n", .in_memory = true,
	.sections = "[topic j]\ncontent_type = application/json\n" };

static void
post_bytes(const char *target, const char *headers, const void *body, size_t size)
{
	web_close(&web);
	web = web_open();
	ck_assert_int_eq(web_send(&web, format_text("POST /topics/%s", target), headers, body, size), 0);
}

static void
expect_nothing_stored(int status, const char *text)
{
	web_expect(&web, status, text);
	expect_text(web.head, "Logbroker-Stored: no\r\n");
}

static int64_t
find_end(const char *topic, int partition)
{
	int fd = session_connect();
	int64_t end = wire_high_watermark(fd, topic, partition);

	close(fd);
	return end;
}

/* ---- bodies ---- */

static const struct { const char *framing, *delimiter, *encoded, *body; size_t size; } tool_inputs[] = {
	{ "lines", ":", ":", BYTES("a:1\nb:2:x\r\n:no key\nc:\n\xef\xbb\xbf" "d:after a mark\na:6") },
	{ "lines", "=>", "%3D%3E", BYTES("a=b=>1\nb=>=>2\n") },
	{ "nul", " ", "+", BYTES("\xef\xbb\xbf" "a 1\n2\0\xef\xbb\xbf" "b 3\0c \0") },
	{ "len32", ":", ":", BYTES("\0\0\0\4a:\n\0\0\0\0\3b:2") },
	{ "jsonl", ":", ":", BYTES("{\"payload\":\"a:1\\n2\"}\n{\"payload\":\"c:3\"}\n") },
	{ "none", ":", ":", BYTES("c:1\nb:2\n") },
};

START_TEST(key_delim_stores_what_the_tool_stores)
{
	start_empty(&four);
	procs_write_file(format_text("%s/input", broker.directory), tool_inputs[_i].body, tool_inputs[_i].size);
	post_bytes(format_text("t?framing=%s&key_delim=%s", tool_inputs[_i].framing, tool_inputs[_i].encoded), NULL,
	    tool_inputs[_i].body, tool_inputs[_i].size);
	web_expect(&web, 204, NULL);
	ck_assert(strstr(web.head, "Offset") == NULL && strstr(web.head, "Logbroker-Stored") == NULL);
	admin_run(&broker,
	    format_text("export LOGBROKER_ADDR=unix:./sock; logbroker produce --framing %s --key-delim '%s' u input && "
	    "for p in 0 1 2 3; do logbroker consume --framing len32 t/$p >t$p && "
	    "logbroker consume --framing len32 u/$p | cmp - t$p || exit; "
	    "done && test -n \"$(cat t?)\"", tool_inputs[_i].framing, tool_inputs[_i].delimiter));
	end_test();
}
END_TEST

START_TEST(pairs_take_any_bytes_and_may_be_packed)
{
	static const char pairs[] = "\0\0\0\1b\0\0\0\2\n1" "\0\0\0\0\0\0\0\1" "2" "\0\0\0\1d\0\0\0\1" "3" "\0\0\0\1b\0\0\0\1" "4";
	struct wire_bytes packed = { 0 };

	start_empty(&four);
	web_put_gzip(&packed, BYTES(pairs));
	post_bytes("t/records?framing=pairs&ack=forced", "Content-Encoding: gzip\r\n", packed.data, packed.length);
	web_expect(&web, 204, NULL);
	ck_assert_str_eq(expect_request("GET /topics/t/1?framing=none", 200), "\n124");
	ck_assert_str_eq(expect_request("GET /topics/t/3?framing=none", 200), "3");
	post_bytes("t?key_delim=%00", NULL, BYTES("c\0five\n"));
	web_expect(&web, 204, NULL);
	ck_assert_str_eq(expect_request("GET /topics/t/2", 200), "five\n");
	wire_bytes_free(&packed);
	end_test();
}
END_TEST

START_TEST(a_json_topic_takes_a_key_and_a_value_on_each_line)
{
	start_empty(&four);
	post_bytes("j?key_delim=%09", _i == 0 ? NULL : "Content-Type: application/x-ndjson\r\n",
	    BYTES("\xef\xbb\xbf" "a\t{\"n\":1}\na\t[2]\n"));
	web_expect(&web, 204, NULL);
	ck_assert_str_eq(expect_request("GET /topics/j/0?framing=lines", 200), "{\"n\":1}\n[2]\n");
	end_test();
}
END_TEST

START_TEST(the_request_overrules_the_members_of_an_export)
{
	start_empty(&four);
	post_bytes(_i == 0 ? "t/1?framing=jsonl" : "t?framing=jsonl&key=b", NULL,
	    BYTES("{\"partition\":3,\"key\":\"a\",\"payload\":\"x\"}"));
	web_expect(&web, 204, NULL);
	ck_assert_int_eq(find_end("t", 1), 1);
	end_test();
}
END_TEST

static const struct { const char *target, *body; size_t size; int status; const char *text; } refusals[] = {
	{ "t?key_delim=:", BYTES("a:1\nb:2\nc\n"), 400, "line 3 has no key" },
	{ "t?key_delim=:", BYTES("a:1\n\nb:2\n"), 400, "line 2 has no key" },
	{ "t?key_delim=:&framing=nul", BYTES("a:1\0b\0"), 400, "record 2 at byte 4 has no key" },
	{ "t?key_delim=:&framing=len32", BYTES("\0\0\0\3a:1\0\0\0\2b:"), 400, "record 2 at byte 7 is empty" },
	{ "t?key_delim=:&framing=len32", BYTES("\0\0\0\3a:1\0\0\0\7b:"), 400, "begins at byte 7" },
	{ "t?key_delim=:&framing=jsonl", BYTES("{\"payload\":\"a:1\"}\n{\"payload\":\"b\"}"), 400,
	    "record 2 at byte 18 has no key" },
	{ "t?framing=jsonl", BYTES("{\"payload\":\"a\"}\n{\"partition\":1,\"payload\":\"b\"}"), 400, "do not choose a partition" },
	{ "t?framing=jsonl", BYTES("{\"key\":\"k\",\"payload\":\"a\"}"), 400, "do not choose a partition" },
	{ "j?key_delim=:", BYTES("a:1\nb:{\n"), 400, "line 2 is not JSON" },
	{ "j?key_delim=:&framing=lines", BYTES("a:1\nb:\n"), 400, "line 2 is not JSON" },
	{ "j?key_delim=:", BYTES("[{\"a\":1},{\"a\":2}]"), 400, "line 1 is not JSON" },
	{ "t?framing=pairs", BYTES("\0\0\0\1a\0\0\0\1x\0\0"), 400, "record 2 at byte 10 is cut off" },
	{ "t?framing=pairs", BYTES("\0\0\0\1a\0\0\0\1x\0\0\0\1b"), 400, "record 2 at byte 10 is cut off" },
	{ "t?framing=pairs", BYTES("\0\0\0\1a\0\0\0\2x"), 400, "record 1 at byte 0 is cut off" },
	{ "t?framing=pairs", BYTES("\0\0\0\1a\xff\xff\xff\xffx"), 400, "record 1 at byte 0 is cut off" },
	{ "t?framing=pairs", BYTES("\0\0\0\1a\0\0\0\1x\0\0\0\1b\0\0\0\0"), 400, "record 2 at byte 10 is empty" },
	{ "t?key_delim=", BYTES("a:1\n"), 400, "must not be empty" },
	{ "t?key_delim=:&key=a", BYTES("a:1\n"), 400, "use only one" },
	{ "t?key=a&framing=pairs", BYTES("a:1\n"), 400, "use only one" },
	{ "t?key_delim=:&framing=pairs", BYTES("a:1\n"), 400, "use only one" },
	{ "t/0?key_delim=:", BYTES("a:1\n"), 400, "use only one" },
	{ "t?key_delim=:&expect=0", BYTES("a:1\n"), 400, "expect applies only" },
	{ "t?key_delim=:", BYTES("\x1f\x8b\x08:packed"), 415, "compressed" },
	{ "nothing?framing=pairs", BYTES(""), 404, "unknown topic" },
	{ "t?framing=pairs", BYTES(""), 204, NULL },
	{ "t?key_delim=:", BYTES(""), 204, NULL },
	{ "t/0", BYTES(""), 204, NULL },
	{ "t/0?expect=1", BYTES("a"), 409, NULL },
};

START_TEST(a_bad_body_stores_nothing_and_the_answer_names_the_place)
{
	const char *body;

	start_empty(&four);
	for (size_t i = 0; i < sizeof(refusals) / sizeof(refusals[0]); i++) {
		post_bytes(refusals[i].target, NULL, refusals[i].body, refusals[i].size);
		expect_nothing_stored(refusals[i].status, refusals[i].text);
	}
	post_bytes("t?key_delim=:", "Content-Type: application/octet-stream\r\n", BYTES("a:1\nb:2\n"));
	expect_nothing_stored(415, "add framing=lines");
	body = format_text("a:1\n%s:2\n", make_record('k', 1025));
	post_bytes("t?key_delim=:", NULL, body, strlen(body));
	expect_nothing_stored(400, "line 2 has a key of 1025 bytes");
	expect_text(expect_request("GET /topics/t/records?framing=pairs", 400), "only to a POST");
	ck_assert_ptr_null(strstr(web.head, "Logbroker-Stored"));
	for (int i = 0; i < PARTITIONS; i++)
		ck_assert_int_eq(find_end("t", i) + find_end("j", i), 0);
	web_expect_answer("POST /topics/t?key_delim=:", NULL, format_text("%s:2\n", make_record('k', 1024)), 204, NULL);
	end_test();
}
END_TEST

START_TEST(a_share_is_split_into_batches_and_a_large_record_is_refused)
{
	const char *record = make_record('x', 700), *body = format_text("a:%s\nb:1\na:%s2\n", record, record);

	start_empty(&(struct broker_config){ .gateway = "", .topics = "t = 4\n", .broker = "max_frame_bytes = 1KiB\n",
	    .in_memory = true });
	web_expect_answer("POST /topics/t?key_delim=:", NULL, body, 204, NULL);
	ck_assert_str_eq(expect_request("GET /topics/t/0", 200), format_text("%s\n%s2\n", record, record));
	body = format_text("b:1\na:%s%s\n", record, record);
	post_bytes("t?key_delim=:", NULL, body, strlen(body));
	expect_nothing_stored(413, "line 2 has 1400 bytes");
	ck_assert_int_eq(find_end("t", 1), 1);
	end_test();
}
END_TEST

START_TEST(a_record_of_exactly_the_limit_is_stored)
{
	static const char before_limit[] = "takes at most ";
	size_t limit;

	start_empty(&(struct broker_config){ .gateway = "", .topics = "t = 4\n", .broker = "max_frame_bytes = 1KiB\n",
	    .in_memory = true });
	post_bytes("t/0", NULL, make_record('x', KIB), KIB);
	expect_nothing_stored(413, before_limit);
	limit = strtoul(strstr((char *)web.body.data, before_limit) + strlen(before_limit), NULL, 10);
	web_expect_answer("POST /topics/t?key_delim=:", NULL, format_text("a:%s", make_record('x', limit + 1)), 413, "line 1 has");
	web_expect_answer("POST /topics/t?key_delim=:", NULL, format_text("a:%s", make_record('x', limit)), 204, NULL);
	ck_assert_int_eq(find_end("t", 0), 1);
	end_test();
}
END_TEST

/* ---- memory ---- */

static const struct broker_config thousand = { .gateway = "buffer_bytes = 64MiB\n", .topics = "t = 1000\n", .in_memory = true };

/* Each line and each pair has 16 bytes. The budget is the smallest that broker.ini allows. */
START_TEST(a_million_records_for_1000_partitions_stay_within_the_budget)
{
	enum { RECORDS = MIB, BUDGET_MIB = 64 };
	struct wire_bytes body = { 0 };
	struct wire_topics topics;
	int64_t stored = 0;
	int fd;

	clockhold_stop();
	start_empty(&thousand);
	fd = session_connect();
	for (int i = 0; i < RECORDS; i++)
		if (_i == 0)
			wire_put(&body, format_text("%03x:%011d\n", i % 4096, i), 16);
		else
			wire_put(&body,
			    (char[]){ 0, 0, 0, 2, (char)(i >> 8), (char)i, 0, 0, 0, 6, 'r', 'e', 'c', 'o', 'r', 'd' }, 16);
	post_bytes(_i == 0 ? "t?key_delim=:" : "t?framing=pairs", NULL, body.data, body.length);
	web_require_input(&web);
	web_expect(&web, 204, NULL);
	clockhold_resume();
	ck_assert_int_eq(wire_metadata(fd, 2, "t", &topics), WIRE_OK);
	for (size_t i = 0; i < topics.count; i++)
		stored += topics.list[i].high_watermark;
	ck_assert_int_eq(stored, RECORDS);
	printf("a million records: peak of %ld MiB\n", session_read_peak_kib(broker_gateway(&broker)) / KIB);
	ck_assert(broker_is_asan() || session_read_peak_kib(broker_gateway(&broker)) < BUDGET_MIB * KIB);
	ck_assert(broker_wait_metric(&broker, "logbroker_gateway_buffer_bytes", NULL, 0, WIRE_DEADLINE_MS));
	wire_topics_free(&topics);
	wire_bytes_free(&body);
	close(fd);
	end_test();
}
END_TEST

/* The gateway is frozen so that it finds all requests at once. In the second row, two large bodies come first. */
START_TEST(a_crowd_of_posts_for_many_partitions_stays_within_the_budget)
{
	enum { CLIENTS = 300, KEYS = 200, BUDGET_KIB = 64 * KIB };
	static struct web clients[CLIENTS];
	struct wire_bytes body = { 0 };
	pid_t gateway;
	long grown_kib;

	clockhold_stop();
	start_empty(&thousand);
	ck_assert_int_eq(web_ask(&web, "GET /topics/t", NULL, NULL), 200);
	gateway = broker_gateway(&broker);
	grown_kib = -broker_rss_kib(gateway);
	for (int i = 0; i < MIB; i++)
		wire_put(&body, format_text("%03x:%011d\n", i % KEYS, i), 16);
	for (int i = 0; i < 2 * _i; i++) {
		post_bytes("t?key_delim=:", NULL, body.data, body.length);
		web_require_input(&web);
		web_expect(&web, 204, NULL);
	}
	for (int i = 0; i < CLIENTS; i++)
		clients[i] = web_open();
	broker_freeze(gateway);
	for (int i = 0; i < CLIENTS; i++)
		ck_assert_int_eq(web_send(&clients[i], "POST /topics/t?key_delim=:", NULL, body.data, KEYS * 16), 0);
	ck_assert_int_eq(kill(gateway, SIGCONT), 0);
	for (int i = 0; i < CLIENTS; i++) {
		web_require_input(&clients[i]);
		web_expect(&clients[i], 204, NULL);
		web_close(&clients[i]);
	}
	grown_kib += session_read_peak_kib(gateway);
	printf("a crowd of posts: grown by %ld MiB\n", grown_kib / KIB);
	ck_assert(broker_is_asan() || grown_kib < BUDGET_KIB + BUDGET_KIB / 10);
	wire_bytes_free(&body);
	end_test();
}
END_TEST

/* ---- retries while one partition is bad ---- */

static const struct broker_config two_groups = { .gateway = "", .topics = "t = 4\n", .workers = 2, .in_memory = true };

/* Sends one record of `bytes` for each partition. */
static void
send_batch(size_t bytes)
{
	struct wire_bytes body = { 0 };

	for (int i = 0; i < PARTITIONS; i++) {
		wire_put(&body, (char[]){ keys[i], ':' }, 2);
		wire_put(&body, make_record('x', bytes), bytes);
		wire_put_i8(&body, '\n');
	}
	post_bytes("t?key_delim=:", NULL, body.data, body.length);
	wire_bytes_free(&body);
}

/* Moves the held clock, and wakes the gateway so that its timers run. */
static void
pass_time(int ms)
{
	for (; ms > 0; ms -= 100) {
		clockhold_advance(100);
		web_expect_answer("OPTIONS /topics", NULL, NULL, 204, NULL);
	}
}

static void
start_with_clock(const struct broker_config *config)
{
	clockhold_stop();
	clockhold_resume();
	start_empty(config);
}

START_TEST(retries_store_nothing_while_a_partition_is_closed)
{
	struct web retries[RETRIES];

	start_empty(&two_groups);
	append_text(BAD, "old");
	restart_after("mkdir away && mv data/t-1/*.log away");
	/* Each answer takes three seconds, so the retries overlap. */
	for (int i = 0; i < RETRIES; i++) {
		send_batch(1);
		retries[i] = web;
		web = web_open();
	}
	for (int i = 0; i < RETRIES; i++) {
		web_close(&web);
		web = retries[i];
		expect_nothing_stored(503, "cannot use partition 1");
	}
	web_expect_answer("POST /topics/t?key_delim=:", NULL, "a:needs no closed partition", 204, NULL);
	restart_after("mv away/* data/t-1");
	send_batch(1);
	web_expect(&web, 204, NULL);
	for (int i = 0; i < PARTITIONS; i++)
		ck_assert_int_eq(find_end("t", i), i <= BAD ? 2 : 1);
	end_test();
}
END_TEST

/* Gives each partition from `first` to `last` a disk of 128 KiB. `path` gets the last one's. Returns false after a skip. */
static bool
start_with_small_disks(int first, int last, char *path)
{
	broker_prepare(&broker, &two_groups);
	for (int i = first; i <= last; i++) {
		broker_partition_path(&broker, "t", i, -1, path, BROKER_PATH_BYTES);
		if (!procs_may_mount() || mkdir(path, 0750) != 0 || mount("none", path, "tmpfs", 0, "size=128k,mode=0750") != 0) {
			unit_skip("cannot mount a tmpfs");
			broker_end(&broker);
			return false;
		}
	}
	session_launch();
	web = web_open();
	return true;
}

/* Each client's large record fails in another partition, and its small record fits where the other client fails. */
START_TEST(two_clients_that_retry_in_turn_store_one_copy_each)
{
	const char *large = make_record('x', 200 * KIB);
	char path[BROKER_PATH_BYTES];

	if (!start_with_small_disks(1, 2, path))
		return;
	for (int i = 0; i < RETRIES; i++) {
		const char *small = i % 2 == 0 ? "a:1\nc:1\nb:" : "d:2\nb:2\nc:";

		web_send(&web, "POST /topics/t?key_delim=:",
		    format_text("Content-Length: %zu\r\n", strlen(small) + strlen(large)), small, strlen(small));
		wire_send(web.fd, large, strlen(large));
		ck_assert(web_receive(&web) == 503 || web.status == 502);
	}
	ck_assert_int_eq(find_end("t", 0), 1);
	ck_assert_int_eq(find_end("t", 3), 1);
	broker.workers_may_die = true;
	end_test();
}
END_TEST

/* All shares are late, because the workers are frozen. Only the share of the full partition then fails. */
START_TEST(a_partition_that_failed_goes_before_those_that_were_only_late)
{
	char path[BROKER_PATH_BYTES];

	clockhold_stop();
	clockhold_resume();
	if (!start_with_small_disks(3, 3, path))
		return;
	send_batch(1);
	web_expect(&web, 204, NULL);
	clockhold_stop();
	for (int i = 0; i < broker.worker_count; i++)
		broker_freeze(broker.workers[i]);
	send_batch(200 * KIB);
	pass_time(1500);
	for (int i = 0; i < broker.worker_count; i++)
		kill(broker.workers[i], SIGCONT);
	clockhold_resume();
	ck_assert_int_eq(web_receive(&web), 502);
	send_batch(200 * KIB);
	ck_assert(web_receive(&web) == 503 || web.status == 502);
	ck_assert_int_eq(find_end("t", 0), 2);
	broker.workers_may_die = true;
	end_test();
}
END_TEST

/* Between the retries, another client's small record fits into the full partition, and the broker reloads. */
START_TEST(retries_store_one_copy_while_a_partition_is_full)
{
	enum { RECORD_BYTES = 200 * KIB };
	char path[BROKER_PATH_BYTES];
	int small_count = 0;

	if (!start_with_small_disks(BAD, BAD, path))
		return;
	send_batch(RECORD_BYTES);
	web_expect(&web, 502, "partition 1: ");
	expect_text((char *)web.body.data, "at least 3 of 4 records were stored");
	ck_assert_ptr_null(strstr(web.head, "Logbroker-Stored"));
	for (int i = 0; i < RETRIES; i++) {
		small_count += web_ask(&web, "POST /topics/t?key_delim=:", NULL, "b:small") == 204;
		if (i == RETRIES / 2)
			admin_run(&broker,
			    "printf '[log]\\nallow_read = 127.0.0.1\\n' >>broker.ini && logbroker reload >/dev/null");
		send_batch(RECORD_BYTES);
		ck_assert(web_receive(&web) == 503 || web.status == 502);
	}
	ck_assert_int_gt(small_count, 0);
	ck_assert_int_eq(mount("none", path, "tmpfs", MS_REMOUNT, "size=64m"), 0);
	do
		send_batch(RECORD_BYTES);
	while (web_receive(&web) != 204);
	for (int i = 0; i < PARTITIONS; i++)
		ck_assert_int_eq(find_end("t", i), i == BAD ? small_count + 1 : 2);
	broker.workers_may_die = true;
	end_test();
}
END_TEST

/* The client gives up each request by closing its connection. A batch that needs only a healthy partition still succeeds. */
START_TEST(retries_store_one_copy_while_a_worker_is_frozen)
{
	pid_t frozen;
	int healthy;

	start_with_clock(&two_groups);
	send_batch(1);
	web_expect(&web, 204, NULL);
	frozen = broker_worker_of(&broker, "t", _i);
	for (healthy = 0; broker_worker_of(&broker, "t", healthy) == frozen; healthy++)
		continue;
	clockhold_stop();
	broker_freeze(frozen);
	for (int i = 0; i < RETRIES; i++) {
		send_batch(1);
		pass_time(i == 0 || i == RETRIES - 1 ? 1500 : 100);
	}
	post_bytes("t?key_delim=:", NULL, (char[]){ keys[healthy], ':', 'x' }, 3);
	pass_time(1000);
	web_expect(&web, 204, NULL);
	web_close(&web);
	kill(frozen, SIGCONT);
	clockhold_resume();
	ck_assert(broker_wait_metric(&broker, "logbroker_gateway_connections", NULL, 0, WIRE_DEADLINE_MS));
	send_batch(1);
	web_expect(&web, 204, NULL);
	for (int i = 0; i < PARTITIONS; i++)
		if (broker_worker_of(&broker, "t", i) != frozen)
			ck_assert_int_eq(find_end("t", i), i == healthy ? 4 : 3);
	end_test();
}
END_TEST

/* The other shares are stored, so a failure after three seconds would make the client store them again. */
START_TEST(a_share_waits_longer_after_others_are_stored)
{
	pid_t frozen;

	start_with_clock(&two_groups);
	frozen = broker_worker_of(&broker, "t", BAD);
	clockhold_stop();
	broker_freeze(frozen);
	send_batch(1);
	pass_time(6000);
	ck_assert(wire_silent(web.fd, 0));
	kill(frozen, SIGCONT);
	clockhold_resume();
	web_expect(&web, 204, NULL);
	for (int i = 0; i < PARTITIONS; i++)
		ck_assert_int_eq(find_end("t", i), 1);
	end_test();
}
END_TEST

/* Only the first worker has a confirmed link. The other worker's shares fail with 503 before the first worker dies. */
START_TEST(an_unknown_outcome_overrides_an_earlier_refusal)
{
	pid_t first, second;
	int other;

	start_with_clock(&two_groups);
	first = broker_worker_of(&broker, "t", 0);
	for (other = 1; broker_worker_of(&broker, "t", other) == first; other++)
		continue;
	second = broker_worker_of(&broker, "t", other);
	clockhold_stop();
	web_expect_answer("POST /topics/t?key_delim=:", NULL, "a:first", 204, NULL);
	broker_freeze(first);
	broker_freeze(second);
	send_batch(1);
	pass_time(4000);
	kill(first, SIGKILL);
	clockhold_resume();
	web_expect(&web, 502, "did not confirm");
	ck_assert_ptr_null(strstr(web.head, "Logbroker-Stored"));
	kill(second, SIGCONT);
	broker.workers_may_die = true;
	end_test();
}
END_TEST

/* Without flushes, the worker pauses the writers of partition 0. The first writers use the topic's shared link. */
START_TEST(a_paused_partition_delays_other_keys_for_a_second_at_most)
{
	enum { WRITERS = 12 };
	const char *record = make_record('x', 2 * MIB - 1);
	struct web writers[WRITERS];

	clockhold_stop();
	clockhold_resume();
	procs_start_with_badsync(&broker,
	    &(struct broker_config){ .gateway = "", .topics = "t = 4\n", .workers = 1, .log = "visibility = written\n",
	    .in_memory = true });
	procs_let_barriers(&broker, "hold");
	web_expect_answer("POST /topics/t?key_delim=:", NULL, "a:first", 204, NULL);
	clockhold_stop();
	for (int i = 0; i < WRITERS; i++) {
		writers[i] = web_open();
		web_send(&writers[i], "POST /topics/t?key_delim=:",
		    format_text("Content-Length: %zu\r\n", 2 + strlen(record)), "a:", 2);
		wire_send(writers[i].fd, record, strlen(record));
	}
	pass_time(1200);
	web = web_open();
	post_bytes("t?key_delim=:", NULL, BYTES("b:small"));
	web_require_input(&web);
	web_expect(&web, 204, NULL);
	ck_assert(wire_silent(writers[WRITERS - 1].fd, 0));
	clockhold_resume();
	procs_let_barriers(&broker, "work");
	for (int i = 0; i < WRITERS; i++) {
		ck_assert(web_receive(&writers[i]) == 204 || writers[i].status == 503);
		web_close(&writers[i]);
	}
	end_test();
}
END_TEST

/* The first 128 shares wait for their flush when the reload comes. */
START_TEST(a_reload_that_forbids_writing_gives_502_after_shares_are_stored)
{
	struct wire_bytes body = { 0 };
	struct web probe;

	procs_start_with_badsync(&broker, &(struct broker_config){ .gateway = "", .topics = "t = 200\n", .in_memory = true });
	web = web_open();
	probe = web_open();
	for (int i = 0; i < 5000; i++)
		wire_put(&body, format_text("%04d:x\n", i), 7);
	post_bytes("t?key_delim=:&ack=forced", NULL, body.data, body.length);
	web_expect(&web, 204, NULL);
	procs_let_barriers(&broker, "hold");
	post_bytes("t?key_delim=:&ack=forced", NULL, body.data, body.length);
	procs_wait_held(&broker);
	admin_run(&broker, "printf '[log]\\nallow_write = none\\n' >>broker.ini");
	kill(broker.pid, SIGHUP);
	while (web_ask(&probe, "POST /topics/t", NULL, "") != 403)
		continue;
	web_close(&probe);
	procs_let_barriers(&broker, "work");
	web_expect(&web, 502, "does not allow this append; at least");
	wire_bytes_free(&body);
	broker.workers_may_die = true;
	end_test();
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("gateway_keys");
	TCase *bodies = unit_add_case(suite, "bodies", 120), *retries = unit_add_case(suite, "retries", 120);

	tcase_add_loop_test(bodies, key_delim_stores_what_the_tool_stores, 0, sizeof(tool_inputs) / sizeof(tool_inputs[0]));
	tcase_add_test(bodies, pairs_take_any_bytes_and_may_be_packed);
	tcase_add_loop_test(bodies, a_json_topic_takes_a_key_and_a_value_on_each_line, 0, 2);
	tcase_add_test(bodies, a_bad_body_stores_nothing_and_the_answer_names_the_place);
	tcase_add_test(bodies, a_share_is_split_into_batches_and_a_large_record_is_refused);
	tcase_add_loop_test(bodies, the_request_overrules_the_members_of_an_export, 0, 2);
	tcase_add_test(bodies, a_record_of_exactly_the_limit_is_stored);
	tcase_add_loop_test(bodies, a_million_records_for_1000_partitions_stay_within_the_budget, 0, 2);
	tcase_add_loop_test(bodies, a_crowd_of_posts_for_many_partitions_stays_within_the_budget, 0, 2);
	tcase_add_test(retries, retries_store_nothing_while_a_partition_is_closed);
	tcase_add_test(retries, retries_store_one_copy_while_a_partition_is_full);
	tcase_add_test(retries, two_clients_that_retry_in_turn_store_one_copy_each);
	tcase_add_test(retries, a_partition_that_failed_goes_before_those_that_were_only_late);
	tcase_add_loop_test(retries, retries_store_one_copy_while_a_worker_is_frozen, 0, 2);
	tcase_add_test(retries, a_share_waits_longer_after_others_are_stored);
	tcase_add_test(retries, an_unknown_outcome_overrides_an_earlier_refusal);
	tcase_add_test(retries, a_paused_partition_delays_other_keys_for_a_second_at_most);
	tcase_add_test(retries, a_reload_that_forbids_writing_gives_502_after_shares_are_stored);
	return broker_main(suite);
}
