/* logbroker clients and the metrics of readers. tests/unit/test_roster.c has the table's own limits and its rates. */
#include <fcntl.h>
#include <libgen.h>
#include <netinet/in.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "tests/kit/admin.h"
#include "tests/kit/clockhold.h"
#include "tests/kit/runtool.h"
#include "tests/kit/subscribing.h"
#include "tests/kit/web.h"

enum { RECORD_BYTES = 100, STORED_BYTES = RECORD_BYTES + 8, HOLD_MS = 600000, TEXT_BYTES = 2 * BROKER_PATH_BYTES };

#define READERS "logbroker_partition_readers"
#define LAG "logbroker_partition_reader_lag_records"
#define OVERTAKEN "logbroker_partition_reads_overtaken_total"
#define T0 "topic=\"t\",partition=\"0\""

static struct run run;
static int workers;	/* 0: the default */

/* Topic a comes first, so the broker-wide numbers of the partitions of t are not 0 and 1. */
static void
start_broker(const char *gateway, const char *log)
{
	broker_start(&broker, &(struct broker_config){ .topics = "a = 3\nt = 2\n", .broker = "max_fetch_wait = 1h\n", .log = log,
		.workers = workers, .gateway = gateway, .in_memory = true });
	broker.workers_may_die = true;
}

static void
finish_test(void)
{
	run_free(&run);
	session_end();
}

/* Each call uses a new connection and closes it, so that no writer stays in the list. */
static void
append_records(int partition, int count)
{
	static const char payload[RECORD_BYTES] = "x";
	struct wire_record *records = calloc((size_t)count, sizeof(*records));
	int fd = session_connect();

	for (int i = 0; i < count; i++)
		records[i] = (struct wire_record){ payload, sizeof(payload) };
	ck_assert_int_eq(wire_produce(fd, "t", partition, WIRE_WRITTEN, records, (size_t)count, NULL, NULL), 0);
	close(fd);
	free(records);
}

static int
fetch_records(int fd, int partition, int64_t offset, int count)
{
	struct wire_fetched fetched = { 0 };
	int code = wire_fetch(fd, "t", partition, offset, count * STORED_BYTES, 0, 0, &fetched);

	wire_fetched_free(&fetched);
	return code;
}

static void
hold_fetch(int fd, int64_t offset, int min_bytes)
{
	struct wire_bytes request = { 0 };

	wire_put_fetch(&request, 7, "t", 0, offset, 1024 * 1024, HOLD_MS, min_bytes);
	session_send(fd, &request);
	ck_assert(broker_wait_metric(&broker, "logbroker_fetch_held", NULL, 1, ADMIN_WAIT_MS));
}

static const char *
list_clients(const char *arguments)
{
	char command[TEXT_BYTES];

	snprintf(command, sizeof(command), "--control %s clients %s", broker.control_path, arguments);
	run_tool(&run, NULL, command, "", 0);
	return run.out;
}

/* Returns the rows of t as "ROLE PARTITION POSITION LAG;". */
static const char *
summarize_clients(void)
{
	static char summary[TEXT_BYTES];
	char role[8], partition[8], position[24], lag[24];
	int used = 0;

	summary[0] = '\0';
	for (const char *line = strchr(list_clients("t"), '\n'); line != NULL; line = strchr(line + 1, '\n'))
		if (sscanf(line, " t %7s %7s %23s %23s", partition, role, position, lag) == 4)
			used += snprintf(summary + used, sizeof(summary) - (size_t)used, "%s %s %s %s;",
			    role, partition, position, lag);
	ck_assert_msg(run.code == 0, "%s", run.err);
	return summary;
}

static void
await_clients(const char *expected)
{
	int64_t until_ms = wire_now_ms() + ADMIN_WAIT_MS;

	for (; strcmp(summarize_clients(), expected) != 0; usleep(20000))
		ck_assert_msg(wire_now_ms() < until_ms, "expected '%s' in:\n%s", expected, run.out);
}

static void
expect_listed(const char *arguments, const char *text)
{
	ck_assert_msg(strstr(list_clients(arguments), text) != NULL, "no '%s' in:\n%s", text, run.out);
}

