/* The servers' timeouts measure silence, not size, and a full buffer slows producers instead of closing them. */
#include <arpa/inet.h>
#include <netinet/in.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include "tests/kit/clockhold.h"
#include "tests/kit/runtool.h"
#include "tests/kit/web.h"

enum { MIB = 1024 * 1024, RECORD_BYTES = 7000000, MBIT_BYTES = 125000, NARROW_BYTES = 32 * 1024 };

static char record[RECORD_BYTES];
static int near;	/* a fast client in the worker of t/0 */

static void
start(struct broker_config config)
{
	clockhold_stop();
	clockhold_resume();
	config.in_memory = true;
	near = session_open(&config);
	clockhold_stop();
}

static void
finish(void)
{
	clockhold_resume();
	session_close(near);
}

/* Moves the clock, and lets the servers run their timers. */
static void
pass_ms(int ms)
{
	clockhold_advance(ms);
	for (int turn = 0; turn < 2; turn++)
		ck_assert_int_ge(wire_high_watermark(near, "t", 0), 0);
	if (broker.gateway_port != 0)
		web_expect_answer("GET /nothing", NULL, NULL, 404, NULL);
}

static void
expect_metric(const char *name, double value)
{
	ck_assert_msg(broker_wait_metric(&broker, name, NULL, value, WIRE_DEADLINE_MS),
	    "%s is %g", name, broker_metric(&broker, name, NULL));
}

static int
narrow(int fd)
{
	ck_assert_int_eq(setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &(int){ NARROW_BYTES }, sizeof(int)), 0);
	return fd;
}

static void
read_slowly(int fd, size_t bytes)
{
	static char piece[MBIT_BYTES];

	for (size_t got = 0; got < bytes;) {
		long n = wire_receive(fd, piece, MIN(MBIT_BYTES - got % MBIT_BYTES, bytes - got), WIRE_DEADLINE_MS);

		ck_assert_msg(n > 0, "cut after %zu bytes", got);
		got += (size_t)n;
		if (got % MBIT_BYTES == 0)
			pass_ms(1000);
	}
}

/* In one of the rows, the connection moves to the other worker. */
START_TEST(a_large_record_arrives_at_1_mbit)
{
	struct wire_bytes request = { 0 };
	int fd;

	start((struct broker_config){ .topics = "t = 2\n" });
	fd = session_connect();
	ck_assert_int_eq(wire_produce_one(fd, "t", _i, WIRE_WRITTEN, "a", 1, NULL), 0);
	ck_assert_int_eq(wire_produce_one(near, "t", 0, WIRE_WRITTEN, "a", 1, NULL), 0);
	wire_put_produce_one(&request, 1, "t", 0, WIRE_WRITTEN, record, RECORD_BYTES);
	for (size_t at = 0; at < request.length; at += MBIT_BYTES) {
		ck_assert_int_eq(wire_send(fd, request.data + at, MIN(MBIT_BYTES, request.length - at)), 0);
		pass_ms(1000);
	}
	ck_assert_int_eq(wire_expect(fd, 1), 0);
	wire_bytes_free(&request);
	close(fd);
	finish();
}
END_TEST

START_TEST(a_request_for_another_worker_waits_for_a_slow_answer)
{
	enum { ANSWER_BYTES = 4 + 4 + 2 + 8 + 4 + 8 + RECORD_BYTES };
	struct wire_bytes requests = { 0 };
	int fd;

	start((struct broker_config){ .topics = "t = 2\n", .broker = "request_timeout = 10s\n" });
	ck_assert_int_eq(wire_produce_one(near, "t", 0, WIRE_WRITTEN, record, RECORD_BYTES, NULL), 0);
	fd = narrow(session_connect());
	wire_put_fetch_v1(&requests, 1, "t", 0, 0, WIRE_PAYLOAD_MAX);
	wire_put_produce_one(&requests, 2, "t", 1, WIRE_WRITTEN, record, 100);
	ck_assert_int_eq(wire_send(fd, requests.data, requests.length - 1), 0);
	ck_assert(!wire_silent(fd, WIRE_DEADLINE_MS));
	ck_assert_int_eq(wire_send(fd, requests.data + requests.length - 1, 1), 0);
	read_slowly(fd, ANSWER_BYTES);
	ck_assert_int_eq(wire_expect(fd, 2), 0);
	wire_bytes_free(&requests);
	close(fd);
	finish();
}
END_TEST

