/* The memory of serve stays bounded, and other clients are still served. */
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "tests/kafka/serve_kit.h"
#include "tests/kit/session.h"

enum { CLIENTS = 500, LIMIT_KIB = 256 * 1024, TINY_RECORDS = 200000 };

extern int __sanitizer_get_ownership(const void *) __attribute__((weak));	/* NOLINT(bugprone-reserved-identifier) */

static void
expect_bounded_memory(void)
{
	long peak_kib = session_read_peak_kib(serve_pid);

	if (__sanitizer_get_ownership != NULL)
		unit_skip("a sanitizer adds to the memory");
	else
		ck_assert_msg(peak_kib > 0 && peak_kib < LIMIT_KIB, "the peak is %ld KiB", peak_kib);
}

/* Each client sends as much as serve takes. Requests on `fd` make serve run the loop turns that read the data. */
static void
flood_with(int fd, const uint8_t *request, size_t bytes)
{
	size_t sent[CLIENTS] = { 0 };
	int clients[CLIENTS];

	for (int i = 0; i < CLIENTS; i++)
		clients[i] = serve_connect();
	for (int round = 0; round < 12; round++) {
		for (int i = 0; i < CLIENTS; i++) {
			ssize_t taken = send(clients[i], request + sent[i], bytes - sent[i], MSG_DONTWAIT | MSG_NOSIGNAL);

			sent[i] += taken > 0 ? (size_t)taken : 0;
		}
		ck_assert_int_eq(wire_produce_one(fd, "unknown", 0, WIRE_WRITTEN, "a", 1, NULL), WIRE_UNKNOWN_TOPIC_OR_PARTITION);
	}
}

/* Returns serve's peak memory after `count` rounds. */
static long
write_rounds(int fd, int count)
{
	for (int i = 0; i < count; i++)
		ck_assert_int_eq(wire_produce_one(fd, "t", 0, WIRE_WRITTEN, "x", 1, NULL), WIRE_OK);
	return session_read_peak_kib(serve_pid);
}

/* librdkafka notes each pause and resume. If those notes stayed, they would take 250 bytes for each round. */
START_TEST(the_rounds_of_a_shared_serve_leave_nothing_in_memory)
{
	int fd = serve_start("--shared");
	long before_kib = write_rounds(fd, 100);

	if (__sanitizer_get_ownership != NULL)
		unit_skip("a sanitizer adds to the memory");
	else
		ck_assert_int_lt(write_rounds(fd, 6000) - before_kib, 750);
}
END_TEST

START_TEST(readers_that_do_not_read_take_bounded_memory)
{
	static char value[50000];
	int fd = serve_start(NULL);

	memset(value, 'x', sizeof(value) - 1);
	for (int i = 0; i < 40; i++)
		ck_assert_int_eq(wire_produce_one(fd, "t", 0, WIRE_NONE, value, sizeof(value), NULL), WIRE_OK);
	serve_expect_stored(fd, value, 40);
	for (int i = 0; i < CLIENTS; i++) {
		int reader = serve_connect();

		serve_send_fetch(reader, 0);
		ck_assert(!wire_silent(reader, WIRE_DEADLINE_MS));
	}
	serve_send_fetch(fd, 40);
	serve_expect_fetched(fd, WIRE_OK, value);
	expect_bounded_memory();
}
END_TEST

START_TEST(stalled_readers_of_a_large_record_make_room_for_others)
{
	static char value[4000000];

	memset(value, 'x', sizeof(value) - 1);
	serve_configure("max.message.bytes=5000000", "request_timeout = 600s");
	serve_expect_stored(serve_start(NULL), value, 0);
	for (int i = 0; i < 8; i++) {
		int reader = serve_connect();

		serve_send_fetch(reader, 0);
		ck_assert(!wire_silent(reader, WIRE_DEADLINE_MS));
	}
	ck_assert(serve_has_logged("its answer stays unread"));
}
END_TEST

START_TEST(incomplete_requests_take_bounded_memory)
{
	static uint8_t request[1000000];
	int fd = serve_start(NULL);

	wire_set_i32(request, sizeof(request));
	flood_with(fd, request, sizeof(request));
	ck_assert_int_eq(wire_produce_one(fd, "t", 0, WIRE_WRITTEN, request, 100000, NULL), WIRE_OK);
	expect_bounded_memory();
}
END_TEST