static void
advance_clock(int fd, int seconds)
{
	clockhold_advance(seconds * 1000);
	ck_assert_int_ge(wire_high_watermark(fd, "t", 0), 0);
}

START_TEST(positions_follow_a_connection_through_moves_and_replacements)
{
	int fd;

	workers = 2;
	start_broker(NULL, NULL);
	append_records(0, 10);
	append_records(1, 20);
	fd = session_connect();
	ck_assert_int_ne(wire_group(fd, "t", 0), wire_group(fd, "t", 1));
	ck_assert_int_eq(fetch_records(fd, 0, 3, 1), 0);
	ck_assert_int_eq(fetch_records(fd, 1, 5, 1), 0);
	ck_assert_int_eq(wire_produce_one(fd, "t", 0, WIRE_WRITTEN, "x", 1, NULL), 0);
	ck_assert_int_eq(fetch_records(fd, 1, 99, 1), WIRE_OFFSET_OUT_OF_RANGE);
	await_clients("read 0 3 8;write 0 - -;read 1 5 15;");
	admin_run(&broker, "logbroker restart-worker --all");
	ck_assert_str_eq(summarize_clients(), "read 0 3 8;write 0 - -;read 1 5 15;");
	ck_assert_int_eq(fetch_records(fd, 1, 5, 100), 0);
	hold_fetch(fd, 11, 1);
	admin_run(&broker, "logbroker restart-worker --all");
	ck_assert_str_eq(summarize_clients(), "read 0 11 0;write 0 - -;read 1 20 0;");
	append_records(0, 2);
	ck_assert_int_eq(wire_expect(fd, 7), 0);
	append_records(1, 4);
	await_clients("read 0 13 0;write 0 - -;read 1 20 4;");
	expect_listed("-o json", "\"protocol\":\"native\",\"address\":\"127.0.0.1:");
	admin_wait_page(&broker, "/status.json", "\"readers\":1,\"reader_lag\":4");
	close(fd);
	await_clients("");
	finish_test();
}
END_TEST

START_TEST(the_metrics_count_readers_and_show_the_largest_lag)
{
	int fds[3];

	start_broker(NULL, NULL);
	append_records(0, 10);
	for (int i = 0; i < 3; i++)
		ck_assert_int_eq(fetch_records(fds[i] = session_connect(), 0, i == 1 ? 2 : 6, 1), 0);
	ck_assert(broker_metric(&broker, READERS, T0) == 3 && broker_metric(&broker, READERS, NULL) == 3);
	ck_assert(broker_metric(&broker, LAG, T0) == 8 && broker_metric(&broker, LAG, NULL) == 8);
	ck_assert_str_eq(list_clients("-o json a"), "[]\n");
	list_clients("b");
	ck_assert(run.code == 3 && strstr(run.err, "unknown topic 'b'") != NULL);
	session_disconnect(fds, 3);
	ck_assert(broker_wait_metric(&broker, LAG, NULL, 0, ADMIN_WAIT_MS));
	finish_test();
}
END_TEST

START_TEST(the_library_has_no_lag_when_it_has_caught_up)
{
	struct subscribing by;
	char address[32];

	start_broker(NULL, NULL);
	append_records(0, 10);
	append_records(1, 20);
	snprintf(address, sizeof(address), "127.0.0.1:%d", broker.port);
	subscribing_init(&by, true);
	by.options.start = LB_START_EARLIEST;
	subscribing_open(&by, address, "t");
	subscribing_until(&by, 30);
	expect_listed("-o jsonl", "\"partition\":0,\"position\":10,\"lag\":0,");
	expect_listed("-o jsonl", "\"partition\":1,\"position\":20,\"lag\":0,");
	subscribing_close(&by);
	await_clients("");
	finish_test();
}
END_TEST

START_TEST(the_tool_falls_behind_when_its_pipe_is_full)
{
	struct run follower = { 0 };
	char text[TEXT_BYTES];
	int ends[2];

	start_broker(NULL, NULL);
	append_records(0, 10);
	ck_assert_int_eq(pipe2(ends, O_CLOEXEC), 0);
	snprintf(text, sizeof(text), "unix:%s", broker.unix_path);
	run_start_into(&follower, text, "follow --from earliest t/0", -1, ends[1]);
	await_clients("read 0 10 0;");
	snprintf(text, sizeof(text), " pid %d logbroker\n", (int)follower.pid);
	expect_listed("t", text);
	for (int i = 0; broker_metric(&broker, LAG, T0) < 100000; i++) {
		ck_assert_int_lt(i, 20);
		append_records(0, 50000);
	}
	kill(follower.pid, SIGKILL);
	run_end(&follower);
	run_free(&follower);
	await_clients("");
	finish_test();
}
END_TEST

