/* The gateway's answers while it waits, while the disk or the broker fails, and when it stops or runs alone. */
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/gateway/tunnel.h"
#include "tests/kit/admin.h"
#include "tests/kit/fakebroker.h"
#include "tests/kit/runtool.h"
#include "tests/kit/web.h"

static const struct broker_config supervised = { .gateway = "", .in_memory = true };

static struct web
send_request(const char *line, const char *body)
{
	struct web web = web_open();

	ck_assert_int_eq(web_send(&web, line, NULL, body, body != NULL ? strlen(body) : 0), 0);
	return web;
}

static void
expect_last(struct web *web, int status, const char *text)
{
	web_expect(web, status, text);
	web_close(web);
}

/* Opens a stream of t/0 that is at the end of the log. */
static struct web
follow_end(int64_t end)
{
	struct web stream = web_require_stream("GET /topics/t/0?live=sse&offset=now", NULL);

	web_expect_event(&stream, "control", end, "upToDate");
	return stream;
}

/* Moves the held clock, and lets the gateway run its timers. The stalled client sends a byte in each second. */
static void
pass_seconds(int seconds, const struct web *stalled)
{
	for (int second = 0; second < seconds; second++) {
		wire_send(stalled->fd, "x", 1);
		clockhold_advance(1000);
		web_expect_answer("HEAD /topics/t/0", NULL, NULL, 200, NULL);
	}
}

START_TEST(idle_followers_get_a_comment_or_204_and_a_stalled_body_408)
{
	struct web stream, poll, patient, stalled;

	clockhold_stop();
	broker_start(&broker, &supervised);
	stream = follow_end(0);
	poll = send_request("GET /topics/t/0?live=long-poll", NULL);
	patient = send_request("GET /topics/t/0?live=long-poll&timeout=60", NULL);
	stalled = web_open();
	web_send(&stalled, "POST /topics/t/0", "Content-Length: 99\r\n", "a\n", 2);
	pass_seconds(18, &stalled);
	web_expect_event(&stream, ":", -1, "");
	ck_assert(wire_silent(poll.fd, 0));
	pass_seconds(5, &stalled);
	expect_last(&poll, 204, "Stream-Up-To-Date: true");
	pass_seconds(11, &stalled);
	expect_last(&stalled, 408, "nothing was stored; send whole requests");
	clockhold_resume();
	web_expect_answer("POST /topics/t/0", NULL, "new", 204, "Logbroker-First-Offset: 0\r\n");
	expect_last(&patient, 200, "new\n");
	web_expect_event(&stream, "data", 1, "new\n");	/* after the second comment */
	web_close(&stream);
	session_end();
}
END_TEST

START_TEST(a_full_disk_gives_503_and_stores_nothing)
{
	static char record[60000];
	char path[BROKER_PATH_BYTES];
	struct web web;
	int stored = 0, fd;

	broker_prepare(&broker, &(struct broker_config){ .gateway = "" });
	broker_partition_path(&broker, "t", 0, -1, path, sizeof(path));
	if (!procs_may_mount() || mkdir(broker.data_dir, 0750) != 0 || mkdir(path, 0750) != 0 ||
	    mount("none", path, "tmpfs", 0, "size=2m,mode=0750") != 0) {
		unit_skip("cannot mount a tmpfs");
		broker_end(&broker);
		return;
	}
	session_launch();
	fd = session_connect();
	web = web_open();
	memset(record, 'x', sizeof(record) - 1);
	while (web_ask(&web, "POST /topics/t/0", NULL, record) == 204)
		stored++;
	ck_assert_msg(web.status == 503 && web_number(&web, "Retry-After") > 0, "%s%s", web.head, web.body.data);
	ck_assert_ptr_nonnull(strstr((char *)web.body.data, "its disk may be full; the server's log says why"));
	ck_assert_int_eq(wire_high_watermark(fd, "t", 0), stored);
	web_expect_answer("GET /topics/t/0?offset=-1", NULL, NULL, 200, "xxx");
	ck_assert_int_eq(mount("none", path, "tmpfs", MS_REMOUNT, "size=64m"), 0);
	while (web_ask(&web, "POST /topics/t/0", NULL, record) == 503)
		usleep(50000);
	ck_assert_int_eq(web_number(&web, "Logbroker-First-Offset"), stored);
	web_close(&web);
	session_close(fd);
}
END_TEST

