/* The gateway stays within 256 MiB and serves small requests, whatever its other clients do. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include "tests/kit/web.h"

enum { KIB = 1024, MIB = 1024 * KIB, CAP_BYTES = 256 * MIB, CLIENTS = 1000 };

static char filler[MIB];
static char unix_path[2 * BROKER_PATH_BYTES];
static pid_t gateway;

/* Stalled clients use the Unix socket, whose buffers in the kernel are small. */
static int
open_capped(void)
{
	static char listen[3 * BROKER_PATH_BYTES];
	const struct broker_config config = { .gateway = listen, .topics = "t = 2\n", .workers = 1, .in_memory = true };
	struct rlimit files;

	ck_assert_int_eq(getrlimit(RLIMIT_NOFILE, &files), 0);
	files.rlim_cur = files.rlim_max;
	ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &files), 0);
	broker_prepare(&broker, &config);
	snprintf(unix_path, sizeof(unix_path), "%s/web", broker.directory);
	snprintf(listen, sizeof(listen), "listen = 127.0.0.1:0, unix:%s\n", unix_path);
	broker_restart(&broker, &config);
	gateway = broker_gateway(&broker);
	if (broker_is_asan())
		unit_skip("AddressSanitizer rules out a limit on memory");
	else
		ck_assert_int_eq(prlimit(gateway, RLIMIT_AS, &(struct rlimit){ CAP_BYTES, CAP_BYTES }, NULL), 0);
	memset(filler, 'x', sizeof(filler));
	return session_connect();
}

static void
close_capped(int fd)
{
	long peak_kib;

	ck_assert_int_eq(broker_gateway(&broker), gateway);
	peak_kib = session_read_peak_kib(gateway);
	printf("%s: peak of %ld MiB\n", tcase_name(), peak_kib / KIB);
	ck_assert(broker_is_asan() || peak_kib < CAP_BYTES / KIB);
	session_close(fd);
}

/* On a very busy machine, the gateway's wait for the broker may time out. A refusal for lack of memory fails the test. */
static void
expect_served(const char *line, const char *body, int status)
{
	int64_t deadline_ms = wire_now_ms() + WIRE_DEADLINE_MS;
	struct web web = web_open();

	while (web_ask(&web, line, NULL, body) == 503 && strstr((char *)web.body.data, "does not answer") != NULL)
		ck_assert_int_lt(wire_now_ms(), deadline_ms);
	ck_assert_msg(web.status == status, "%s: %s%s", line, web.head, web.body.data);
	web_close(&web);
}

static void
expect_service(void)
{
	expect_served("POST /topics/t/1", "small", 204);
	expect_served("GET /topics/t/1", NULL, 200);
}

START_TEST(a_body_that_unpacks_to_10_gb_is_refused)
{
	struct wire_bytes member = { 0 }, body = { 0 };
	int fd = open_capped();
	struct web web = web_open();

	web_put_gzip(&member, filler, MIB);
	for (int i = 0; i < 10000; i++)
		wire_put(&body, member.data, member.length);
	web_send(&web, "POST /topics/t/0", "Content-Encoding: gzip\r\n", body.data, body.length);
	expect_service();
	web_expect(&web, 413, "unpacked");
	ck_assert_int_eq(wire_high_watermark(fd, "t", 0), 0);
	wire_bytes_free(&member);
	wire_bytes_free(&body);
	web_close(&web);
	close_capped(fd);
}
END_TEST

static struct web
send_from_unix(const char *line, const char *headers, size_t body_bytes)
{
	struct web web = { .fd = wire_connect_unix(unix_path) };

	ck_assert_int_eq(web_send(&web, line, headers, NULL, 0), 0);
	wire_send(web.fd, filler, body_bytes);
	return web;
}

/* The large bodies alone exceed their share of the budget. */
static void
stall_bodies(struct web *clients)
{
	for (int i = 0; i < CLIENTS; i++) {
		clients[i] = send_from_unix("POST /topics/t/0", "Content-Length: 600000\r\n", i < 300 ? 257 * KIB : 17 * KIB);
		if (i % 250 == 249)
			expect_service();
	}
}

/* The log begins with a short record and a long one. */
static void
stall_readers(struct web *clients)
{
	for (int i = 0; i < CLIENTS; i++) {
		clients[i] = send_from_unix(i % 2 == 0 ? "GET /topics/t/0?live=sse" : "GET /topics/t/0?offset=1", NULL, 0);
		if (i % 250 == 249)
			expect_service();
	}
}

