/* PRODUCE version 3 against a real worker, whose flushes the test holds. */
#include <signal.h>
#include <sys/socket.h>
#include <unistd.h>

#include "tests/kit/clockhold.h"
#include "tests/kit/session.h"

enum { DECLINED = 9, LARGE_BYTES = 600 * 1024, LARGE_MAX = 26, MARKER_ID = 1000 };

static int fd;

/* Also enables the closing frame. */
static void
start_held(const char *log)
{
	struct wire_bytes request = { 0 };

	procs_start_with_badsync(&broker, &(struct broker_config){ .topics = "t = 2\n", .workers = 1, .log = log,
	    .broker = "drain_timeout = 100s\n", .in_memory = true });
	fd = session_connect();
	wire_put_metadata(&request, 0, 3, "t");
	session_send(fd, &request);
	ck_assert_int_eq(wire_expect(fd, 0), WIRE_OK);
	procs_let_barriers(&broker, "hold");
}

static void
send_record(int version, int32_t id, int32_t partition, int ack, size_t bytes)
{
	static char payload[LARGE_BYTES];
	struct wire_bytes request = { 0 };

	wire_put_produce_one(&request, id, "t", partition, ack, payload, bytes);
	wire_set_i16(request.data + 6, version);
	session_send(fd, &request);
}

/* Returns the next answer without its body. `offset` gets its base offset, or -1. */
static struct wire_answer
read_answer(int64_t *offset)
{
	struct wire_answer answer, head;

	ck_assert_int_eq(wire_read_answer(fd, &answer, WIRE_DEADLINE_MS), 0);
	head = (struct wire_answer){ .id = answer.id, .error = answer.error };
	*offset = answer.error == WIRE_OK ? wire_get_i64(answer.body) : -1;
	wire_answer_free(&answer);
	return head;
}

static void
expect_stored(int32_t id, int64_t offset)
{
	int64_t got;

	ck_assert_int_eq(read_answer(&got).id, id);
	ck_assert_int_eq(got, offset);
}

static void
expect_closing_frame(int32_t last_executed)
{
	int64_t offset;
	struct wire_answer frame = read_answer(&offset);

	ck_assert_int_eq(frame.error, -1);
	ck_assert_int_eq(frame.id, last_executed);
	ck_assert(wire_ended_orderly(fd, WIRE_DEADLINE_MS));
	close(fd);
}

/* Leaves requests 1 and 3 unanswered. Request 1 has this version, and waits for its flush. */
static void
overtake_a_flush(int version)
{
	start_held("visibility = written\n");
	send_record(version, 1, 0, WIRE_FORCED, 1);
	procs_wait_held(&broker);
	/* The worker reads these together, so it takes one reply from the middle of its list and one from the end. */
	broker_freeze_worker(&broker, broker.workers[0]);
	send_record(3, 2, 1, WIRE_WRITTEN, 1);
	send_record(1, 3, 1, WIRE_WRITTEN, 1);
	send_record(3, 4, 1, WIRE_WRITTEN, 1);
	broker_thaw_worker(&broker, broker.workers[0]);
	expect_stored(2, 0);
	expect_stored(4, 2);
}

static void
finish_the_flush(void)
{
	procs_let_barriers(&broker, "work");
	expect_stored(1, 0);
	expect_stored(3, 1);
}

START_TEST(only_version_3_overtakes_and_all_are_executed_in_order)
{
	struct wire_bytes request = { 0 };

	overtake_a_flush(_i == 0 ? 1 : 3);
	wire_put_fetch_v1(&request, 5, "t", 0, 1, 100);
	session_send(fd, &request);
	send_record(3, 6, 1, WIRE_WRITTEN, 1);
	finish_the_flush();
	ck_assert_int_eq(wire_expect(fd, 5), WIRE_OK);
	expect_stored(6, 3);
	session_close(fd);
}
END_TEST

START_TEST(a_refusal_overtakes_too)
{
	overtake_a_flush(3);
	send_record(3, 5, 2, WIRE_WRITTEN, 1);
	ck_assert_int_eq(wire_expect(fd, 5), WIRE_UNKNOWN_TOPIC_OR_PARTITION);
	send_record(3, 6, 1, WIRE_NONE, 1);
	ck_assert_int_eq(wire_expect(fd, 6), WIRE_CORRUPT_REQUEST);
	finish_the_flush();
	ck_assert_int_eq(wire_high_watermark(fd, "t", 1), 3);
	session_close(fd);
}
END_TEST