/* Even rows fail the flush, odd rows kill the worker during it. From row 2 on, a key keeps the append off the shared link. */
START_TEST(an_unknown_outcome_gives_502)
{
	struct web web;

	procs_start_with_badsync(&broker, &supervised);
	broker.workers_may_die = true;
	procs_let_barriers(&broker, _i % 2 == 0 ? "fail" : "hold");
	web = send_request(_i < 2 ? "POST /topics/t/0?ack=forced" : "POST /topics/t?ack=forced&key_delim=:", "k:a");
	if (_i % 2 == 1) {
		procs_wait_held(&broker);
		kill(broker.workers[0], SIGKILL);
	}
	expect_last(&web, 502, "twice");
	procs_let_barriers(&broker, "work");
	broker_kill(&broker);
	broker_end(&broker);
}
END_TEST

START_TEST(a_stop_answers_what_was_sent_to_the_broker)
{
	struct web sent, unsent, stream, poll;
	struct web_event event = { 0 };

	clockhold_stop();
	procs_start_with_badsync(&broker,
	    &(struct broker_config){ .gateway = "", .log = "visibility = durable\n", .in_memory = true });
	stream = follow_end(0);
	poll = send_request("GET /topics/t/0?live=long-poll", NULL);
	unsent = web_open();
	web_send(&unsent, "POST /topics/t/0", "Expect: 100-continue\r\nContent-Length: 9\r\n", NULL, 0);
	web_expect(&unsent, 100, NULL);
	procs_let_barriers(&broker, "hold");
	sent = send_request("POST /topics/t/0?ack=forced", "a");
	procs_wait_held(&broker);
	kill(broker.pid, SIGTERM);
	web_require_input(&unsent);
	web_expect_event(&stream, ":", -1, "stopping");
	ck_assert_int_eq(web_next_event(&stream, &event), 0);
	web_close(&stream);
	expect_last(&poll, 204, NULL);
	expect_last(&unsent, 503, "stopping");
	ck_assert(wire_silent(sent.fd, 0));
	procs_let_barriers(&broker, "work");
	expect_last(&sent, 204, "Connection: close");
	clockhold_resume();
	ck_assert_int_eq(broker_wait_exit(&broker, BROKER_STOP_MS), 0);
	broker_end(&broker);
}
END_TEST

START_TEST(a_damaged_record_ends_the_answer_before_it)
{
	char path[BROKER_PATH_BYTES];

	broker_start(&broker, &supervised);
	web_expect_answer("POST /topics/t/0", NULL, "a\nb\nc\n", 204, NULL);
	broker_partition_path(&broker, "t", 0, 0, path, sizeof(path));
	procs_patch_file(path, 2 * 8 + 1, "B", 1);
	web_expect_answer("GET /topics/t/0?offset=-1", NULL, NULL, 200, "Stream-Next-Offset: 00000000000000000001");
	web_expect_answer("GET /topics/t/0?offset=1", NULL, NULL, 500, "offset 1 is damaged");
	web_expect_answer("GET /topics/t/0?offset=1", NULL, NULL, 500, "logbroker seek --checkpoint PATH t/0 --to 2");
	web_expect_answer("GET /topics/t/0?offset=2", NULL, NULL, 200, "c\n");
	session_end();
}
END_TEST

START_TEST(a_stop_lets_a_reader_finish_its_answer)
{
	enum { RECORD_BYTES = 4000000 };
	char *record = calloc(RECORD_BYTES + 1, 1);
	struct web reader, stream;

	clockhold_stop();
	clockhold_resume();
	broker_start(&broker, &supervised);
	web_expect_answer("POST /topics/t/0", NULL, memset(record, 'x', RECORD_BYTES), 204, NULL);
	stream = follow_end(1);
	clockhold_stop();
	reader = send_request("GET /topics/t/0", NULL);
	while (wire_silent(reader.fd, 10))
		continue;
	kill(broker.pid, SIGTERM);
	/* The stopping gateway checks twice: the first check ends the stream, and the second would exit. */
	for (int i = 0; i < 2 || wire_silent(stream.fd, 0); i++) {
		usleep(50000);
		clockhold_advance(20);
	}
	expect_last(&reader, 200, NULL);
	clockhold_resume();
	web_close(&stream);
	free(record);
	ck_assert_int_eq(broker_wait_exit(&broker, BROKER_STOP_MS), 0);
	broker_end(&broker);
}
END_TEST

START_TEST(only_the_client_above_max_connections_is_refused)
{
	enum { LIMIT = 8 };
	struct web webs[LIMIT + 1];

	broker_start(&broker, &(struct broker_config){ .gateway = "", .broker = "max_connections = 8\n", .in_memory = true });
	for (int i = 0; i <= LIMIT; i++) {
		webs[i] = web_open();
		ck_assert_int_eq(web_ask(&webs[i], "GET /topics", NULL, NULL), i < LIMIT ? 200 : 503);
	}
	ck_assert_ptr_nonnull(strstr(webs[LIMIT].head, "Connection: close"));
	ck_assert_int_eq(web_ask(&webs[0], "POST /topics/t/0", NULL, "a"), 204);
	for (int i = 0; i <= LIMIT; i++)
		web_close(&webs[i]);
	session_end();
}
END_TEST