/* The rows differ in which clients fill the budget. */
START_TEST(others_are_served_beside_half_sent_bodies_and_stalled_readers)
{
	static struct web senders[CLIENTS], readers[CLIENTS];
	int fd = open_capped(), refused = 0;

	for (int i = 0; i < 4; i++)
		ck_assert_int_eq(wire_produce_one(fd, "t", 0, WIRE_WRITTEN, filler, i % 2 == 0 ? 1 : 900 * KIB, NULL), WIRE_OK);
	if (_i == 0)
		stall_readers(readers);
	stall_bodies(senders);
	if (_i == 1)
		stall_readers(readers);
	for (int i = 0; i < CLIENTS; i++) {
		if (!wire_silent(senders[i].fd, 0)) {
			ck_assert(web_receive(&senders[i]) == 503 || senders[i].status == 408);
			refused++;
		}
		web_close(&senders[i]);
		web_close(&readers[i]);
	}
	ck_assert_int_gt(refused, 0);
	session_settle("logbroker_gateway_buffer_bytes", NULL, 0);
	ck_assert_int_eq(wire_high_watermark(fd, "t", 0), 4);
	close_capped(fd);
}
END_TEST

/* Holds the clock, because stalled clients get only two seconds while memory is short. */
static int
open_with_small_budget(void)
{
	clockhold_stop();
	return session_open(&(struct broker_config){ .gateway = "buffer_bytes = 64MiB\n", .broker = "request_timeout = 1h\n",
	    .in_memory = true });
}

/* The bodies fill the share of large buffers. Meanwhile the reader must not fetch its record again and again. */
START_TEST(a_large_record_waits_until_stalled_clients_are_disconnected)
{
	enum { BODIES = 63 };
	static struct web stalled[BODIES];
	int fd = open_with_small_budget();
	struct web stream;

	ck_assert_int_eq(wire_produce_one(fd, "t", 0, WIRE_WRITTEN, filler, 900 * KIB, NULL), WIRE_OK);
	for (int i = 0; i < BODIES; i++) {
		stalled[i] = web_open();
		web_send(&stalled[i], "POST /topics/t/0", "Content-Length: 600000\r\n", filler, 257 * KIB);
	}
	ck_assert(broker_wait_metric_least(&broker, "logbroker_gateway_buffer_bytes", NULL, BODIES * MIB / 2.0, WIRE_DEADLINE_MS));
	stream = web_open();
	web_send(&stream, "GET /topics/t/0?live=sse", NULL, NULL, 0);
	web_require_input(&stream);
	web_expect(&stream, 200, "Content-Type: text/event-stream");
	web_close(&stream);
	ck_assert_double_le(broker_metric(&broker, "logbroker_requests_total", "api=\"fetch\""), 4);
	ck_assert_int_gt(broker_count_log(&broker, "memory is short; requests wait or get 503"), 0);
	ck_assert_int_eq(broker_count_log(&broker, "raise buffer_bytes"),
	    broker_count_log(&broker, "raise buffer_bytes in [gateway], "));
	for (int i = 0; i < BODIES; i++)
		web_close(&stalled[i]);
	clockhold_resume();
	session_close(fd);
}
END_TEST

static bool
has_dropped_bodies(void *unused)
{
	(void)unused;
	return broker_metric(&broker, "logbroker_gateway_buffer_bytes", NULL) < 4 * MIB;
}

