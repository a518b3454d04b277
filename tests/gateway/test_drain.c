/* A stopping gateway without a service manager: what it still answers, and how long it waits. The tests hold the clock. */
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/gateway/topic_kit.h"

enum { STEP_MS = 100, DRAIN_MS = 5000 };

static const struct broker_config draining = { .gateway = "", .topics = "t = 2\n", .broker = "drain_timeout = 5s\n",
	.in_memory = true };
static struct run alone;
static pid_t gateway;

static bool
refuses_clients(void *unused)
{
	int fd = wire_connect_tcp(broker.gateway_port);

	(void)unused;
	close(fd);
	return fd < 0;
}

static void
start_gateway(bool is_alone)
{
	clockhold_stop();
	clockhold_resume();
	procs_start_with_badsync(&broker, &draining);
	gateway = broker_gateway(&broker);
	if (is_alone) {
		clockhold_preload();
		start_alone(&alone, "drain_timeout = 5s\n");
		gateway = alone.pid;
	}
	web_expect_answer("POST /topics/t/0?ack=forced", NULL, "first", 204, NULL);
	clockhold_stop();
}

/* The request makes the gateway accept the earlier connections. */
static void
begin_stop(void)
{
	web_expect_answer("OPTIONS /topics", NULL, NULL, 204, NULL);
	kill(alone.pid > 0 ? alone.pid : broker.pid, SIGTERM);
	ck_assert(broker_wait(refuses_clients, NULL, WIRE_DEADLINE_MS));
}

static long
count_sleeps(void)
{
	char status[4096] = "";
	FILE *file = fopen(format_text("/proc/%d/status", (int)gateway), "re");
	const char *line = file != NULL && fread(status, 1, sizeof(status) - 1, file) > 0 ?
	    strstr(status, "\nvoluntary_ctxt") : NULL;

	if (file != NULL)
		fclose(file);
	return line != NULL ? strtol(strchr(line, ':') + 1, NULL, 10) : 0;
}

static bool
has_checked(void *before)
{
	return broker_wait_gone(gateway, 0) || count_sleeps() >= *(long *)before + 2;
}

/* Moves the clock, and waits until the gateway has checked its clients. It wakes for that every 10 ms of real time. */
static void
pass_step(void)
{
	clockhold_advance(STEP_MS);
	ck_assert(broker_wait(has_checked, &(long){ count_sleeps() }, WIRE_DEADLINE_MS));
}

/* Expects the gateway to exit while the clock is still held, and the log to have these lines. */
static void
expect_end(const char *lines)
{
	ck_assert(broker_wait_gone(gateway, WIRE_DEADLINE_MS));
	clockhold_resume();
	procs_let_barriers(&broker, "work");
	if (alone.pid > 0) {
		run_end(&alone);
		ck_assert_int_eq(alone.code, 0);
		run_free(&alone);
		broker_stop(&broker);
	} else {
		ck_assert_int_eq(broker_wait_exit(&broker, BROKER_STOP_MS), 0);
		ck_assert_int_eq(broker_count_log(&broker, "did not stop"), 0);
	}
	broker_restart(&broker, NULL);
	web = web_open();
	ck_assert_str_eq(expect_request("GET /topics/t/0", 200), lines);
	end_test();
}

static void
send_text(const struct web *to, const char *text)
{
	ck_assert_int_eq(wire_send(to->fd, text, strlen(text)), 0);
}

static void
expect_last(struct web *from, int status, const char *text)
{
	web_expect(from, status, text);
	expect_text(from->head, "Connection: close\r\n");
	web_close(from);
}

START_TEST(each_accepted_connection_gets_one_more_answer)
{
	struct web kept, fresh, head, upload;

	start_gateway(_i == 1);
	kept = web_open();
	fresh = web_open();
	head = web_open();
	upload = web_open();
	ck_assert_int_eq(web_ask(&kept, "POST /topics/t/0", NULL, "a"), 204);
	send_text(&head, "POST /topics/t/0 HTTP/1.1\r\nHo");
	web_send(&upload, "POST /topics/t/0", "Content-Length: 4\r\n", "e", 1);
	begin_stop();
	pass_step();
	web_send(&kept, "POST /topics/t/0", NULL, "b", 1);
	web_send(&kept, "POST /topics/t/0", NULL, "pipelined", 9);
	web_expect(&kept, 204, "Connection: close");
	ck_assert(wire_ended_orderly(kept.fd, WIRE_DEADLINE_MS));
	web_close(&kept);
	send_text(&head, "st: localhost\r\nContent-Length: 1\r\n\r\nc");
	expect_last(&head, 204, NULL);
	for (int ms = STEP_MS; ms < 4000; ms += STEP_MS) {
		if (ms == 800) {
			web_send(&fresh, "POST /topics/t/0", NULL, "d", 1);
			expect_last(&fresh, 204, NULL);
		}
		if (ms % 1500 == 0)
			send_text(&upload, "e");
		pass_step();
	}
	send_text(&upload, "e");
	expect_last(&upload, 204, NULL);
	pass_step();
	expect_end("first\na\nb\nc\nd\neeee\n");
}
END_TEST