START_TEST(followers_of_many_partitions_leave_connections_for_others)
{
	enum { PARTITIONS = 16 };
	struct web streams[PARTITIONS];
	char line[WEB_TEXT_BYTES];
	int fd;

	broker_start(&broker, &(struct broker_config){ .gateway = "", .broker = "max_connections = 18\n", .topics = "t = 16\n",
	    .workers = 1, .in_memory = true });
	for (int i = 0; i < PARTITIONS; i++) {
		snprintf(line, sizeof(line), "GET /topics/t/%d?live=sse", i);
		streams[i] = web_require_stream(line, NULL);
		web_expect_event(&streams[i], "control", 0, "upToDate");
	}
	web_expect_answer("POST /topics/t/15", NULL, "a", 204, NULL);
	web_expect_event(&streams[PARTITIONS - 1], "data", 1, "a\n");
	fd = session_connect();
	ck_assert_int_eq(wire_high_watermark(fd, "t", PARTITIONS - 1), 1);
	for (int i = 0; i < PARTITIONS; i++)
		web_close(&streams[i]);
	session_close(fd);
}
END_TEST

START_TEST(text_that_is_compressed_wide_or_binary_is_refused)
{
	static const char odd_log[] = "\x16\x03\x01\0\xa5 400\nGET / 200\n";
	struct web web;

	broker_start(&broker, &supervised);
	web_expect_answer("POST /topics/t/0", NULL, "\x1f\x8b\x08 packed", 415, "Content-Encoding");
	web_expect_answer("POST /topics/t/0", NULL, "\xff\xfe wide", 415, "UTF-16");
	web_expect_answer("POST /topics/t/0?framing=lines", NULL, "\xff\xfe wide", 204, "Logbroker-First-Offset: 0\r\n");
	web_expect_answer("POST /topics/t/0", "Content-Type: application/gzip\r\n", "\x1f\x8b\x08 packed", 204, NULL);
	web = web_open();
	ck_assert_int_eq(web_send(&web, "POST /topics/t/0", NULL, "\x89PNG\r\n\x1a\n\0\0", 10), 0);
	web_expect(&web, 415, "framing=none");
	ck_assert_int_eq(web_send(&web, "POST /topics/t/0", NULL, odd_log, sizeof(odd_log) - 1), 0);
	web_expect(&web, 415, "?framing=lines");
	ck_assert_int_eq(web_send(&web, "POST /topics/t/0?framing=lines", NULL, odd_log, sizeof(odd_log) - 1), 0);
	web_expect(&web, 204, NULL);
	ck_assert_int_eq(web_send(&web, "POST /topics/t/0", "Content-Type: text/plain\r\n", odd_log, sizeof(odd_log) - 1), 0);
	web_expect(&web, 204, NULL);
	ck_assert_int_eq(web_send(&web, "POST /topics/t/0", NULL, "\0\0\0\0GET / 200\n", 14), 0);
	web_expect(&web, 204, NULL);
	web_close(&web);
	session_end();
}
END_TEST

/* ---- one partition's trouble ---- */

/* Each row freezes another worker, so one row freezes the worker that answers METADATA. New connections reach it in both. */
START_TEST(a_frozen_worker_stops_only_its_own_partitions)
{
	enum { LIMIT_MS = 5000 };	/* before the supervisor kills the frozen worker */
	const char *other = _i == 0 ? "u" : "t";
	char line[WEB_TEXT_BYTES];
	struct web post, stream;
	pid_t frozen;

	clockhold_stop();
	clockhold_resume();
	broker_start(&broker, &(struct broker_config){ .gateway = "", .topics = "t = 1\nu = 1\n", .in_memory = true,
	    .sections = "[topic t]\ngroup = 0\n[topic u]\ngroup = 1\n" });
	web_expect_answer("GET /topics", NULL, NULL, 200, NULL);
	frozen = broker_worker_of(&broker, _i == 0 ? "t" : "u", 0);
	clockhold_stop();
	broker_freeze(frozen);
	snprintf(line, sizeof(line), "POST /topics/%s/0", other);
	post = send_request(line, "a");
	ck_assert_int_le(web_require_input(&post), LIMIT_MS);
	expect_last(&post, 204, NULL);
	snprintf(line, sizeof(line), "GET /topics/%s/0?offset=now&live=sse", other);
	stream = send_request(line, NULL);
	ck_assert_int_le(web_require_input(&stream), LIMIT_MS);
	web_expect(&stream, 200, "Content-Type: text/event-stream");
	web_expect_event(&stream, "control", 1, "upToDate");
	snprintf(line, sizeof(line), "POST /topics/%s/0?ack=forced", other);
	post = send_request(line, "b");
	ck_assert_int_le(web_require_input(&post), LIMIT_MS);
	expect_last(&post, 204, NULL);
	ck_assert_int_le(web_require_input(&stream), LIMIT_MS);
	web_expect_event(&stream, "data", 2, "b\n");
	kill(frozen, SIGCONT);
	clockhold_resume();
	web_close(&stream);
	session_end();
}
END_TEST