START_TEST(tiny_records_take_bounded_memory_while_kafka_is_away)
{
	static struct wire_record records[TINY_RECORDS];
	struct wire_bytes request = { 0 };
	int fd;

	serve_configure("", "drain_timeout = 10ms");
	serve_expect_stored(fd = serve_start(NULL), "a", 0);
	rd_kafka_mock_broker_set_down(cluster, 1);
	rd_kafka_mock_broker_set_down(cluster, 2);
	for (int i = 0; i < TINY_RECORDS; i++)
		records[i] = (struct wire_record){ "x", 1 };
	wire_put_produce(&request, 1, "t", 0, WIRE_WRITTEN, records, TINY_RECORDS);
	flood_with(fd, request.data, request.length);
	expect_bounded_memory();
	wire_bytes_free(&request);
}
END_TEST

/* The clock of serve cannot be held. Returns false if this process was stalled for nearly the timeout of 1 s. */
static bool
send_slowly(int slow, int trickling, const struct wire_bytes *request)
{
	enum { STEPS = 8, STEP_BYTES = 5000, PAUSE_US = 200000, LONGEST_MS = 900 };
	int64_t before_ms = wire_now_ms();

	for (size_t step = 0; step < STEPS; step++) {
		size_t at = step * STEP_BYTES;
		int64_t began_ms = wire_now_ms();
		int code = wire_send(slow, request->data + at, step + 1 < STEPS ? STEP_BYTES : request->length - at);

		if (wire_now_ms() - before_ms > LONGEST_MS)
			return false;
		ck_assert_int_eq(code, 0);
		before_ms = began_ms;
		wire_send(trickling, request->data + step, 1);
		usleep(step + 1 < STEPS ? PAUSE_US : 0);
	}
	return true;
}

START_TEST(a_slow_request_arrives_and_a_trickle_is_closed)
{
	static char value[8 * 5000];
	struct wire_bytes request = { 0 };
	int slow, trickling;

	serve_configure("", "request_timeout = 1s");
	slow = serve_start(NULL);
	wire_put_produce_one(&request, 1, "t", 0, WIRE_WRITTEN, value, sizeof(value));
	while (!send_slowly(slow, trickling = serve_connect(), &request))
		slow = serve_connect();
	ck_assert_int_eq(wire_expect(slow, 1), WIRE_OK);
	ck_assert(wire_ended(trickling, WIRE_DEADLINE_MS));
	wire_bytes_free(&request);
}
END_TEST

static bool
has_logged(void *text)
{
	return serve_has_logged(text);
}

static int
connect_tcp(void)
{
	static char prefix[] = "listen=127.0.0.1:";
	char line[1024], *at = NULL;
	FILE *log;

	ck_assert(broker_wait(has_logged, prefix, WIRE_DEADLINE_MS));
	log = fopen("log", "r");
	ck_assert_ptr_nonnull(log);
	while (at == NULL && fgets(line, sizeof(line), log) != NULL)
		at = strstr(line, prefix);
	fclose(log);
	ck_assert_ptr_nonnull(at);
	return wire_connect_tcp((int)strtol(at + strlen(prefix), NULL, 10));
}

START_TEST(a_vanished_reader_is_closed)
{
	static const char ini[] =
	    "[topics]\nt = 4\n[broker]\nlisten = 127.0.0.1:0, unix:/proc/self/cwd/socket\nrequest_timeout = 300ms\n";
	int fd, reader;

	procs_write_file("broker.ini", ini, strlen(ini));
	fd = serve_start(NULL);
	reader = connect_tcp();
	serve_expect_stored(fd, "a", 0);
	/* The socket now drops all incoming packets. */
	ck_assert_int_eq(setsockopt(reader, IPPROTO_IP, IP_MINTTL, &(int){ 255 }, sizeof(int)), 0);
	serve_send_fetch(reader, 0);
	ck_assert(broker_wait(has_logged, (char[]){ "its answer stays unacknowledged" }, WIRE_DEADLINE_MS));
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("serve");
	TCase *tests = serve_add_case(suite, "limits");

	tcase_add_test(tests, the_rounds_of_a_shared_serve_leave_nothing_in_memory);
	tcase_add_test(tests, readers_that_do_not_read_take_bounded_memory);
	tcase_add_test(tests, stalled_readers_of_a_large_record_make_room_for_others);
	tcase_add_test(tests, incomplete_requests_take_bounded_memory);
	tcase_add_test(tests, tiny_records_take_bounded_memory_while_kafka_is_away);
	tcase_add_test(tests, a_slow_request_arrives_and_a_trickle_is_closed);
	tcase_add_test(tests, a_vanished_reader_is_closed);
	return unit_run(suite);
}
