/* The memory of serve stays bounded, and other clients are still served. */
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "tests/kafka/serve_kit.h"

enum { CLIENTS = 500, LIMIT_KIB = 256 * 1024, TINY_RECORDS = 200000 };

extern int __sanitizer_get_ownership(const void *) __attribute__((weak));	/* NOLINT(bugprone-reserved-identifier) */

static void
expect_bounded_memory(void)
{
	char line[256];
	long peak_kib = 0;
	FILE *status;

	snprintf(line, sizeof(line), "/proc/%d/status", (int)serve_pid);
	status = fopen(line, "r");
	ck_assert_ptr_nonnull(status);
	while (fgets(line, sizeof(line), status) != NULL)
		if (strncmp(line, "VmHWM:", 6) == 0)
			peak_kib = strtol(line + 6, NULL, 10);
	fclose(status);
	if (__sanitizer_get_ownership != NULL)
		unit_skip("a sanitizer adds to the memory");
	else
		ck_assert_msg(peak_kib > 0 && peak_kib < LIMIT_KIB, "the peak is %ld KiB", peak_kib);
}

/* Each client sends as much as serve takes. Requests on `fd` give serve the turns to read it. */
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

int
main(void)
{
	Suite *suite = suite_create("serve");
	TCase *tests = serve_add_case(suite, "limits");

	tcase_add_test(tests, readers_that_do_not_read_take_bounded_memory);
	tcase_add_test(tests, stalled_readers_of_a_large_record_make_room_for_others);
	tcase_add_test(tests, incomplete_requests_take_bounded_memory);
	tcase_add_test(tests, tiny_records_take_bounded_memory_while_kafka_is_away);
	return unit_run(suite);
}