/* After two round trips, the gateway has finished the loop turn that was due before them. */
static void
pass_gateway_turn(void)
{
	for (int i = 0; i < 2; i++)
		web_expect_answer("OPTIONS /topics", NULL, NULL, 204, NULL);
}

/* The gateway checks a new connection after 200 ms. A FETCH is unread then, but earlier ones were answered. */
START_TEST(a_followers_connection_that_has_answered_is_kept)
{
	struct web stream;
	int fd;

	clockhold_stop();
	fd = session_open(&(struct broker_config){ .gateway = "", .workers = 1, .in_memory = true });
	stream = follow_end(0);
	ck_assert_int_eq(wire_produce_one(fd, "t", 0, WIRE_WRITTEN, "a", 1, NULL), WIRE_OK);
	web_expect_event(&stream, "data", 1, "a\n");
	web_expect_event(&stream, "control", 1, "upToDate");
	pass_gateway_turn();
	broker_freeze(broker_gateway(&broker));
	ck_assert_int_eq(wire_produce_one(fd, "t", 0, WIRE_WRITTEN, "b", 1, NULL), WIRE_OK);
	for (int i = 0; i < 2; i++)	/* until the worker has answered the FETCH */
		ck_assert_int_eq(wire_high_watermark(fd, "t", 0), 2);
	broker_freeze(broker.workers[0]);
	kill(broker_gateway(&broker), SIGCONT);
	web_expect_event(&stream, "data", 2, "b\n");
	web_expect_event(&stream, "control", 2, "upToDate");
	clockhold_advance(210);
	pass_gateway_turn();
	kill(broker.workers[0], SIGCONT);
	ck_assert_int_eq(wire_produce_one(fd, "t", 0, WIRE_WRITTEN, "c", 1, NULL), WIRE_OK);
	web_expect_event(&stream, "data", 3, "c\n");	/* a retry would wait for the clock */
	clockhold_resume();
	web_close(&stream);
	session_close(fd);
}
END_TEST

/* Without flushes, the worker pauses the writers of t/0. */
START_TEST(a_paused_partition_delays_no_other_append)
{
	enum { SHIPPERS = 6, BODY_BYTES = 2000000 };
	char *body = calloc(BODY_BYTES + 1, 1);
	struct web shippers[SHIPPERS];
	int waiting = 0;

	procs_start_with_badsync(&broker,
	    &(struct broker_config){ .gateway = "", .topics = "t = 2\n", .workers = 1, .log = "visibility = written\n",
	    .in_memory = true });
	procs_let_barriers(&broker, "hold");
	for (int i = 0; i < SHIPPERS; i++)
		shippers[i] = send_request("POST /topics/t/0", memset(body, 'x', BODY_BYTES));
	procs_wait_held(&broker);
	web_expect_answer("POST /topics/t/1", NULL, "a", 204, NULL);
	web_expect_answer("POST /topics/t/1?expect=1", NULL, "not on the shared link", 204, NULL);
	for (int i = 0; i < SHIPPERS; i++)
		waiting += wire_silent(shippers[i].fd, 0);
	ck_assert_int_gt(waiting, 0);
	procs_let_barriers(&broker, "work");
	for (int i = 0; i < SHIPPERS; i++) {
		ck_assert(web_receive(&shippers[i]) == 204 || shippers[i].status == 503);
		web_close(&shippers[i]);
	}
	free(body);
	session_end();
}
END_TEST