START_TEST(trickling_clients_are_closed_while_others_are_served)
{
	enum { CLIENTS = 1000 };
	static const uint8_t length[] = { 0, 0x10, 0, 0 };
	struct rlimit files;
	int fds[CLIENTS];

	ck_assert_int_eq(getrlimit(RLIMIT_NOFILE, &files), 0);
	files.rlim_cur = files.rlim_max;
	ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &files), 0);
	start((struct broker_config){ .broker = "request_timeout = 5s\n" });
	for (int i = 0; i < CLIENTS; i++) {
		fds[i] = session_connect();
		ck_assert_int_eq(wire_send(fds[i], length, sizeof(length)), 0);
	}
	expect_metric("logbroker_buffered_bytes", CLIENTS * sizeof(length));
	for (int second = 0; second < 6; second++) {
		for (int i = 0; i < CLIENTS; i++)
			wire_send(fds[i], record, 1);
		ck_assert_int_eq(wire_produce_one(near, "t", 0, WIRE_WRITTEN, record, 100000, NULL), 0);
		pass_ms(1000);
	}
	expect_metric("logbroker_connections_timed_out_total", CLIENTS);
	ck_assert(broker_wait_log(&broker, "disconnected 127.0.0.1:", WIRE_DEADLINE_MS));
	ck_assert_int_eq(broker_count_log(&broker, "sent less than 4 KiB of its request"), 1);
	session_disconnect(fds, CLIENTS);
	finish();
}
END_TEST

/* ---- readers that vanish ---- */

/* Makes the socket drop all incoming packets, so that it acknowledges nothing. */
static void
vanish(int fd)
{
	ck_assert_int_eq(setsockopt(fd, IPPROTO_IP, IP_MINTTL, &(int){ 255 }, sizeof(int)), 0);
}

static bool
logs_disconnect(void *unused)
{
	(void)unused;
	pass_ms(100);
	return broker_count_log(&broker, "disconnected") > 0;
}

/* The whole answer fits into the broker's socket, so only TCP shows the difference. */
START_TEST(a_vanished_reader_is_closed_and_a_pausing_one_is_not)
{
	enum { PAUSED_BYTES = 4 * NARROW_BYTES };
	struct wire_bytes request = { 0 };
	int pausing, vanishing;

	start((struct broker_config){ .broker = "request_timeout = 1s\n" });
	ck_assert_int_eq(wire_produce_one(near, "t", 0, WIRE_WRITTEN, record, PAUSED_BYTES, NULL), 0);
	pausing = narrow(session_connect());
	wire_put_fetch_v1(&request, 1, "t", 0, 0, MIB);
	session_send(pausing, &request);
	vanishing = session_connect();
	wire_put_fetch(&request, 1, "t", 0, 1, MIB, 60000, 1);
	session_send(vanishing, &request);
	expect_metric("logbroker_fetch_held", 1);
	vanish(vanishing);
	ck_assert_int_eq(wire_produce_one(near, "t", 0, WIRE_WRITTEN, "a", 1, NULL), 0);
	ck_assert(broker_wait(logs_disconnect, NULL, WIRE_DEADLINE_MS));
	expect_metric("logbroker_connections", 2);
	ck_assert_int_eq(wire_expect(pausing, 1), 0);
	ck_assert_int_eq(wire_high_watermark(pausing, "t", 0), 2);
	close(pausing);
	wire_close_reset(vanishing);
	finish();
}
END_TEST

START_TEST(a_vanished_event_stream_is_closed)
{
	struct web stream;

	if (!session_need_gateway())
		return;
	start((struct broker_config){ .broker = "request_timeout = 1s\n", .gateway = "" });
	stream = web_require_stream("GET /topics/t/0?live=sse&offset=now", NULL);
	web_expect_event(&stream, "control", 0, "upToDate");
	vanish(stream.fd);
	ck_assert_int_eq(wire_produce_one(near, "t", 0, WIRE_WRITTEN, "a", 1, NULL), 0);
	ck_assert(broker_wait(logs_disconnect, NULL, WIRE_DEADLINE_MS));
	expect_metric("logbroker_gateway_connections", 0);
	web_close(&stream);
	finish();
}
END_TEST

/* ---- a gateway with a slow link to its broker ---- */

enum { ENDS_MAX = 32 };

static struct run gateway;
static struct pollfd ends[ENDS_MAX];	/* the listener, the awaited HTTP client, then pairs of sockets */
static nfds_t end_count = 2;

static bool
is_gateway_ready(void *unused)
{
	static const char ready[] = "ready: listen=127.0.0.1:";
	char log[4096] = "";

	(void)unused;
	if (pread(gateway.errors, log, sizeof(log) - 1, 0) <= 0 || strstr(log, " pid=") == NULL)
		return false;
	broker.gateway_port = (int)strtol(strstr(log, ready) + strlen(ready), NULL, 10);
	return true;
}

