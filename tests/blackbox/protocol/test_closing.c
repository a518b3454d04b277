/* METADATA version 3 and the closing frame, byte by byte against a real broker. */
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "tests/kit/clockhold.h"
#include "tests/kit/session.h"

static struct wire_bytes out;
static int fd;

static void
send_out(void)
{
	session_send(fd, &out);
}

static void
expect_bytes(const char *hex)
{
	uint8_t expected[256], got[256];
	size_t size = unit_from_hex(hex, strlen(hex), expected);

	for (size_t have = 0; have < size;) {
		long n = wire_receive(fd, got + have, size - have, WIRE_DEADLINE_MS);

		ck_assert_int_gt(n, 0);
		have += (size_t)n;
	}
	ck_assert_mem_eq(got, expected, size);
}

static void
ask_metadata(int32_t id, int version)
{
	wire_put_metadata(&out, id, version, "t");
	send_out();
	ck_assert_int_eq(wire_expect(fd, id), WIRE_OK);
}

static void
start(const char *settings, int version)
{
	broker_start(&broker, &(struct broker_config){ .broker = settings, .topics = "t = 2\n" });
	broker.workers_may_die = true;
	fd = wire_connect_tcp(broker.port);
	ask_metadata(1, version);
}

static void
expect_end(void)
{
	ck_assert(wire_ended_orderly(fd, WIRE_DEADLINE_MS));
	close(fd);
	kill(broker.pid, SIGTERM);
	ck_assert_int_eq(broker_wait_exit(&broker, BROKER_STOP_MS), 0);
	broker_end(&broker);
}

START_TEST(version_3_reports_status_and_durable_end)
{
	char path[BROKER_PATH_BYTES];

	broker_start(&broker, &(struct broker_config){ .topics = "t = 1\n" });
	broker_stop(&broker);
	broker_partition_path(&broker, "t", 1, -1, path, sizeof(path));
	ck_assert_int_eq(symlink("/dev/null", path), 0);
	fd = session_reopen(&(struct broker_config){ .topics = "t = 2\n", .workers = 2,
	    .log = "segment_bytes = 1MiB\nvisibility = written\nflush_interval = 1h\n" });
	ck_assert_int_eq(wire_produce_one(fd, "t", 0, WIRE_FORCED, "a", 1, NULL), WIRE_OK);
	ck_assert_int_eq(wire_produce_one(fd, "t", 0, WIRE_WRITTEN, "b", 1, NULL), WIRE_OK);
	wire_put_metadata(&out, 6, 2, "t");
	wire_put_metadata(&out, 7, 3, "t");
	send_out();
	ck_assert_int_eq(wire_expect(fd, 6), WIRE_STORAGE_FAILURE);
	expect_bytes("00000058" "00000007" "0000" "00000001" "000174" "01" "000ffff8" "00000002"
	    "00000000" "0000000000000000" "0000000000000002" "00000000" "00" "0000000000000001"
	    "00000001" "ffffffffffffffff" "ffffffffffffffff" "00000001" "02" "ffffffffffffffff");
	session_close(fd);
}
END_TEST

START_TEST(older_versions_get_no_frame)
{
	start(NULL, _i);
	kill(broker.pid, SIGTERM);
	expect_end();
}
END_TEST

static bool
has_two_records(void *unused)
{
	int other = session_connect();
	int64_t end = wire_high_watermark(other, "t", 0);

	(void)unused;
	close(other);
	return end == 2;
}

START_TEST(the_frame_names_the_last_request_after_moves_and_with_ack_none)
{
	start("workers = 2\n", 3);
	for (int i = 0; i < 3; i++)
		wire_put_produce_one(&out, 0x10 + i, "t", i % 2, WIRE_NONE, "a", 1);
	wire_put_produce_one(&out, 0x13, "t", 0, WIRE_NONE, "half", 4);
	out.length -= 2;
	send_out();
	ck_assert(broker_wait(has_two_records, NULL, WIRE_DEADLINE_MS));
	session_settle("logbroker_requests_total", "api=\"produce\"", 3);
	kill(broker.pid, SIGTERM);
	expect_bytes("00000006" "00000012" "ffff");
	expect_end();
}
END_TEST

START_TEST(a_held_fetch_is_answered_before_the_frame)
{
	start(NULL, 3);
	wire_put_fetch(&out, 2, "t", 0, 0, 100, 60000, 1);
	wire_put_produce_one(&out, 3, "t", 0, WIRE_WRITTEN, "a", 1);
	send_out();
	session_settle("logbroker_fetch_held", NULL, 1);
	kill(broker.pid, SIGTERM);
	ck_assert_int_eq(wire_expect(fd, 2), WIRE_OK);
	expect_bytes("00000006" "00000002" "ffff");
	expect_end();
}
END_TEST

/* The worker of t/1 never takes the connection, so the supervisor has it when the broker stops. */
START_TEST(the_supervisor_sends_the_frame_for_a_connection_without_a_worker)
{
	pid_t worker;

	start("workers = 2\n", 3);
	ck_assert_int_eq(wire_produce_one(fd, "t", 0, WIRE_WRITTEN, "a", 1, NULL), WIRE_OK);
	worker = broker_worker_of(&broker, "t", 1);
	broker_freeze(worker);
	wire_put_produce_one(&out, 5, "t", 0, WIRE_WRITTEN, "b", 1);
	wire_put_produce_one(&out, 6, "t", 1, WIRE_WRITTEN, "c", 1);
	send_out();
	ck_assert_int_eq(wire_expect(fd, 5), WIRE_OK);
	kill(broker.pid, SIGTERM);
	ck_assert(broker_wait_log(&broker, "stopping", WIRE_DEADLINE_MS));
	kill(worker, SIGKILL);
	expect_bytes("00000006" "00000005" "ffff");
	ck_assert(wire_ended_orderly(fd, WIRE_DEADLINE_MS));
	close(fd);
	ck_assert_int_ge(broker_wait_exit(&broker, BROKER_STOP_MS), 0);
	broker_end(&broker);
}
END_TEST

static const struct {
	const char *settings, *sent, *frame;
} other_ends[] = {
	{ "idle_timeout = 2s\n", "", "0000000600000001ffff" },
	{ "request_timeout = 1s\n", "000000200001", "0000000600000001ffff" },
	{ NULL, "7fffffff", "0000000600000001fffe" },
};

START_TEST(timeouts_and_bad_lengths_end_with_the_frame)
{
	clockhold_stop();
	start(other_ends[_i].settings, 3);
	if (wire_put_hex(&out, other_ends[_i].sent) > 0)
		send_out();
	clockhold_resume();
	expect_bytes(other_ends[_i].frame);
	expect_end();
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("closing");
	TCase *tcase = unit_add_case(suite, "closing", UNIT_TIMEOUT_S);

	tcase_add_test(tcase, version_3_reports_status_and_durable_end);
	tcase_add_loop_test(tcase, older_versions_get_no_frame, 1, 3);
	tcase_add_test(tcase, the_frame_names_the_last_request_after_moves_and_with_ack_none);
	tcase_add_test(tcase, a_held_fetch_is_answered_before_the_frame);
	tcase_add_test(tcase, the_supervisor_sends_the_frame_for_a_connection_without_a_worker);
	tcase_add_loop_test(tcase, timeouts_and_bad_lengths_end_with_the_frame, 0, sizeof(other_ends) / sizeof(other_ends[0]));
	return broker_main(suite);
}
