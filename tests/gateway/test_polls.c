/* Long polls at an end that the gateway remembers. */
#include <signal.h>
#include <string.h>
#include <unistd.h>

#include "tests/gateway/topic_kit.h"
#include "tests/kit/admin.h"

#define POLL "limit=500&live=long-poll&timeout=10&on_gap=earliest"
#define COUNT(rows) ((int)(sizeof(rows) / sizeof((rows)[0])))

enum { WIDE = 32, ROUNDS = 20, STALL_MS = 7000, PROMISED_MS = 1000 };

static void
await_held(int count)
{
	ck_assert(broker_wait_metric(&broker, "logbroker_fetch_held", NULL, count, WIRE_DEADLINE_MS));
}

static int
count_fetches(void)
{
	return (int)broker_metric(&broker, "logbroker_requests_total", "api=\"fetch\"");
}

static void
send_poll(const char *parameters)
{
	web_close(&web);
	web = web_open();
	ck_assert_int_eq(web_send(&web, format_text("GET /topics/t/records?offset=%s&%s", position, parameters), NULL, NULL, 0), 0);
}

/* The record arrives between two polls, or after the poll was sent. */
static void
deliver_record(int partition, const char *parameters, bool between)
{
	if (!between)
		send_poll(parameters);
	append_text(partition, "news");
	if (between)
		send_poll(parameters);
	web_expect(&web, 200, NULL);
	ck_assert_str_eq((char *)web.body.data, "news\n");
	keep_position(&web);
}

/* Leaves a follower up to date, between two polls. Its last poll has waited, and got a record of partition 0. */
static void
catch_up(int links)
{
	read_topic("offset=now", 200);
	send_poll(POLL);
	await_held(links);
	append_text(0, "last");
	web_expect(&web, 200, "last\n");
	keep_position(&web);
}

static const struct {
	const char *parameters;
	bool between, plain, trimmed;
} followers[] = {
	{ POLL, .between = false },
	{ POLL, .between = true },
	{ "live=long-poll", .between = true },
	{ POLL, .plain = true },
	{ POLL, .trimmed = true },
};

/* The odd partitions are empty. One poll, which need not wait, is enough to learn all ends. */
START_TEST(a_record_costs_few_fetches_on_many_partitions)
{
	int before;

	clockhold_stop();
	start_empty(&(struct broker_config){ .gateway = "", .topics = "t = 32\n", .in_memory = true });
	for (int i = 0; i < WIDE; i += 2)
		append_text(i, "old");
	read_topic("offset=now", 200);
	for (int i = 0, size = 0; followers[_i].plain && i < WIDE; i++)
		size += sprintf(position + size, "%s%d:%d", i > 0 ? "," : "", i, 1 - i % 2);
	if (followers[_i].trimmed)
		admin_run(&broker, "logbroker trim t --all --apply >/dev/null");
	deliver_record(0, followers[_i].parameters, followers[_i].between);
	before = count_fetches();
	for (int i = 0; i < ROUNDS; i++)
		deliver_record(i % 4, followers[_i].parameters, followers[_i].between);
	ck_assert_int_le(count_fetches() - before, 4 * ROUNDS);
	end_test();
}
END_TEST

START_TEST(a_follower_before_the_end_gets_its_records)
{
	start_filled(&three);
	catch_up(3);
	ck_assert_str_eq(read_topic("offset=0:4,1:0,2:1&" POLL, 200), "c1\n");
	deliver_record(2, POLL, false);
	ck_assert_str_eq(read_topic("offset=0:4,1:0,2:2&" POLL, 200), "news\n");
	end_test();
}
END_TEST

START_TEST(another_fingerprint_at_the_end_is_refused)
{
	start_filled(&three);
	catch_up(3);
	expect_text(read_topic("offset=0:4,1:0,2:2:2:00000000&" POLL, 409), "partition 2 has another record");
	end_test();
}
END_TEST

