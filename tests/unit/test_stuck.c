/* The rules for a stuck follower, with a sample every 5 seconds. tests/gateway/stuck.sh has the pages and the real clients. */
#include "supervisor/status/stuck.h"

#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/clock.h"
#include "supervisor/status/pages.h"
#include "tests/kit/unit.h"

enum { PARTITIONS = 8, END = 10000, STEP_S = 5, MINUTE = 60, HOUR = 3600 };

/* One process of the name "x". It reads every `stride`th partition from `first` on. */
struct reader {
	enum roster_kind kind;
	int first, stride;
	struct roster_ticket ticket;
};

static struct topics topics;
static struct board_partition slots[PARTITIONS];
static const struct board board = { .slots = slots };
static const struct pages_worker worker = { .board = &board };
static struct gone gone;
static struct pages_view view = { .topics = &topics, .workers = &worker, .gone = &gone };
static int64_t positions[PARTITIONS];
static struct reader whole;
static int sockets[2], now_s;

static void
set_time(int seconds)
{
	now_s = seconds;
	view.now_ns = (HOUR + seconds) * (int64_t)CLOCK_NS_PER_S;
}

static void
set_up(void)
{
	gone = (struct gone){};
	whole = (struct reader){ .kind = ROSTER_ENDLESS, .stride = 1 };
	memset(positions, 0, sizeof(positions));
	set_time(0);
	ck_assert_int_eq(topics_init(&topics, 1), 0);
	ck_assert_int_eq(topics_add(&topics, &(struct topic){ .name = "t", .partition_count = PARTITIONS }), 0);
	for (int i = 0; i < PARTITIONS; i++)
		slots[i] = (struct board_partition){ .high_watermark = END, .state = BOARD_OPEN };
	ck_assert_int_eq(roster_create(PARTITIONS), 0);
	ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM, 0, sockets), 0);
}

static void
tear_down(void)
{
	roster_expire(INT64_MAX);
	gone_free(&gone);
	topics_free(&topics);
	close(sockets[0]);
	close(sockets[1]);
}

/* Sends the positions, and leaves the connection open. */
static void
request(struct reader *reader)
{
	reader->ticket.socket = sockets[0];
	reader->ticket.is_http = true;
	roster_set_name(&reader->ticket, "x", view.now_ns);
	reader->ticket.kind = reader->kind;
	reader->ticket.share = (uint16_t)reader->first;
	for (int i = reader->first; i < PARTITIONS; i += reader->stride)
		roster_note_read(&reader->ticket, i, positions[i], ROSTER_FINISHED, view.now_ns);
}

static void
run_and_exit(struct reader *reader)
{
	request(reader);
	roster_close_http(&reader->ticket, view.now_ns);
	reader->ticket = (struct roster_ticket){};
}

/* Takes this moment's sample, and goes on to the next. Returns true if the follower is stuck. */
static bool
sample(void)
{
	roster_expire(view.now_ns);
	gone_update(&view);
	set_time(now_s + STEP_S);
	return gone.stuck_count > 0;
}

/* Expects one result in all samples before the time `end_s`. */
static void
expect_until(int end_s, bool is_stuck)
{
	while (now_s < end_s)
		ck_assert_msg(sample() == is_stuck, "wrong at %d s", now_s - STEP_S);
}

static void
expect_report(int partition, int partitions, int64_t lag)
{
	ck_assert_uint_eq(gone.stuck_count, 1);
	ck_assert_int_eq(gone.stuck[0].partition, partition);
	ck_assert_int_eq(gone.stuck[0].partitions, partitions);
	ck_assert_int_eq(gone.stuck[0].lag, lag);
}

static const struct {
	int period_s, reported_s;
} loops[] = { { 10, STUCK_SHARE_S }, { 300, 300 + STUCK_RETURN_S }, { 900, 900 + STUCK_RETURN_S } };

START_TEST(a_restart_loop_is_reported_without_a_gap)
{
	while (now_s < HOUR) {
		if (now_s % loops[_i].period_s == 0)
			run_and_exit(&whole);
		expect_until(now_s + STEP_S, now_s >= loops[_i].reported_s);
	}
	expect_report(-1, PARTITIONS, PARTITIONS * END);
}
END_TEST

START_TEST(a_restart_loop_whose_other_partitions_move_is_reported_with_its_partition)
{
	while (now_s < HOUR) {
		if (now_s % loops[_i].period_s == 0) {
			for (int i = 0; i < PARTITIONS; i++)
				positions[i] += i == 3 ? 0 : 1;
			run_and_exit(&whole);
		}
		expect_until(now_s + STEP_S, now_s >= STUCK_PARTITION_S);
	}
	expect_report(3, 1, END);
}
END_TEST