static void
start_far_gateway(void)
{
	static const char settings[] = "[broker]\ndata_dir = /unused\n[gateway]\nlisten = 127.0.0.1:0\n[topics]\nt = 1\n";
	struct sockaddr_in address = { .sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
	char program[BROKER_PATH_BYTES], path[2 * BROKER_PATH_BYTES], command[3 * BROKER_PATH_BYTES];

	ends[0] = (struct pollfd){ .fd = narrow(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)), .events = POLLIN };
	ck_assert_int_eq(bind(ends[0].fd, (struct sockaddr *)&address, sizeof(address)), 0);
	ck_assert_int_eq(listen(ends[0].fd, ENDS_MAX), 0);
	ck_assert_int_eq(getsockname(ends[0].fd, (struct sockaddr *)&address, &(socklen_t){ sizeof(address) }), 0);
	snprintf(path, sizeof(path), "%s/far.ini", broker.directory);
	procs_write_file(path, settings, strlen(settings));
	snprintf(command, sizeof(command), "-f %s -b 127.0.0.1:%d", path, ntohs(address.sin_port));
	broker_build_path("loggateway", program, sizeof(program));
	clockhold_preload();
	run_start_program(&gateway, program, command, -1, -1);
	ck_assert(broker_wait(is_gateway_ready, NULL, WIRE_DEADLINE_MS));
}

/* Returns the bytes that it has passed on. */
static size_t
relay_piece(nfds_t from)
{
	static char piece[NARROW_BYTES];
	ssize_t n = ends[from].revents != 0 ? recv(ends[from].fd, piece, sizeof(piece), 0) : 0;

	if (n > 0)
		wire_send(ends[from ^ 1].fd, piece, (size_t)n);
	else if (ends[from].revents != 0)
		ends[from].fd = ~ends[from].fd;
	return (size_t)MAX(n, 0);
}

/* Relays 1 Mbit for each second of the clock, until the client has its answer. */
static void
expect_relayed(struct web *web, int status)
{
	size_t bytes = 0;

	ends[1] = (struct pollfd){ .fd = web->fd, .events = POLLIN };
	while (poll(ends, end_count, WIRE_DEADLINE_MS) > 0 && ends[1].revents == 0) {
		for (nfds_t i = 2; i < end_count; i++)
			bytes += relay_piece(i);
		for (; bytes >= MBIT_BYTES; bytes -= MBIT_BYTES)
			pass_ms(1000);
		if (ends[0].revents != 0) {
			ck_assert_uint_lt(end_count, ENDS_MAX);
			ends[end_count++] = (struct pollfd){ .fd = accept(ends[0].fd, NULL, NULL), .events = POLLIN };
			ends[end_count++] = (struct pollfd){ .fd = session_connect(), .events = POLLIN };
		}
	}
	web_expect(web, status, NULL);
}

START_TEST(the_gateway_waits_for_a_slow_link_but_not_for_a_silent_one)
{
	struct web web;

	if (!session_need_gateway())
		return;
	start((struct broker_config){ 0 });
	start_far_gateway();
	web = web_open();
	memset(record, 'x', sizeof(record));
	ck_assert_int_eq(web_send(&web, "POST /topics/t/0", NULL, record, RECORD_BYTES), 0);
	expect_relayed(&web, 204);
	ck_assert_int_eq(web_send(&web, "GET /topics/t/0?offset=0", NULL, NULL, 0), 0);
	expect_relayed(&web, 200);
	ck_assert_uint_ge(web.body.length, RECORD_BYTES);
	ck_assert_int_eq(web_send(&web, "POST /topics/t/0", NULL, "a", 1), 0);
	expect_relayed(&web, 204);
	ck_assert_int_eq(web_send(&web, "POST /topics/t/0", NULL, "b", 1), 0);
	ck_assert_int_gt(poll(ends + 2, end_count - 2, WIRE_DEADLINE_MS), 0);
	for (int second = 0; second < 32; second++)
		pass_ms(1000);
	web_expect(&web, 502, NULL);
	web_close(&web);
	clockhold_resume();
	kill(gateway.pid, SIGTERM);
	run_end(&gateway);
	run_free(&gateway);
	finish();
}
END_TEST

/* ---- a full buffer ---- */

enum { PRODUCERS = 60 };

/* Each producer sends what its socket takes. Returns true if any did. */
static bool
push(const int *fds, size_t *sent, const struct wire_bytes *request)
{
	bool moved = false;

	for (int i = 0; i < PRODUCERS; i++) {
		ssize_t n = send(fds[i], request->data + sent[i], request->length - sent[i], MSG_DONTWAIT | MSG_NOSIGNAL);

		sent[i] += (size_t)MAX(n, 0);
		moved |= n > 0;
	}
	return moved;
}