static const struct {
	const char *command, *records, *error;
} changes[] = {
	{ "rm -r data/*", "a0\na1\na2\nelse\n", "partition 0 has another record" },
	{ "rm -r data/* && cp -a copy/* data", "else\n", "partition 0 has another record" },
	{ "rm -r data/* && cp -a copy/* data", "else\nmore\n", "partition 0 has another record" },
	{ "rm -r data/* && cp -a copy/* data", NULL, "beyond the end of partition 0" },
};

/* In the odd runs, the gateway sleeps through the change, and finds the poll together with its closed connections. */
START_TEST(a_changed_log_is_refused_at_the_remembered_end)
{
	struct run alone = { 0 };

	start_filled(&three);
	restart_after("mkdir copy && cp -a data/* copy");
	start_alone(&alone, "");
	catch_up(3);
	await_held(3);
	web_close(&web);
	web = web_open();
	ck_assert_int_eq(web_ask(&web, "GET /topics/t", NULL, NULL), 200);
	if (_i % 2 == 1)
		broker_freeze(alone.pid);
	restart_after(changes[_i / 2].command);
	if (changes[_i / 2].records != NULL)
		append_text(0, changes[_i / 2].records);
	append_text(2, _i / 2 == 0 ? "c0\nc1\n" : "c2");
	ck_assert_int_eq(web_send(&web, format_text("GET /topics/t/records?offset=%s&" POLL, position), NULL, NULL, 0), 0);
	kill(alone.pid, SIGCONT);
	web_expect(&web, 409, changes[_i / 2].error);
	stop_alone(&alone);
	end_test();
}
END_TEST

START_TEST(a_follower_goes_on_after_workers_are_replaced)
{
	start_filled(&three);
	catch_up(3);
	broker.workers_may_die = true;
	admin_run(&broker, "logbroker restart-worker --all >/dev/null");
	for (int i = 0; i < 6; i++)
		deliver_record(i % 3, POLL, i % 2 == 0);
	end_test();
}
END_TEST

START_TEST(partitions_without_a_link_are_still_read)
{
	struct run alone = { 0 };

	start_filled(&three);
	start_alone(&alone, "max_connections = 7\n");
	catch_up(1);
	for (int i = 0; i < 6; i++)
		deliver_record(i % 3, POLL, i % 2 == 0);
	stop_alone(&alone);
	end_test();
}
END_TEST

/* Only the broker can say that no acknowledged record is missing. */
START_TEST(a_read_that_does_not_wait_asks_every_partition)
{
	int before;

	start_filled(&three);
	catch_up(3);
	before = count_fetches();
	read_further(_i ? "live=long-poll&timeout=0" : "limit=500", _i ? 204 : 200);
	expect_text(web.head, "Stream-Up-To-Date");
	ck_assert_int_ge(count_fetches() - before, 3);
	end_test();
}
END_TEST

/*
 * Worker _i stops, so one run stops the worker that answers METADATA. One pause lets the topic's description expire. The producer
 * has its connection already, so that the gateway is the first to meet the stopped worker.
 */
START_TEST(a_follower_goes_on_beside_a_stopped_worker)
{
	int healthy = 1 - _i, producer, round = 0;
	pid_t worker;

	clockhold_stop();
	start_filled(&(struct broker_config){ .gateway = "", .topics = "t = 3\n", .workers = 2, .in_memory = true });
	append_text(1, "b0");
	producer = session_connect();
	ck_assert_int_eq(wire_produce_one(producer, "t", healthy, WIRE_WRITTEN, "old", 3, NULL), WIRE_OK);
	worker = broker_worker_of(&broker, "t", _i);
	catch_up(3);
	broker_freeze(worker);
	for (int passed_ms = 0; passed_ms < STALL_MS; round++) {
		int pause_ms = round == 0 ? 1100 : 100, waited_ms;

		if (round % 2 == 1)
			send_poll(POLL);
		clockhold_advance(pause_ms);
		ck_assert_int_eq(wire_produce_one(producer, "t", healthy, WIRE_WRITTEN, "news", 4, NULL), WIRE_OK);
		if (round % 2 == 0)
			send_poll(POLL);
		waited_ms = web_require_input(&web);
		web_expect(&web, 200, "news\n");
		ck_assert_int_lt(waited_ms, PROMISED_MS);
		passed_ms += pause_ms + waited_ms;
		keep_position(&web);
	}
	kill(worker, SIGCONT);
	clockhold_resume();
	deliver_record(_i, POLL, true);
	close(producer);
	end_test();
}
END_TEST