/* Each run asks for the page after the bad batch, whose size varies. */
START_TEST(a_request_ahead_of_the_saved_position_hides_no_restart_loop)
{
	whole = (struct reader){ .kind = ROSTER_ENDLESS, .first = 3, .stride = PARTITIONS };
	while (now_s < HOUR) {
		bool is_stuck;

		positions[3] = now_s / STEP_S % 2 == _i ? 100 : 101 + now_s % 499;
		run_and_exit(&whole);
		is_stuck = sample();
		ck_assert(is_stuck || now_s < STUCK_SHARE_S + MINUTE);
	}
	for (int64_t position = 700; position <= 800; position += 100) {
		positions[3] = position;
		request(&whole);
		sample();
	}
	ck_assert_uint_eq(gone.stuck_count, 0);
}
END_TEST

START_TEST(a_follower_that_hangs_in_its_first_batch_is_stuck_until_it_has_gone)
{
	request(&whole);
	expect_until(STUCK_SHARE_S, false);
	expect_until(HOUR, true);
	ck_assert_int_eq(gone.stuck[0].idle_ns / CLOCK_NS_PER_S, HOUR - STEP_S);
	ck_assert_uint_eq(gone.follower_count, 0);
	roster_remove(whole.ticket.root);
	expect_until(2 * HOUR, false);
	ck_assert_uint_eq(gone.follower_count, 1);
}
END_TEST

/* The other shares move, or have nothing to read. */
START_TEST(one_hung_share_of_three_is_reported)
{
	struct reader shares[3];

	for (int i = 0; i < 3; i++)
		shares[i] = (struct reader){ .kind = ROSTER_ENDLESS, .first = i, .stride = 3 };
	for (int i = 0; i < PARTITIONS; i++)
		positions[i] = i % 3 == 1 || i % 3 == 0 ? 0 : END;
	request(&shares[1]);
	while (now_s < HOUR) {
		positions[now_s % 3 * 3]++;
		request(&shares[0]);
		request(&shares[2]);
		expect_until(now_s + STEP_S, now_s >= STUCK_SHARE_S);
	}
	expect_report(1, 3, 3 * END);
}
END_TEST

/* No sample sees a connection of the failing share, so only its closed rows show which partitions belong together. */
START_TEST(a_restart_loop_of_one_share_is_reported_while_the_other_moves)
{
	struct reader working = { .kind = ROSTER_ENDLESS, .stride = 2 };
	struct reader failing = { .kind = ROSTER_ENDLESS, .first = 1, .stride = 2 };

	while (now_s < 2 * STUCK_SHARE_S) {
		positions[0]++;
		request(&working);
		run_and_exit(&failing);
		expect_until(now_s + STEP_S, now_s >= STUCK_SHARE_S);
	}
	expect_report(1, 4, 4 * END);
}
END_TEST

/* It takes 4 seconds for a record, and 100 records of each partition in turn. Its position arrives once a minute. */
START_TEST(a_slow_reader_is_not_reported)
{
	for (int record = 0; now_s < STUCK_PARTITION_S;) {
		for (; record < now_s / 4; record++)
			positions[record / 100]++;
		request(&whole);
		expect_until(now_s + MINUTE, false);
	}
}
END_TEST

START_TEST(a_replay_after_a_rewind_is_not_reported)
{
	for (positions[0] = 500; now_s < 20 * MINUTE; positions[0] = positions[0] == 505 ? 400 : positions[0] + 1) {
		request(&whole);
		expect_until(now_s + MINUTE, false);
	}
}
END_TEST

START_TEST(the_time_begins_with_the_first_unread_record)
{
	for (int i = 0; i < PARTITIONS; i++)
		positions[i] = END;
	request(&whole);
	expect_until(HOUR, false);
	slots[5].high_watermark++;
	expect_until(HOUR + STUCK_SHARE_S, false);
	expect_until(2 * HOUR, true);
	expect_report(-1, 1, 1);
}
END_TEST

START_TEST(a_closed_partition_is_left_out)
{
	for (int i = 0; i < PARTITIONS; i++)
		positions[i] = i == 2 ? 0 : END;
	slots[2].state = BOARD_CLOSED;
	request(&whole);
	expect_until(HOUR, false);
	slots[2].state = BOARD_OPEN;
	expect_until(HOUR + STUCK_SHARE_S, false);
	ck_assert(sample());
}
END_TEST

static void
load_follower(const char *name, int64_t position, int absent_s)
{
	for (int i = 0; i < PARTITIONS; i++)
		gone_add_place(&view, &(struct gone_place){ topics.list, i, name, position, absent_s });
}