/* The worker needs 400 ms for each answer from t/0. */
START_TEST(a_replay_from_a_slow_disk_delays_no_other_reader)
{
	enum { READERS = 16, RECORD_BYTES = 1000000 };
	char *record = calloc(RECORD_BYTES + 1, 1);
	struct web readers[READERS];

	procs_start_with_badsync(&broker, &(struct broker_config){ .gateway = "", .topics = "t = 2\n", .workers = 1 });
	web_expect_answer("POST /topics/t/0", NULL, memset(record, 'x', RECORD_BYTES), 204, NULL);
	procs_let_barriers(&broker, "cold");
	for (int i = 0; i < READERS; i++)
		readers[i] = send_request("GET /topics/t/0?offset=0", NULL);
	web_expect_answer("GET /topics/t/1", NULL, NULL, 200, NULL);
	ck_assert(wire_silent(readers[READERS - 1].fd, 0));
	procs_let_barriers(&broker, "work");
	for (int i = 0; i < READERS; i++)
		expect_last(&readers[i], 200, NULL);
	free(record);
	session_end();
}
END_TEST

/* A connection that is merely idle must not count as silent, or a later append would be cut off with 502. */
START_TEST(idle_connections_to_the_broker_are_closed_without_a_warning)
{
	struct web web;

	clockhold_stop();
	broker_start(&broker, &supervised);
	web = web_open();
	ck_assert_int_eq(web_ask(&web, "POST /topics/t/0", NULL, "a"), 204);
	for (int second = 0; second < 33; second++) {
		clockhold_advance(1000);
		ck_assert_int_eq(web_ask(&web, "GET /topics", NULL, NULL), 200);
	}
	clockhold_resume();
	session_settle("logbroker_connections", NULL, 1);
	ck_assert_int_eq(broker_count_log(&broker, "no progress"), 0);
	web_close(&web);
	session_end();
}
END_TEST

/* ---- running alone ---- */

static struct run alone;
static int alone_port;

static bool
has_logged(void *text)
{
	char log[4096] = "";
	const char *port;

	if (pread(alone.errors, log, sizeof(log) - 1, 0) > 0 && (port = strstr(log, "ready: listen=127.0.0.1:")) != NULL)
		alone_port = (int)strtol(strchr(port + strlen("ready:"), ':') + 1, NULL, 10);
	return strstr(log, text) != NULL;
}

static void
write_settings(const char *topics)
{
	char path[2 * BROKER_PATH_BYTES], text[4 * BROKER_PATH_BYTES];

	snprintf(path, sizeof(path), "%s/alone.ini", broker.directory);
	procs_write_file(path, text, (size_t)snprintf(text, sizeof(text),
	    "[broker]\nlisten = unix:%s\ndata_dir = %s\nmax_frame_bytes = 2KiB\n[gateway]\nlisten = 127.0.0.1:0\n[topics]\n%s",
	    broker.unix_path, broker.data_dir, topics));
}

/* The broker must have been prepared. */
static void
start_alone_for(const char *topics, const char *scheme, const char *address)
{
	char program[BROKER_PATH_BYTES], command[4 * BROKER_PATH_BYTES];

	write_settings(topics);
	broker_build_path("loggateway", program, sizeof(program));
	snprintf(command, sizeof(command), "-f %s/alone.ini -b %s%s", broker.directory, scheme, address);
	run_start_program(&alone, program, command, -1, -1);
	ck_assert(broker_wait(has_logged, (char[]){ " pid=" }, WIRE_DEADLINE_MS));
	broker.gateway_port = alone_port;
}

/* The broker's Unix socket stays the same across restarts. */
static void
start_alone(const char *topics)
{
	start_alone_for(topics, "unix:", broker.unix_path);
}

static void
reload_alone(const char *topics, char *logged)
{
	write_settings(topics);
	kill(alone.pid, SIGHUP);
	ck_assert(broker_wait(has_logged, logged, WIRE_DEADLINE_MS));
}

static void
stop_alone(void)
{
	kill(alone.pid, SIGTERM);
	run_end(&alone);
	ck_assert_msg(alone.code == 0, "exit %d: %.1500s", alone.code, alone.err);
	run_free(&alone);
}