static bool
is_read_only(void *unused)
{
	(void)unused;
	return strstr(expect_request("GET /topics/t", 200), "read-only") != NULL;
}

/* The broker refuses a FETCH at the end of such a partition, but still serves the record before it. */
START_TEST(a_poll_at_a_read_only_end_is_calm_and_names_the_partition)
{
	static const char *const targets[] = { "t/1", "t/records" };
	enum { FETCHES_PER_S = 40, FIRST_FETCHES = 40 };
	struct web_event event = { 0 };
	struct web stream;
	int64_t began_ms;
	int before;

	procs_start_with_badsync(&broker,
	    &(struct broker_config){ .gateway = "", .topics = "t = 3\n", .log = "visibility = durable\n", .in_memory = true });
	web = web_open();
	web_expect_answer("POST /topics/t/1?ack=forced", NULL, "safe", 204, NULL);
	procs_let_barriers(&broker, "fail");
	web_expect_answer("POST /topics/t/1?ack=forced", NULL, "a", 502, NULL);
	ck_assert(broker_wait(is_read_only, NULL, WIRE_DEADLINE_MS));
	began_ms = wire_now_ms();
	before = count_fetches();
	expect_request(format_text("GET /topics/%s?offset=now&live=long-poll&timeout=1", targets[_i]), 204);
	ck_assert_int_le(count_fetches() - before, FIRST_FETCHES + FETCHES_PER_S * (wire_now_ms() - began_ms) / 1000);
	expect_text(web.head, "Logbroker-Closed-Partitions: 1\r\n");
	expect_text(expect_request(format_text("GET /topics/%s", targets[_i]), 200), "safe");
	stream = web_require_stream(format_text("GET /topics/%s?offset=now&live=sse", targets[_i]), NULL);
	do
		ck_assert_int_eq(web_next_event(&stream, &event), 1);
	while (strcmp(event.name, "control") == 0);
	expect_text((char *)event.data.data, "partition 1 is read-only");
	procs_let_barriers(&broker, "work");
	while (web_ask(&web, "POST /topics/t/1", NULL, "news") != 204)
		continue;
	while (strcmp(event.name, "data") != 0)
		ck_assert_int_eq(web_next_event(&stream, &event), 1);
	wire_bytes_free(&event.data);
	web_close(&stream);
	web_close(&web);
	broker_kill(&broker);
	broker_end(&broker);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("gateway_polls");
	TCase *polls = unit_add_case(suite, "polls", 120), *stalls = unit_add_case(suite, "stalls", 120);

	tcase_add_loop_test(polls, a_record_costs_few_fetches_on_many_partitions, 0, COUNT(followers));
	tcase_add_test(polls, a_follower_before_the_end_gets_its_records);
	tcase_add_test(polls, another_fingerprint_at_the_end_is_refused);
	tcase_add_loop_test(polls, a_changed_log_is_refused_at_the_remembered_end, 0, 2 * COUNT(changes));
	tcase_add_test(polls, a_follower_goes_on_after_workers_are_replaced);
	tcase_add_test(polls, partitions_without_a_link_are_still_read);
	tcase_add_loop_test(polls, a_read_that_does_not_wait_asks_every_partition, 0, 2);
	tcase_add_loop_test(stalls, a_poll_at_a_read_only_end_is_calm_and_names_the_partition, 0, 2);
	tcase_add_loop_test(stalls, a_follower_goes_on_beside_a_stopped_worker, 0, 2);
	return broker_main(suite);
}