/* In row 0 the disk holds a roll. In row 1 it works, but stalled senders of the largest frames come first. */
START_TEST(producers_of_large_batches_are_slowed_and_not_closed)
{
	struct wire_bytes request = { 0 };
	struct wire_fetched fetched;
	size_t sent[PRODUCERS] = { 0 };
	int fds[PRODUCERS], stalled[4], stalled_count = _i * 4;

	clockhold_stop();
	procs_start_with_badsync(&broker, &(struct broker_config){ .topics = "t = 2\n", .workers = 1, .in_memory = true,
	    .broker = _i == 0 ? "buffer_bytes = 32MiB\nrequest_timeout = 2s\n" : "buffer_bytes = 32MiB\n",
	    .log = _i == 0 ? "segment_bytes = 8MiB\nvisibility = written\n" : "segment_bytes = 8MiB\n" });
	near = session_connect();
	procs_let_barriers(&broker, _i == 0 ? "hold" : "work");
	wire_put_produce_one(&request, 1, "t", 1, WIRE_WRITTEN, record, RECORD_BYTES);
	for (int i = 0; i < stalled_count; i++) {
		stalled[i] = session_connect();
		ck_assert_int_eq(wire_send(stalled[i], request.data, i < 3 ? 5 * MIB + MIB / 2 : NARROW_BYTES), 0);
	}
	wire_bytes_free(&request);
	wire_put_produce_one(&request, 1, "t", 1, WIRE_WRITTEN, record, MIB);
	for (int i = 0; i < PRODUCERS; i++)
		fds[i] = session_connect();
	for (int turn = 0; push(fds, sent, &request) || turn < 40; turn++)
		pass_ms(turn < 40 ? 100 : 0);
	ck_assert_int_eq(wire_produce_one(near, "t", 0, WIRE_WRITTEN, record, 60000, NULL), 0);
	ck_assert_int_eq(wire_fetch(near, "t", 0, 0, MIB, 0, 0, &fetched), 0);
	wire_fetched_free(&fetched);
	procs_let_barriers(&broker, "work");
	for (int i = 0; i < PRODUCERS; i++) {
		while (wire_silent(fds[i], 1))
			pass_ms(push(fds, sent, &request) ? 0 : 2);
		ck_assert_int_eq(wire_expect(fds[i], 1), 0);
	}
	wire_bytes_free(&request);
	session_disconnect(fds, PRODUCERS);
	session_disconnect(stalled, stalled_count);
	finish();
}
END_TEST

/* The trickling clients fill more than half of the buffer. Each then gets a turn to send, and does not use it. */
START_TEST(trickling_clients_delay_a_large_batch_only_briefly)
{
	enum { CLIENTS = 200, PART_BYTES = 90000 };
	struct wire_bytes request = { 0 };
	int fds[CLIENTS], fd;

	start((struct broker_config){ .workers = 1, .broker = "buffer_bytes = 32MiB\n" });
	wire_put_produce_one(&request, 1, "t", 0, WIRE_WRITTEN, record, RECORD_BYTES);
	for (int i = 0; i < CLIENTS; i++) {
		fds[i] = session_connect();
		ck_assert_int_eq(wire_send(fds[i], request.data, PART_BYTES), 0);
	}
	ck_assert(broker_wait_metric_least(&broker, "logbroker_buffered_bytes", NULL, 16 * MIB + 1, WIRE_DEADLINE_MS));
	for (int i = 0; i < CLIENTS; i++)
		ck_assert_int_eq(wire_send(fds[i], record, 1), 0);
	wire_bytes_free(&request);
	fd = session_connect();
	ck_assert_int_eq(wire_high_watermark(fd, "t", 0), 0);	/* the connection reaches the worker before the clock moves */
	wire_put_produce_one(&request, 1, "t", 0, WIRE_WRITTEN, record, PART_BYTES);
	session_send(fd, &request);
	for (int second = 0; second < 15; second++)
		pass_ms(1000);
	ck_assert_msg(!wire_silent(fd, WIRE_DEADLINE_MS), "the batch still waits");
	ck_assert_int_eq(wire_expect(fd, 1), 0);
	close(fd);
	session_disconnect(fds, CLIENTS);
	finish();
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("slow_clients");
	TCase *tests = unit_add_case(suite, "slow", 120);

	tcase_add_loop_test(tests, a_large_record_arrives_at_1_mbit, 0, 2);
	tcase_add_test(tests, a_request_for_another_worker_waits_for_a_slow_answer);
	tcase_add_test(tests, trickling_clients_are_closed_while_others_are_served);
	tcase_add_test(tests, a_vanished_reader_is_closed_and_a_pausing_one_is_not);
	tcase_add_test(tests, a_vanished_event_stream_is_closed);
	tcase_add_test(tests, the_gateway_waits_for_a_slow_link_but_not_for_a_silent_one);
	tcase_add_loop_test(tests, producers_of_large_batches_are_slowed_and_not_closed, 0, 2);
	tcase_add_test(tests, trickling_clients_delay_a_large_batch_only_briefly);
	return broker_main(suite);
}