/* In row 0 the broker has stopped; in row 1 it is frozen. */
START_TEST(without_the_broker_streams_wait_and_others_get_503)
{
	static const char *const lines[] = { "POST /topics/t/0", "POST /topics/t?ack=forced", "GET /topics",
		"GET /topics/t/0?offset=0", "GET /topics/t/0?live=long-poll" };
	enum { COUNT = sizeof(lines) / sizeof(lines[0]) };
	struct web requests[COUNT], old, new;
	int waited_ms = 0;

	clockhold_stop();
	broker_start(&broker, &(struct broker_config){ .in_memory = true });
	clockhold_preload();
	start_alone("t = 1\n");
	old = follow_end(0);
	if (_i == 0)
		broker_stop(&broker);
	else
		broker_freeze_worker(&broker, broker.workers[0]);
	new = send_request("GET /topics/t/0?live=sse", NULL);
	for (int i = 0; i < COUNT; i++)
		requests[i] = send_request(lines[i], *lines[i] == 'P' ? "refused" : NULL);
	for (int i = 0; i < COUNT; i++) {
		waited_ms += web_require_input(&requests[i]);
		expect_last(&requests[i], 503, "Retry-After: ");
	}
	ck_assert_int_lt(waited_ms, 4000);
	clockhold_resume();
	if (_i == 0) {
		web_expect(&new, 200, "text/event-stream");
		web_expect_event(&new, ":", -1, "the broker does not answer");
		broker_restart(&broker, NULL);
	} else {
		broker_thaw_worker(&broker, broker.workers[0]);
		web_expect(&new, 200, "text/event-stream");
	}
	broker.gateway_port = alone_port;
	web_expect_answer("POST /topics/t/0", NULL, "a", 204, "Logbroker-First-Offset: 0\r\n");
	web_expect_event(&old, "data", 1, "a\n");
	web_close(&old);
	web_close(&new);
	stop_alone();
	session_end();
}
END_TEST

START_TEST(sighup_reloads_and_a_wrong_file_changes_nothing)
{
	struct web stream;

	broker_start(&broker, &(struct broker_config){ .topics = "t = 1\nu = 1\n", .in_memory = true,
	    .sections = "[topic u]\nallow_write = none\n" });
	start_alone("t = 1\n");
	stream = follow_end(0);
	web_expect_answer("GET /topics/u/0", NULL, NULL, 404, "unknown topic");
	reload_alone("t = many\n", (char[]){ "was not reloaded" });
	web_expect_answer("POST /topics/t/0", NULL, "a", 204, NULL);
	web_expect_event(&stream, "data", 1, "a\n");
	web_expect_event(&stream, "control", 1, "upToDate");
	reload_alone("u = 1\nv = 1\n", (char[]){ "reloaded /" });
	web_expect_event(&stream, ":", -1, "404 unknown topic");
	web_expect_answer("GET /topics/u/0", NULL, NULL, 200, NULL);
	web_expect_answer("POST /topics/u/0", NULL, "a", 403, "the broker refuses the gateway");
	web_expect_answer("POST /topics/v/0", NULL, "a", 404, "the broker has no such topic");
	web_close(&stream);
	stop_alone();
	session_end();
}
END_TEST

/* The body needs two batches. A reload cannot refuse the first, which waits for its flush. */
START_TEST(a_reload_during_an_append_applies_to_the_next_batch)
{
	char body[3000];
	struct web web;

	procs_start_with_badsync(&broker, &(struct broker_config){ .in_memory = true });
	start_alone("t = 1\n");
	snprintf(body, sizeof(body), "%01400d\n%01400d\n", 1, 2);
	procs_let_barriers(&broker, "hold");
	web = send_request("POST /topics/t/0?ack=forced", body);
	procs_wait_held(&broker);
	reload_alone(_i == 0 ? "u = 1\n" : "t = 1\n[log]\nallow_write = none\n", (char[]){ "reloaded /" });
	procs_let_barriers(&broker, "work");
	expect_last(&web, 502, "the first 1 of 2 records were stored");
	stop_alone();
	session_end();
}
END_TEST

/* This also happens after a reload, until the workers are replaced. */
START_TEST(a_batch_above_the_brokers_frame_limit_is_split_unless_it_has_a_condition)
{
	char body[1600];

	broker_start(&broker, &(struct broker_config){ .broker = "max_frame_bytes = 1KiB\n", .in_memory = true });
	start_alone("t = 1\n");
	snprintf(body, sizeof(body), "%0700d\n%0700d\n", 1, 2);
	web_expect_answer("POST /topics/t/0?expect=0", NULL, body, 413, "max_frame_bytes");
	web_expect_answer("POST /topics/t/0", NULL, body, 204, "Stream-Next-Offset: 00000000000000000002");
	web_expect_answer("GET /topics/t/0", NULL, NULL, 200, body);
	stop_alone();
	session_end();
}
END_TEST

/*
 * The answer to the fourth request of a connection: after METADATA, FIND and a plain PRODUCE. The fake broker refuses PRODUCE v3,
 * so the plain append takes the same link as the conditional one.
 */
#define REFUSAL(code) .raw = "\0\0\0\6\0\0\0\3\0" code, .raw_bytes = 10