START_TEST(a_command_name_stays_text)
{
	int fd;

	start_broker(NULL, NULL);
	ck_assert_int_eq(prctl(PR_SET_NAME, "a\"\\\n\033[2J\xff\xc3\xa9"), 0);
	fd = wire_connect_unix(broker.unix_path);
	ck_assert_int_eq(fetch_records(fd, 0, 0, 1), 0);
	expect_listed("t", " a\\\"\\\\\\n\\x1b[2J\\xff\xc3\xa9\n");
	expect_listed("-o json", "\"command\":\"a\\\"\\\\\\u000a\\u001b[2J\xef\xbf\xbd\xc3\xa9\",");
	close(fd);
	finish_test();
}
END_TEST

START_TEST(a_long_list_comes_in_parts_and_is_sorted)
{
	int fd = session_open(&(struct broker_config){ .topics = "t = 600\n", .workers = 1, .in_memory = true });
	const char *at;

	for (int partition = 599; partition >= 0; partition--)
		ck_assert_int_eq(fetch_records(fd, partition, 0, 1), 0);
	at = list_clients("-o jsonl");
	for (int partition = 0; partition < 600; partition++) {
		ck_assert_ptr_nonnull(at = strstr(at, "\"partition\":"));
		ck_assert_int_eq(strtol(at += strlen("\"partition\":"), NULL, 10), partition);
	}
	ck_assert_ptr_null(strstr(at, "\"partition\":"));
	close(fd);
	finish_test();
}
END_TEST

START_TEST(a_full_table_fails_the_listing_but_no_request)
{
	int fd = session_open(&(struct broker_config){ .topics = "t = 260\n", .workers = 1, .in_memory = true,
		.wrapper = "prlimit --fsize=65536" });

	for (int partition = 0; partition < 260; partition++)
		ck_assert_int_eq(fetch_records(fd, partition, 0, 1), 0);
	expect_listed("-o jsonl", "\"partition\":254,");
	ck_assert(run.code == 7 && strstr(run.err, "the list is incomplete") != NULL);
	close(fd);
	finish_test();
}
END_TEST

static void
kill_worker_of(int partition)
{
	kill(broker_worker_of(&broker, "t", partition), SIGKILL);
	ck_assert(broker_wait_metric(&broker, "logbroker_worker_restarts_total", NULL, partition + 1, ADMIN_WAIT_MS));
}

/* The clock is held, so a reader must be gone without any delay. */
START_TEST(a_reader_is_gone_when_it_ends_anywhere)
{
	struct wire_bytes request = { 0 };
	struct procs_gate gate;
	char tool[BROKER_PATH_BYTES];
	int killed, parked;

	broker_build_path("logbroker", tool, sizeof(tool));
	/* The gate is a shell script, which cannot load the clock's library of a sanitized build. */
	if (!broker_is_asan())
		clockhold_stop();
	broker_prepare(&broker, &(struct broker_config){ .topics = "t = 2\n", .workers = 2, .in_memory = true });
	procs_gate_set_up(&gate, &broker);
	session_launch();
	setenv("LOGBROKER_BUILD", dirname(tool), 1);	/* the gate's directory has no tool */
	broker.workers_may_die = true;
	ck_assert_int_eq(fetch_records(killed = session_connect(), 1, 0, 1), 0);
	ck_assert_int_eq(fetch_records(killed, 0, 0, 1), 0);
	ck_assert_int_eq(fetch_records(parked = session_connect(), 1, 0, 1), 0);
	procs_gate_close(&gate);
	kill_worker_of(0);
	await_clients("read 1 0 0;");
	wire_put_fetch(&request, 1, "t", 0, 0, 1, 0, 0);
	session_send(parked, &request);
	ck_assert(broker_wait_metric(&broker, "logbroker_connections_parked", NULL, 1, ADMIN_WAIT_MS));
	kill_worker_of(1);
	ck_assert_str_eq(summarize_clients(), "read 1 0 0;");
	if (_i == 0)
		close(parked);
	else
		wire_close_reset(parked);
	await_clients("");
	close(killed);
	procs_gate_open(&gate);
	clockhold_resume();
	finish_test();
}
END_TEST