/* A client that sends only `request` may delay the stop by at most `limit_ms`. */
static const struct { const char *request; bool continues; int limit_ms, status; } lingerers[] = {
	{ "", false, 1000, 0 },
	{ "OPTIONS /topics HTTP/1.1\r\nHost: localhost\r\n\r\n", false, 250, 204 },
	{ "OPTIONS /topics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n", true, 250, 204 },
	{ "GET /topics/t/0?offset=1&live=long-poll&timeout=3600 HTTP/1.1\r\nHost: localhost\r\n\r\n", false, 400, 204 },
	{ "POST /topics/t/0 HTTP/1.1\r\nHost: localhost\r\nContent-Length: 999\r\n\r\nstalled", false, 2000 + 250, 503 },
	{ "POST /topics/t/0 HTTP/1.1\r\nHost: localhost\r\nContent-Length: 999\r\n\r\n", true, DRAIN_MS - 500, 503 },
	{ "POST /topics/t/0 HTTP/1.1\r\nHost: localhost\r\nEndless: ", true, DRAIN_MS - 500, 503 },
};

START_TEST(no_idle_slow_or_endless_client_delays_the_stop)
{
	struct web client;

	start_gateway(_i % 2 == 0);
	client = web_open();
	send_text(&client, lingerers[_i].request);
	begin_stop();
	for (int ms = 0; ms <= lingerers[_i].limit_ms; ms += STEP_MS) {
		if (lingerers[_i].continues && ms + STEP_MS < lingerers[_i].limit_ms)
			send_text(&client, "x");
		/* A second signal must not restart the wait. */
		if (ms == 1500)
			kill(gateway, SIGTERM);
		pass_step();
	}
	if (lingerers[_i].status != 0) {
		ck_assert_int_eq(web_receive(&client), lingerers[_i].status);
		ck_assert(client.status != 503 || strstr(client.head, "Logbroker-Stored: no") != NULL);
	}
	expect_end("first\n");
	web_close(&client);
}
END_TEST

START_TEST(an_append_that_the_broker_holds_gets_502_before_drain_timeout)
{
	struct web client;

	start_gateway(_i == 1);
	procs_let_barriers(&broker, "hold");
	client = web_open();
	web_send(&client, "POST /topics/t/0?ack=forced", NULL, "held", 4);
	procs_wait_held(&broker);
	begin_stop();
	for (int ms = STEP_MS; ms < DRAIN_MS - 200; ms += STEP_MS)
		pass_step();
	web_expect(&client, 502, "may store records twice");
	ck_assert_ptr_null(strstr(client.head, "Logbroker-Stored"));
	web_close(&client);
	expect_end("first\nheld\n");
}
END_TEST

/* Each answer is too large for the sockets' buffers. An answer to ?until may pause for only a second. */
static const struct { const char *line; int pause_ms; } downloads[] = {
	{ "GET /topics/t/1", 1900 },
	{ "GET /topics/t/1?until=now", 900 },
};

START_TEST(a_download_that_pauses_may_finish)
{
	enum { RECORD_BYTES = 4000000 };
	char *record = calloc(RECORD_BYTES + 1, 1);
	struct web reader;

	start_gateway(false);
	clockhold_resume();
	web_expect_answer("POST /topics/t/1", NULL, memset(record, 'x', RECORD_BYTES), 204, NULL);
	free(record);
	reader = web_open();
	web_send(&reader, downloads[_i].line, NULL, NULL, 0);
	ck_assert(!wire_silent(reader.fd, WIRE_DEADLINE_MS));
	clockhold_stop();
	begin_stop();
	for (int ms = STEP_MS; ms < downloads[_i].pause_ms; ms += STEP_MS)
		pass_step();
	ck_assert_int_eq(web_receive(&reader), 200);
	ck_assert(!reader.chunked || web_receive_chunks(&reader) == 0);
	ck_assert_uint_eq(reader.body.length, RECORD_BYTES + 1);
	web_close(&reader);
	pass_step();
	expect_end("first\n");
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("gateway_drain");
	TCase *drain = unit_add_case(suite, "drain", 120);

	tcase_add_loop_test(drain, each_accepted_connection_gets_one_more_answer, 0, 2);
	tcase_add_loop_test(drain, no_idle_slow_or_endless_client_delays_the_stop, 0, sizeof(lingerers) / sizeof(lingerers[0]));
	tcase_add_loop_test(drain, an_append_that_the_broker_holds_gets_502_before_drain_timeout, 0, 2);
	tcase_add_loop_test(drain, a_download_that_pauses_may_finish, 0, sizeof(downloads) / sizeof(downloads[0]));
	return broker_main(suite);
}