START_TEST(the_time_begins_at_the_start_of_the_broker)
{
	load_follower("x", 0, 0);
	expect_until(10, false);
	whole.kind = ROSTER_UNKNOWN;
	request(&whole);
	expect_until(STUCK_SHARE_S, false);
	ck_assert(sample());
}
END_TEST

/* After a deployment or a weekend, it works through its first partition. */
START_TEST(a_follower_that_returns_has_time_to_move)
{
	load_follower("x", 0, 0);
	expect_until(_i == 0 ? 10 * MINUTE : 48 * HOUR, false);
	for (int minute = 0; minute < 15; minute++) {
		request(&whole);
		expect_until(now_s + MINUTE, false);
		positions[0]++;
	}
}
END_TEST

/* The second job says that it has no end, but its program stops it. The third says nothing. */
START_TEST(a_job_is_neither_stuck_nor_gone)
{
	static const struct { enum roster_kind kind; int period_s; } jobs[] = {
		{ ROSTER_ENDS, 10 }, { ROSTER_ENDLESS, HOUR }, { ROSTER_UNKNOWN, 10 },
	};

	whole.kind = jobs[_i].kind;
	while (now_s < 3 * HOUR) {
		run_and_exit(&whole);
		expect_until(now_s + jobs[_i].period_s, false);
	}
	expect_until(4 * HOUR, false);
	ck_assert_uint_eq(gone.follower_count, 0);
}
END_TEST

/* The job reads only one of the partitions. */
START_TEST(a_follower_that_gets_an_end_stops_being_one)
{
	struct reader job = { .kind = ROSTER_ENDS, .first = 2, .stride = PARTITIONS };
	struct gone_place place;

	load_follower("x", 0, HOUR);
	sample();
	ck_assert_uint_eq(gone.follower_count, 1);
	run_and_exit(&job);
	expect_until(HOUR, false);
	ck_assert_uint_eq(gone.follower_count, 0);
	ck_assert(!gone_next_place(&view, &(size_t){ 0 }, &place));
}
END_TEST

/* The lags are 1 to 150, in a mixed order. */
START_TEST(the_list_keeps_the_largest_lags)
{
	for (int i = 0; i < 150; i++) {
		struct roster_ticket ticket = { .socket = sockets[0], .is_http = true };
		char name[ROSTER_NAME_BYTES + 1];

		snprintf(name, sizeof(name), "r%d", i);
		roster_set_name(&ticket, name, view.now_ns);
		ticket.kind = ROSTER_ENDLESS;
		roster_note_read(&ticket, 0, END - 1 - i * 77 % 150, ROSTER_FINISHED, view.now_ns);
	}
	expect_until(STUCK_SHARE_S, false);
	sample();
	ck_assert_uint_eq(gone.stuck_count, GONE_NAMES);
	for (int i = 0; i < GONE_NAMES; i++)
		ck_assert_int_eq(gone.stuck[i].lag, 150 - i);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("stuck");
	TCase *tests = unit_add_case(suite, "stuck", UNIT_TIMEOUT_S);

	tcase_add_checked_fixture(tests, set_up, tear_down);
	tcase_add_loop_test(tests, a_restart_loop_is_reported_without_a_gap, 0, 3);
	tcase_add_loop_test(tests, a_restart_loop_whose_other_partitions_move_is_reported_with_its_partition, 0, 2);
	tcase_add_loop_test(tests, a_request_ahead_of_the_saved_position_hides_no_restart_loop, 0, 2);
	tcase_add_test(tests, a_follower_that_hangs_in_its_first_batch_is_stuck_until_it_has_gone);
	tcase_add_test(tests, one_hung_share_of_three_is_reported);
	tcase_add_test(tests, a_restart_loop_of_one_share_is_reported_while_the_other_moves);
	tcase_add_test(tests, a_slow_reader_is_not_reported);
	tcase_add_test(tests, a_replay_after_a_rewind_is_not_reported);
	tcase_add_test(tests, the_time_begins_with_the_first_unread_record);
	tcase_add_test(tests, a_closed_partition_is_left_out);
	tcase_add_test(tests, the_time_begins_at_the_start_of_the_broker);
	tcase_add_loop_test(tests, a_follower_that_returns_has_time_to_move, 0, 2);
	tcase_add_loop_test(tests, a_job_is_neither_stuck_nor_gone, 0, 3);
	tcase_add_test(tests, a_follower_that_gets_an_end_stops_being_one);
	tcase_add_test(tests, the_list_keeps_the_largest_lags);
	return unit_run(suite);
}