static int
find_own_port(int fd)
{
	struct sockaddr_in address = { 0 };

	ck_assert_int_eq(getsockname(fd, (struct sockaddr *)&address, &(socklen_t){ sizeof(address) }), 0);
	return ntohs(address.sin_port);
}

/* The list is sorted by port, and a later connection may get a lower one. */
START_TEST(http_clients_appear_once_and_with_their_own_address)
{
	struct web stream, poll;
	bool poll_is_first;

	if (!session_need_gateway())
		return;
	start_broker("", NULL);
	append_records(0, 3);
	stream = web_require_stream("GET /topics/t/0?live=sse&framing=len32", NULL);
	await_clients("read 0 3 0;");
	expect_listed("-o json", "\"protocol\":\"http\",\"address\":\"127.0.0.1:");
	admin_run(&broker, "logbroker restart-worker --all");
	append_records(0, 2);
	await_clients("read 0 5 0;");
	poll = web_open();
	poll_is_first = find_own_port(poll.fd) < find_own_port(stream.fd);
	web_close(&stream);
	ck_assert_int_eq(web_send(&poll, "GET /topics/t/1?live=long-poll&offset=0", NULL, NULL, 0), 0);
	await_clients(poll_is_first ? "read 1 0 0;read 0 5 0;" : "read 0 5 0;read 1 0 0;");
	append_records(1, 1);
	ck_assert_int_eq(web_receive(&poll), 200);
	ck_assert_int_eq(web_ask(&poll, "POST /topics/t/1", NULL, "x"), 204);
	await_clients(poll_is_first ? "read 1 1 1;write 1 - -;read 0 5 0;" : "read 0 5 0;read 1 1 1;write 1 - -;");
	ck_assert(broker_metric(&broker, READERS, NULL) == 2);
	kill(broker_gateway(&broker), SIGKILL);
	await_clients("");
	web_close(&poll);
	finish_test();
}
END_TEST

START_TEST(only_readers_that_lose_records_count_as_overtaken)
{
	int held, fd;

	if (!session_need_gateway())
		return;
	clockhold_stop();
	start_broker("", "segment_bytes = 4KiB\nretention_bytes = 8KiB\nretention_check_interval = 1s\n");
	hold_fetch(held = session_connect(), 0, 1024 * 1024);
	fd = session_connect();
	for (int i = 0; wire_log_start(fd, "t", 0) == 0; i++) {
		append_records(0, 30);
		if (i % 8 == 7)
			advance_clock(fd, 1);
	}
	ck_assert_int_eq(wire_expect(held, 7), WIRE_OFFSET_OUT_OF_RANGE);
	ck_assert(broker_metric(&broker, OVERTAKEN, T0) == 1);
	/* A new reader asks for the former log start. */
	ck_assert_int_eq(fetch_records(fd, 0, 0, 1), WIRE_OFFSET_OUT_OF_RANGE);
	ck_assert(broker_metric(&broker, OVERTAKEN, T0) == 1);
	for (int i = 0; broker_metric(&broker, OVERTAKEN, T0) == 1; i++) {
		ck_assert_int_lt(i, 4);
		advance_clock(fd, 1);
		ck_assert_int_eq(fetch_records(fd, 0, 0, 1), WIRE_OFFSET_OUT_OF_RANGE);
	}
	web_expect_answer("GET /topics/t/0?offset=0", NULL, NULL, 410, NULL);
	web_expect_answer("GET /topics/t/0?offset=-1&framing=len32", NULL, NULL, 200, NULL);
	ck_assert(broker_metric(&broker, OVERTAKEN, T0) == 3 && broker_metric(&broker, OVERTAKEN, NULL) == 3);
	session_disconnect((int[]){ held, fd }, 2);
	clockhold_resume();
	finish_test();
}
END_TEST