START_TEST(a_failed_flush_is_answered_after_those_that_overtook_it)
{
	overtake_a_flush(3);
	procs_let_barriers(&broker, "fail");
	ck_assert_int_eq(wire_expect(fd, 1), WIRE_STORAGE_FAILURE);
	expect_stored(3, 1);
	close(fd);
	broker_kill(&broker);
	broker_end(&broker);
}
END_TEST

START_TEST(the_closing_frame_follows_all_answers_and_names_the_last_request)
{
	overtake_a_flush(3);
	kill(broker.pid, SIGTERM);
	ck_assert(broker_wait_log(&broker, "stopping", WIRE_DEADLINE_MS));
	finish_the_flush();
	expect_closing_frame(4);
	ck_assert_int_eq(broker_wait_exit(&broker, BROKER_STOP_MS), 0);
	broker_end(&broker);
}
END_TEST

START_TEST(a_client_that_stops_sending_gets_its_pending_answers)
{
	overtake_a_flush(3);
	shutdown(fd, SHUT_WR);
	finish_the_flush();
	expect_closing_frame(4);
	session_end();
}
END_TEST

START_TEST(the_pending_answers_of_a_reset_connection_reach_no_other)
{
	overtake_a_flush(3);
	wire_close_reset(fd);
	fd = session_connect();
	send_record(3, 5, 0, WIRE_FORCED, 1);
	send_record(3, 6, 1, WIRE_WRITTEN, 1);
	expect_stored(6, 3);
	procs_let_barriers(&broker, "work");
	expect_stored(5, 1);
	session_settle("logbroker_connections", NULL, 1);
	session_close(fd);
}
END_TEST

/*
 * Sends a large record to partition 0, with its offset as its id, and then a small one to partition 1. Reads up to the answer to
 * the small one. Returns false if the large one was declined.
 */
static bool
offer_large(int32_t id, int32_t *acknowledged)
{
	struct wire_answer answer;
	bool is_accepted = true;
	int64_t offset;

	send_record(3, id, 0, WIRE_WRITTEN, LARGE_BYTES);
	send_record(3, MARKER_ID, 1, WIRE_WRITTEN, 1);
	while ((answer = read_answer(&offset)).id != MARKER_ID) {
		if (answer.error == DECLINED && answer.id == id)
			is_accepted = false;
		else
			ck_assert_int_eq(offset, (*acknowledged)++);
	}
	ck_assert_int_eq(offset, id);
	return is_accepted;
}

/* With small segments, the room behind a roll runs out. A large one holds LARGE_MAX records, so pacing comes first. */
START_TEST(a_decline_stores_counts_and_logs_nothing)
{
	int32_t accepted = 0, acknowledged = 0;
	long lines;

	clockhold_stop();
	start_held(_i == 0 ? "segment_bytes = 1MiB\nvisibility = written\n" : "segment_bytes = 16MiB\nvisibility = written\n");
	lines = broker_count_log(&broker, " worker");
	while (offer_large(accepted, &acknowledged)) {
		ck_assert_int_lt(++accepted, LARGE_MAX);
		for (; _i == 1 && acknowledged < accepted; acknowledged++)
			expect_stored(acknowledged, acknowledged);
	}
	ck_assert_int_eq(broker_count_log(&broker, " worker"), lines);
	send_record(1, accepted++, 0, WIRE_WRITTEN, LARGE_BYTES);
	procs_let_barriers(&broker, "work");
	clockhold_resume();
	for (; acknowledged < accepted; acknowledged++)
		expect_stored(acknowledged, acknowledged);
	/* Each large record has a small one, and start_held has sent METADATA. */
	ck_assert_double_eq(broker_metric(&broker, "logbroker_requests_total", NULL), 2 * accepted + 1);
	ck_assert_double_eq(broker_metric(&broker, "logbroker_request_duration_seconds_count", "produce"), 2 * accepted);
	ck_assert_int_eq(wire_high_watermark(fd, "t", 0), accepted);
	session_close(fd);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("unordered");
	TCase *tests = unit_add_case(suite, "unordered", UNIT_TIMEOUT_S);

	tcase_add_loop_test(tests, only_version_3_overtakes_and_all_are_executed_in_order, 0, 2);
	tcase_add_test(tests, a_refusal_overtakes_too);
	tcase_add_test(tests, a_failed_flush_is_answered_after_those_that_overtook_it);
	tcase_add_test(tests, the_closing_frame_follows_all_answers_and_names_the_last_request);
	tcase_add_test(tests, a_client_that_stops_sending_gets_its_pending_answers);
	tcase_add_test(tests, the_pending_answers_of_a_reset_connection_reach_no_other);
	tcase_add_loop_test(tests, a_decline_stores_counts_and_logs_nothing, 0, 2);
	return broker_main(suite);
}