/* A broker without expect; a lost answer; an unknown error; OFFSET_MISMATCH, after which METADATA fails or is never answered. */
static const struct { struct fake_faults faults; int status; const char *text; } failings[] = {
	{ { .raw = NULL }, 501, "does not support expect, or is logbroker-kafka serve --shared" },
	{ { .raw = "" }, 502, "repeat it until offset 5 has a record" },
	{ { REFUSAL("\x63") }, 502, "repeat it until offset 5 has a record" },
	{ { REFUSAL("\x08") }, 409, "offset 5; nothing was stored" },
	{ { REFUSAL("\x08"), .stalled = true }, 409, "offset 5; nothing was stored" },
};

/* The clock is held, so the description from the first append serves the second. */
START_TEST(a_conditional_append_that_fails_is_not_sent_again)
{
	static struct fake fake;
	bool stalls = failings[_i].faults.stalled;
	struct web web;

	broker_prepare(&broker, &(struct broker_config){ .in_memory = true });
	fake_start(&fake, 1, false);
	clockhold_stop();
	clockhold_preload();
	start_alone_for("t = 1\n", "", fake.address);
	web_expect_answer("POST /topics/t/0", NULL, "a", 204, NULL);
	fake_wait_idle(&fake);
	/* A stalled connection takes one more request. */
	fake_change(&fake, &(struct fake_faults){ .stalled = stalls });
	web_expect_answer("GET /topics", NULL, NULL, 200, NULL);
	fake_change(&fake, &failings[_i].faults);
	web = send_request("POST /topics/t/0?expect=5", "b");
	while (stalls && wire_silent(web.fd, 10)) {
		clockhold_advance(100);
		web_expect_answer("OPTIONS /topics", NULL, NULL, 204, NULL);
	}
	web_expect(&web, failings[_i].status, failings[_i].text);
	ck_assert_int_eq(web_number(&web, "Stream-Next-Offset"), -1);
	web_close(&web);
	clockhold_resume();
	stop_alone();
	fake_stop(&fake);
	ck_assert_int_eq(fake.produces, 1);
	broker_end(&broker);
}
END_TEST

/* ---- running alone, behind a tunnel ---- */

static struct tunnel tunnel;

/* Only the gateway gets the held clock. */
static void
start_distant_broker(void)
{
	broker_start(&broker, &(struct broker_config){ .topics = "t = 4\n", .workers = 2, .in_memory = true });
	clockhold_stop();
	clockhold_preload();
}

static void
start_behind_tunnel(int round_trip_ms, bool is_unix)
{
	tunnel_open(&tunnel, round_trip_ms, is_unix);
	start_alone_for("t = 4\n", "", tunnel.address);
}

static void
stop_behind_tunnel(void)
{
	tunnel_close(&tunnel);
	kill(alone.pid, SIGKILL);	/* a drain would wait for the clock */
	run_end(&alone);
	run_free(&alone);
}

static void
step_tunnel(void)
{
	clockhold_advance(TUNNEL_STEP_MS);
	web_expect_answer("OPTIONS /topics", NULL, NULL, 204, NULL);
	tunnel_step(&tunnel);
}

/* Returns the time until the answer began, by the held clock. */
static int
ask_through_tunnel(const char *line, int status)
{
	struct web web = send_request(line, *line == 'P' ? "a:1\nb:2\nc:3\nd:4\ne:5\n" : NULL);
	int waited_ms = 0;

	for (; wire_silent(web.fd, 0); waited_ms += TUNNEL_STEP_MS) {
		ck_assert_int_lt(waited_ms, 30000);
		step_tunnel();
	}
	ck_assert_msg(web_receive(&web) == status, "%s: %d after %d ms", line, web.status, waited_ms);
	web_close(&web);
	return waited_ms;
}

static const struct {
	int round_trip_ms;
	bool is_unix;
} tunnels[] = { { 150, false }, { 300, false }, { 600, false }, { 300, true } };

/* Each request goes first to a new gateway, and then to one with open connections. */
START_TEST(a_long_round_trip_is_not_taken_for_a_stuck_worker)
{
	static const char *const lines[] = { "POST /topics/t/0", "POST /topics/t?key_delim=:", "GET /topics",
		"GET /topics/t/records", "GET /topics/t/records?live=long-poll&offset=-1", "GET /topics/t/records?until=now",
		"GET /topics/t/records?since=1h&live=sse" };

	start_distant_broker();
	for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++) {
		start_behind_tunnel(tunnels[_i].round_trip_ms, tunnels[_i].is_unix);
		for (int round = 0; round < 2; round++) {
			ask_through_tunnel(lines[i], *lines[i] == 'P' ? 204 : 200);
			ck_assert_msg(tunnel.dropped == 0, "%s: the gateway dropped a connection", lines[i]);
			if (strstr(lines[i], "sse") != NULL)
				break;	/* the end of a stream drops its FETCH */
		}
		stop_behind_tunnel();
	}
	session_end();
}
END_TEST