/* A few small bodies stay, so the free memory between them is of no use for the large one. */
START_TEST(a_large_body_after_many_small_ones_stays_within_the_budget)
{
	enum { BODIES = 900, STAYING_STEP = 20, BUDGET_KIB = 64 * KIB };
	static struct web stalled[BODIES];
	struct wire_bytes body = { 0 };
	int fd = open_with_small_budget();
	struct web web;
	long before_kib;

	web_expect_answer("HEAD /topics/t/0", NULL, NULL, 200, NULL);
	gateway = broker_gateway(&broker);
	before_kib = broker_rss_kib(gateway);
	while (body.length < 15 * MIB) {
		wire_put(&body, filler, KIB);
		wire_put_i8(&body, '\n');
	}
	for (int i = 0; i < BODIES; i++) {
		stalled[i] = web_open();
		web_send(&stalled[i], "POST /topics/t/0", "Content-Length: 65000\r\n", filler, 63 * KIB);
	}
	ck_assert(broker_wait_metric_least(&broker, "logbroker_gateway_buffer_bytes", NULL, BODIES * 64 * KIB, WIRE_DEADLINE_MS));
	for (int i = 0; i < BODIES; i++)
		if (i % STAYING_STEP != 0)
			web_close(&stalled[i]);
	ck_assert(broker_wait(has_dropped_bodies, NULL, WIRE_DEADLINE_MS));
	web = web_open();
	web_send(&web, "POST /topics/t/0?framing=lines", NULL, body.data, body.length);
	web_require_input(&web);
	web_expect(&web, 204, NULL);
	if (!broker_is_asan())
		ck_assert_int_lt(session_read_peak_kib(gateway) - before_kib, BUDGET_KIB + BUDGET_KIB / 10);
	for (int i = 0; i < BODIES; i += STAYING_STEP)
		web_close(&stalled[i]);
	web_close(&web);
	wire_bytes_free(&body);
	clockhold_resume();
	session_close(fd);
}
END_TEST

/* All ask before any reads its answer: at once in the first round, and one after another in the second. */
START_TEST(readers_of_large_pages_stay_within_the_budget_and_each_gets_records)
{
	enum { READERS = 200, ROUNDS = 2, RECORDS = 400, RECORD_BYTES = 50000, BUDGET_KIB = 64 * KIB };
	static struct web readers[READERS];
	static int64_t offsets[READERS];
	int fd = open_with_small_budget();
	size_t largest = 0;
	char line[WEB_TEXT_BYTES];
	long before_kib;

	for (int i = 0; i < RECORDS; i++)
		ck_assert_int_eq(wire_produce_one(fd, "t", 0, WIRE_WRITTEN, filler, RECORD_BYTES, NULL), WIRE_OK);
	web_expect_answer("HEAD /topics/t/0", NULL, NULL, 200, NULL);
	gateway = broker_gateway(&broker);
	before_kib = broker_rss_kib(gateway);
	for (int round = 0; round < ROUNDS; round++) {
		for (int i = 0; i < READERS; i++) {
			snprintf(line, sizeof(line), "GET /topics/t/0?framing=none&limit=500&max_bytes=8388608&offset=%d",
			    (int)offsets[i]);
			readers[i] = web_open();
			web_send(&readers[i], line, NULL, NULL, 0);
			if (round > 0)
				web_require_input(&readers[i]);
		}
		for (int i = 0; i < READERS; i++) {
			web_require_input(&readers[i]);
			web_expect(&readers[i], 200, NULL);
			ck_assert_int_gt(web_number(&readers[i], "Stream-Next-Offset"), offsets[i]);
			offsets[i] = web_number(&readers[i], "Stream-Next-Offset");
			largest = MAX(largest, readers[i].body.length);
			web_close(&readers[i]);
		}
	}
	ck_assert_uint_gt(largest, 7UL * MIB);
	if (!broker_is_asan())
		ck_assert_int_lt(session_read_peak_kib(gateway) - before_kib, BUDGET_KIB);
	clockhold_resume();
	session_close(fd);
}
END_TEST

START_TEST(a_paused_stream_goes_on_without_a_gap)
{
	enum { RECORDS = 40 };
	int fd = open_capped(), records = 0;
	struct web stream = send_from_unix("GET /topics/t/0?live=sse", NULL, 0);
	struct web_event event = { 0 };

	web_expect(&stream, 200, NULL);
	for (int i = 0; i < RECORDS; i++) {
		filler[0] = (char)('0' + i);
		ck_assert_int_eq(wire_produce_one(fd, "t", 0, WIRE_WRITTEN, filler, 100 * KIB, NULL), WIRE_OK);
	}
	ck_assert_double_lt(broker_metric(&broker, "logbroker_gateway_buffer_bytes", NULL), 3 * MIB);
	while (records < RECORDS) {
		ck_assert_int_eq(web_next_event(&stream, &event), 1);
		for (size_t at = 0; strcmp(event.name, "data") == 0 && at < event.data.length; at += 100 * KIB + 1)
			ck_assert_int_eq(event.data.data[at], '0' + records++);
		ck_assert_int_eq(event.id, records);
	}
	wire_bytes_free(&event.data);
	web_close(&stream);
	close_capped(fd);
}
END_TEST