START_TEST(an_http_reader_that_closes_after_each_answer_keeps_its_lag)
{
	if (!session_need_gateway())
		return;
	start_broker("", NULL);
	append_records(0, 3);
	for (int i = 0; i < 3; i++)
		web_expect_answer(_i == 0 ? "GET /topics/t/0?framing=len32" : "GET /topics/t/records", NULL, NULL, 200, NULL);
	ck_assert(broker_wait_metric(&broker, "logbroker_gateway_connections", NULL, 0, ADMIN_WAIT_MS));
	append_records(0, 4);
	await_clients(_i == 0 ? "read 0 3 4;" : "read 0 3 4;read 1 0 0;");
	ck_assert(broker_metric(&broker, LAG, T0) == 4);
	finish_test();
}
END_TEST

START_TEST(a_hung_reader_that_is_overtaken_is_marked_and_reported_once)
{
	int fd;

	clockhold_stop();
	start_broker(NULL, NULL);
	append_records(0, 200);
	ck_assert_int_eq(fetch_records(fd = session_connect(), 0, 100, 1), 0);
	expect_listed("-o json", "\"overtaken\":false");
	admin_run(&broker, "logbroker trim t --all --apply");
	expect_listed("t", " (overtaken)\n");
	expect_listed("-o json", "\"overtaken\":true");
	for (int i = 0; broker_metric(&broker, OVERTAKEN, T0) == 0; i++) {
		ck_assert_int_lt(i, 20);
		advance_clock(fd, 1);
	}
	admin_wait_page(&broker, "/status", "NOTICE       the log start has overtaken 1 reader;");
	ck_assert_int_eq(fetch_records(fd, 0, 101, 1), WIRE_OFFSET_OUT_OF_RANGE);
	admin_wait_page(&broker, "/status", "overtaken 1 reader;");
	ck_assert(broker_metric(&broker, OVERTAKEN, T0) == 1);
	ck_assert_int_eq(broker_count_log(&broker, "t/0: the log start 200 has overtaken reader 127.0.0.1:"), 1);
	ck_assert_int_eq(fetch_records(fd, 0, 200, 1), 0);
	expect_listed("-o json", "\"overtaken\":false");
	close(fd);
	clockhold_resume();
	finish_test();
}
END_TEST

START_TEST(a_reader_that_has_received_the_removed_segment_is_not_overtaken)
{
	int fd;

	start_broker(NULL, "segment_bytes = 4KiB\n");
	append_records(0, 37);
	append_records(0, 37);
	ck_assert_int_eq(fetch_records(fd = session_connect(), 0, 0, 100), 0);
	admin_run(&broker, "logbroker trim t/0 --before 37 --apply");
	ck_assert(broker_metric(&broker, "logbroker_partition_log_start_offset", T0) == 37);
	expect_listed("-o json", "\"overtaken\":false");
	close(fd);
	finish_test();
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("clients");
	TCase *clients = unit_add_case(suite, "clients", 120);

	tcase_add_test(clients, positions_follow_a_connection_through_moves_and_replacements);
	tcase_add_test(clients, the_metrics_count_readers_and_show_the_largest_lag);
	tcase_add_test(clients, the_library_has_no_lag_when_it_has_caught_up);
	tcase_add_test(clients, the_tool_falls_behind_when_its_pipe_is_full);
	tcase_add_test(clients, a_command_name_stays_text);
	tcase_add_test(clients, a_long_list_comes_in_parts_and_is_sorted);
	tcase_add_test(clients, a_full_table_fails_the_listing_but_no_request);
	tcase_add_loop_test(clients, a_reader_is_gone_when_it_ends_anywhere, 0, 2);
	tcase_add_test(clients, http_clients_appear_once_and_with_their_own_address);
	tcase_add_test(clients, only_readers_that_lose_records_count_as_overtaken);
	tcase_add_loop_test(clients, an_http_reader_that_closes_after_each_answer_keeps_its_lag, 0, 2);
	tcase_add_test(clients, a_hung_reader_that_is_overtaken_is_marked_and_reported_once);
	tcase_add_test(clients, a_reader_that_has_received_the_removed_segment_is_not_overtaken);
	return broker_main(suite);
}