START_TEST(a_stuck_worker_behind_a_tunnel_is_noticed)
{
	start_distant_broker();
	start_behind_tunnel(tunnels[_i].round_trip_ms, false);
	ask_through_tunnel("POST /topics/t/0", 204);
	for (int i = 0; i < tunnel.count; i++)
		tunnel.connections[i].is_stuck = true;
	ask_through_tunnel("GET /topics", 200);
	ck_assert_int_eq(tunnel.dropped, 1);
	for (int i = 0; i < 2; i++)
		broker_freeze(broker.workers[i]);
	ck_assert_int_le(ask_through_tunnel("GET /topics", 503), 4000);
	for (int i = 0; i < 2; i++)
		kill(broker.workers[i], SIGCONT);
	stop_behind_tunnel();
	session_end();
}
END_TEST

/* The stream describes the topic twice a second, and then needs a longer time to find the loss again. */
START_TEST(a_distant_stream_goes_on_beside_a_lost_segment)
{
	const struct broker_config config = { .topics = "t = 4\n", .log = "segment_bytes = 1KiB\n", .in_memory = true };
	char command[2 * BROKER_PATH_BYTES], seen[8192] = "";
	struct web stream;

	broker_start(&broker, &config);
	snprintf(command, sizeof(command), "export LOGBROKER_ADDR=unix:%s && seq 1000 | logbroker produce t/0 && "
	    "echo survivor | logbroker produce t/1", broker.unix_path);
	admin_run(&broker, command);
	broker_stop(&broker);
	admin_run(&broker, "rm data/t-0/00000000000000000000.log");
	broker_restart(&broker, &config);
	clockhold_stop();
	clockhold_preload();
	start_behind_tunnel(600, false);
	stream = send_request("GET /topics/t/records?offset=0:0,1:0&live=sse", NULL);
	for (int waited_ms = 0; strstr(seen, "survivor") == NULL; waited_ms += TUNNEL_STEP_MS) {
		ck_assert_msg(waited_ms < 30000, "%s", seen);
		step_tunnel();
		recv(stream.fd, seen, sizeof(seen) - 1, MSG_PEEK | MSG_DONTWAIT);
	}
	web_close(&stream);
	stop_behind_tunnel();
	session_end();
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("gateway_failures");
	TCase *failures = unit_add_case(suite, "failures", 120);

	tcase_add_test(failures, idle_followers_get_a_comment_or_204_and_a_stalled_body_408);
	tcase_add_test(failures, a_full_disk_gives_503_and_stores_nothing);
	tcase_add_loop_test(failures, an_unknown_outcome_gives_502, 0, 4);
	tcase_add_test(failures, a_stop_answers_what_was_sent_to_the_broker);
	tcase_add_test(failures, a_damaged_record_ends_the_answer_before_it);
	tcase_add_loop_test(failures, without_the_broker_streams_wait_and_others_get_503, 0, 2);
	tcase_add_test(failures, sighup_reloads_and_a_wrong_file_changes_nothing);
	tcase_add_loop_test(failures, a_reload_during_an_append_applies_to_the_next_batch, 0, 2);
	tcase_add_test(failures, a_stop_lets_a_reader_finish_its_answer);
	tcase_add_test(failures, only_the_client_above_max_connections_is_refused);
	tcase_add_test(failures, a_batch_above_the_brokers_frame_limit_is_split_unless_it_has_a_condition);
	tcase_add_loop_test(failures, a_conditional_append_that_fails_is_not_sent_again, 0, sizeof(failings) / sizeof(failings[0]));
	tcase_add_test(failures, followers_of_many_partitions_leave_connections_for_others);
	tcase_add_test(failures, text_that_is_compressed_wide_or_binary_is_refused);
	tcase_add_loop_test(failures, a_frozen_worker_stops_only_its_own_partitions, 0, 2);
	tcase_add_test(failures, a_followers_connection_that_has_answered_is_kept);
	tcase_add_test(failures, a_paused_partition_delays_no_other_append);
	tcase_add_test(failures, a_replay_from_a_slow_disk_delays_no_other_reader);
	tcase_add_test(failures, idle_connections_to_the_broker_are_closed_without_a_warning);
	tcase_add_loop_test(failures, a_long_round_trip_is_not_taken_for_a_stuck_worker, 0, sizeof(tunnels) / sizeof(tunnels[0]));
	tcase_add_loop_test(failures, a_stuck_worker_behind_a_tunnel_is_noticed, 0, 2);
	tcase_add_test(failures, a_distant_stream_goes_on_beside_a_lost_segment);
	return broker_main(suite);
}