START_TEST(followers_at_the_end_share_one_fetch)
{
	enum { FOLLOWERS = 100, RECORDS = 5 };
	static struct web streams[FOLLOWERS];
	double before;
	int fd;

	clockhold_stop();
	fd = open_capped();
	for (int i = 0; i < FOLLOWERS; i++) {
		streams[i] = web_require_stream("GET /topics/t/0?live=sse", NULL);
		web_expect_event(&streams[i], "control", 0, "upToDate");
	}
	before = broker_metric(&broker, "logbroker_requests_total", "api=\"fetch\"");
	for (int end = 1; end <= RECORDS; end++) {
		ck_assert_int_eq(wire_produce_one(fd, "t", 0, WIRE_WRITTEN, "a", 1, NULL), WIRE_OK);
		for (int i = 0; i < FOLLOWERS; i++) {
			web_expect_event(&streams[i], "data", end, "a\n");
			web_expect_event(&streams[i], "control", end, "upToDate");
		}
	}
	ck_assert_double_le(broker_metric(&broker, "logbroker_requests_total", "api=\"fetch\"") - before, 2 * RECORDS);
	ck_assert_double_le(broker_metric(&broker, "logbroker_connections", NULL), 4);
	for (int i = 0; i < FOLLOWERS; i++)
		web_close(&streams[i]);
	clockhold_resume();
	close_capped(fd);
}
END_TEST

/* Moves the clock by a second, and wakes the broker and the gateway. */
static bool
has_returned_memory(void *unused)
{
	(void)unused;
	clockhold_advance(1000);
	web_expect_answer("HEAD /topics/t/0", NULL, NULL, 200, NULL);
	return broker_metric(&broker, "logbroker_gateway_buffer_bytes", NULL) <= 5 * MIB &&
	    (broker_is_asan() || broker_rss_kib(gateway) < 8 * KIB);
}

START_TEST(followed_partitions_stay_within_the_budget_and_return_their_memory)
{
	enum { PARTITIONS = 80 };
	static struct web streams[PARTITIONS];
	struct web_event event = { 0 };
	char line[WEB_TEXT_BYTES];
	int fd;

	clockhold_stop();
	clockhold_resume();
	fd = session_open(&(struct broker_config){ .gateway = "buffer_bytes = 64MiB\n", .topics = "t = 80\n", .workers = 1,
	    .in_memory = true });
	gateway = broker_gateway(&broker);
	memset(filler, 'x', sizeof(filler));
	for (int i = 0; i < PARTITIONS; i++) {
		snprintf(line, sizeof(line), "GET /topics/t/%d?live=sse", i);
		streams[i] = web_require_stream(line, NULL);
		web_expect_event(&streams[i], "control", 0, "upToDate");
	}
	for (int i = 0; i < PARTITIONS; i++) {
		ck_assert_int_eq(wire_produce_one(fd, "t", i, WIRE_WRITTEN, filler, 900 * KIB, NULL), WIRE_OK);
		ck_assert_int_eq(web_next_event(&streams[i], &event), 1);
		ck_assert_uint_eq(event.data.length, 900 * KIB + 1);
	}
	broker_expect_rss_below(gateway, 32 * KIB);
	clockhold_stop();
	ck_assert(broker_wait(has_returned_memory, NULL, WIRE_DEADLINE_MS));
	clockhold_resume();
	ck_assert_double_le(broker_metric(&broker, "logbroker_gateway_buffer_bytes", NULL), 5 * MIB);
	for (int i = 0; i < PARTITIONS; i++)
		web_close(&streams[i]);
	wire_bytes_free(&event.data);
	session_close(fd);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("gateway_memory");
	TCase *memory = unit_add_case(suite, "memory", 120);

	tcase_add_test(memory, a_body_that_unpacks_to_10_gb_is_refused);
	tcase_add_loop_test(memory, others_are_served_beside_half_sent_bodies_and_stalled_readers, 0, unit_sample() > 1 ? 1 : 2);
	tcase_add_test(memory, a_large_record_waits_until_stalled_clients_are_disconnected);
	tcase_add_test(memory, a_large_body_after_many_small_ones_stays_within_the_budget);
	tcase_add_test(memory, readers_of_large_pages_stay_within_the_budget_and_each_gets_records);
	tcase_add_test(memory, a_paused_stream_goes_on_without_a_gap);
	tcase_add_test(memory, followers_at_the_end_share_one_fetch);
	tcase_add_test(memory, followed_partitions_stay_within_the_budget_and_return_their_memory);
	return broker_main(suite);
}
