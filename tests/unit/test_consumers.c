/* The sums by topic and name, from a roster and a board that the test fills. */
#include "supervisor/status/consumers.h"

#include <event2/buffer.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/clock.h"
#include "supervisor/status/gone.h"
#include "supervisor/status/readers.h"
#include "tests/kit/unit.h"

/* Topic a has the partitions 0 to 3, and b has number 4. */
enum { PARTITIONS = 5, START = 100, END = 10000, NOW_S = 1000, READERS_MAX = 4 };

#define AGO(seconds) ((NOW_S - (seconds)) * (int64_t)CLOCK_NS_PER_S)

struct reader {
	const char *name;
	int partition, lag, idle_s;
	bool closed;
};

static struct topics topics;
static struct board_partition slots[PARTITIONS];
static const struct board board = { .slots = slots };
static const struct pages_worker worker = { .board = &board };
static struct gone gone;
static struct pages_view view = { .topics = &topics, .workers = &worker, .gone = &gone };
static int sockets[2];

static void
set_up(void)
{
	view.now_ns = AGO(0);
	ck_assert_int_eq(topics_init(&topics, 1), 0);
	ck_assert_int_eq(topics_add(&topics, &(struct topic){ .name = "a", .partition_count = 4 }), 0);
	ck_assert_int_eq(topics_add(&topics, &(struct topic){ .name = "b", .partition_count = 1 }), 0);
	for (int i = 0; i < PARTITIONS; i++)
		slots[i] = (struct board_partition){ .log_start = START, .high_watermark = END };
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

static struct roster_ticket
add_reader(struct reader reader)
{
	struct roster_ticket ticket = { .socket = sockets[0], .is_http = true };

	roster_set_name(&ticket, reader.name, AGO(reader.idle_s));
	roster_note_read(&ticket, reader.partition, END - reader.lag, ROSTER_ACTIVE, AGO(reader.idle_s));
	if (reader.closed)
		roster_close_http(&ticket, AGO(reader.idle_s));
	return ticket;
}

static void
expect_rows(const char *text)
{
	struct page page = { .to = evbuffer_new() };

	consumers_put_rows(&page, &view, NULL);
	page_put(&page, "", 1);
	ck_assert_int_eq(page_end(&page), 0);
	ck_assert_str_eq((const char *)evbuffer_pullup(page.to, -1), text);
	evbuffer_free(page.to);
}

static const struct {
	struct reader readers[READERS_MAX];
	const char *rows;
} cases[] = {
	{ { { 0 } }, "" },
	/* Shares add up, and the longest idle time counts. */
	{ { { "x", 0, 5, 1, false }, { "x", 1, 7, 90, false }, { "x", 2, 1, 2, false } }, "consumer a 3 4 13 0.0 90000\nname x\n" },
	/* In one partition, the largest lag counts. */
	{ { { "x", 0, 5, 0, false }, { "x", 0, 9, 0, false }, { "x", 0, 7, 0, false } }, "consumer a 1 4 9 0.0 0\nname x\n" },
	/* An open connection replaces a closed one, but only for its own name and partition. */
	{ { { "x", 0, 5, 0, false }, { "x", 0, 900, 30, true }, { "x", 1, 20, 3, true }, { "y", 0, 2, 0, true } },
	    "consumer a 2 4 25 0.0 3000\nname x\nconsumer a 1 4 2 0.0 0\nname y\n" },
	/* A dead share goes after a minute. */
	{ { { "x", 0, 5, 0, false }, { "x", 1, 7, 61, true } }, "consumer a 1 4 5 0.0 0\nname x\n" },
	/* Readers without a name share a row in each topic. */
	{ { { "", 0, 1, 0, false }, { "", 3, 2, 0, false }, { "", 4, 8, 0, false } },
	    "consumer b 1 1 8 0.0 0\nconsumer a 2 4 3 0.0 0\n" },
	{ { { "", 0, 0, 0, false }, { "", 1, END - START + 1, 0, false }, { "", 4, END - START, 0, false } },
	    "consumer a 2 4 9901 0.0 0 overtaken\nconsumer b 1 1 9900 0.0 0\n" },
	/* Equal lags are sorted by topic and name. A position can be newer than the watermark that the supervisor sees. */
	{ { { "x", 4, 0, 0, false }, { "z", 0, -3, 0, false }, { "y", 0, 0, 0, false } },
	    "consumer a 1 4 0 0.0 0\nname y\nconsumer a 1 4 0 0.0 0\nname z\nconsumer b 1 1 0 0.0 0\nname x\n" },
};

START_TEST(readers_are_summed_by_topic_and_name)
{
	for (int i = 0; i < READERS_MAX && cases[_i].readers[i].name != NULL; i++)
		add_reader(cases[_i].readers[i]);
	expect_rows(cases[_i].rows);
}
END_TEST

START_TEST(each_partition_has_its_own_watermark)
{
	slots[2].high_watermark += 30;
	slots[4].high_watermark += 7;
	for (int partition = 0; partition < PARTITIONS; partition++)
		add_reader((struct reader){ "", partition, 0, 0, false });
	expect_rows("consumer a 4 4 30 0.0 0\nconsumer b 1 1 7 0.0 0\n");
}
END_TEST

START_TEST(the_rates_of_readers_add_up_without_those_of_writers)
{
	for (int partition = 0; partition < 2; partition++) {
		struct roster_ticket ticket = add_reader((struct reader){ "", partition, 500, 5, false });

		roster_note_read(&ticket, partition, END, ROSTER_ACTIVE, AGO(0));
		roster_note_write(&ticket, 3, 1000, AGO(0));
	}
	expect_rows("consumer a 2 4 0 200.0 0\n");
}
END_TEST

/* The lags are 0 to 2002, in a mixed order. So many names also collide in the hash table. */
START_TEST(the_limit_keeps_the_largest_lags)
{
	struct consumers consumers;
	char name[ROSTER_NAME_BYTES + 1];

	for (int i = 0; i < 2003; i++) {
		snprintf(name, sizeof(name), "%032d", i * 777 % 2003);
		add_reader((struct reader){ name, 0, i * 777 % 2003, 0, false });
	}
	ck_assert_int_eq(consumers_sum(&consumers, &view, CONSUMERS_HTTP_ROWS), 0);
	ck_assert_uint_eq(consumers.count, 500);
	ck_assert_uint_eq(consumers.omitted, 1503);
	for (int i = 0; i < 500; i++) {
		snprintf(name, sizeof(name), "%032d", 2002 - i);
		ck_assert_str_eq(consumers.rows[i].name, name);
		ck_assert_int_eq(consumers.rows[i].lag, 2002 - i);
	}
	free(consumers.rows);
}
END_TEST

static void
update_after(int seconds)
{
	view.now_ns = AGO(-seconds);
	gone_update(&view);
}

START_TEST(a_reader_that_left_with_a_lag_stays_for_a_day)
{
	add_reader((struct reader){ "x", 0, 5, 0, true });
	add_reader((struct reader){ "x", 1, 0, 0, true });
	add_reader((struct reader){ "x", 4, 0, 0, true });
	add_reader((struct reader){ "", 0, 9, 0, true });
	update_after(0);
	update_after(ROSTER_CLOSED_S + 1);
	expect_rows("consumer a 0 4 5 0.0 61000\nname x\ngone\n");
	slots[1].high_watermark += 2;
	slots[4].high_watermark += 2;
	update_after(GONE_KEEP_S - 1);
	expect_rows("consumer a 0 4 7 0.0 86399000\nname x\ngone\n");
	update_after(GONE_KEEP_S);
	expect_rows("");
}
END_TEST

START_TEST(a_live_share_does_not_hide_a_gone_one)
{
	add_reader((struct reader){ "x", 0, 1, 0, false });
	add_reader((struct reader){ "x", 1, 20, 0, true });
	update_after(0);
	update_after(100);
	expect_rows("consumer a 1 4 21 0.0 100000\nname x\ngone\n");
	add_reader((struct reader){ "x", 1, 3, -100, false });
	update_after(100);
	expect_rows("consumer a 2 4 4 0.0 100000\nname x\n");
}
END_TEST

/* The log start passes the reader while it is connected, closed or gone. */
START_TEST(a_loss_shows_without_a_pause_and_counts_once)
{
	struct roster_ticket ticket = add_reader((struct reader){ "x", 0, 50, 0, false });

	for (int step = 0; step < 4; step++) {
		if (step == _i)
			slots[0].log_start = END;
		if (step == 1)
			roster_close_http(&ticket, AGO(-40));
		update_after(step * 55);
		ck_assert_int_eq(readers_check(&view), step >= _i);
		ck_assert_int_eq(roster_overtaken(0), step >= _i);
	}
	expect_rows("consumer a 0 4 50 0.0 165000 overtaken\nname x\ngone\n");
}
END_TEST

START_TEST(the_old_row_of_a_reader_that_has_returned_is_neither_overtaken_nor_kept)
{
	add_reader((struct reader){ "x", 0, 0, 9, false });
	add_reader((struct reader){ "x", 0, 50, 0, true });
	slots[0].log_start = END;
	update_after(0);
	ck_assert_int_eq(readers_check(&view), 0);
	update_after(100);
	expect_rows("consumer a 1 4 0 0.0 109000\nname x\n");
}
END_TEST

/* A reader's lag is its age in seconds, plus one. */
START_TEST(the_newest_gone_names_stay)
{
	struct consumers consumers;
	char name[ROSTER_NAME_BYTES + 1];

	for (int i = 0; i < 150; i++) {
		int age_s = i * 77 % 150;
		struct roster_ticket ticket;

		snprintf(name, sizeof(name), "r%d", i);
		ticket = add_reader((struct reader){ name, 0, age_s + 1, age_s, false });
		roster_note_read(&ticket, 1, END, ROSTER_ACTIVE, AGO(age_s));
		update_after(0);
		roster_remove(ticket.root);
	}
	update_after(0);
	ck_assert_int_eq(consumers_sum(&consumers, &view, CONSUMERS_HTTP_ROWS), 0);
	ck_assert_uint_eq(consumers.count, GONE_NAMES);
	for (int i = 0; i < GONE_NAMES; i++)
		ck_assert_int_eq(consumers.rows[i].lag, GONE_NAMES - i);
	free(consumers.rows);
}
END_TEST

/* It waits at the end for `seconds` from the view's time on, and is still connected. */
static struct roster_ticket
add_follower(const char *name, int partition, int seconds)
{
	struct roster_ticket ticket = { .socket = sockets[0], .is_http = true };

	roster_set_name(&ticket, name, view.now_ns);
	ticket.kind = ROSTER_WAITS;
	roster_note_read(&ticket, partition, slots[partition].high_watermark, ROSTER_WAITING, view.now_ns);
	gone_update(&view);
	view.now_ns += seconds * (int64_t)CLOCK_NS_PER_S;
	gone_update(&view);
	return ticket;
}

static void
pass_time(int seconds)
{
	view.now_ns += seconds * (int64_t)CLOCK_NS_PER_S;
	gone_update(&view);
}

static void
ignore_name(void *, const struct topic *, const char *)
{
}

START_TEST(a_follower_is_reported_from_a_minute_to_a_week_after_it_left)
{
	roster_remove(add_follower("x", 0, GONE_FOLLOWING_S).root);
	pass_time(1);
	expect_rows("");
	slots[0].high_watermark += 2;
	pass_time(GONE_RETURN_S - 2);
	ck_assert_uint_eq(gone.follower_count, 0);
	pass_time(1);
	ck_assert_uint_eq(gone.follower_count, 1);
	ck_assert_int_eq(gone.followers[0].lag, 2);
	pass_time(GONE_FOLLOWER_KEEP_S - GONE_RETURN_S - 1);
	ck_assert_uint_eq(gone.follower_count, 1);
	pass_time(1);
	ck_assert_uint_eq(gone.count, 0);
}
END_TEST

START_TEST(short_visits_do_not_add_up_to_a_follower)
{
	for (int i = 0; i < 3; i++) {
		roster_remove(add_follower("x", 0, GONE_FOLLOWING_S - 1).root);
		slots[0].high_watermark++;
		pass_time(3600);
		ck_assert_uint_eq(gone.follower_count, 0);
	}
}
END_TEST

START_TEST(a_job_that_runs_for_hours_is_no_follower)
{
	struct roster_ticket ticket = add_reader((struct reader){ "x", 0, 9, 0, false });

	pass_time(0);
	roster_note_read(&ticket, 0, END - 1, ROSTER_ACTIVE, AGO(-7200));
	pass_time(7200);
	roster_remove(ticket.root);
	pass_time(3600);
	expect_rows("consumer a 0 4 1 0.0 3600000\nname x\ngone\n");
	ck_assert_uint_eq(gone.follower_count, 0);
}
END_TEST

START_TEST(a_share_that_has_just_left_does_not_hide_a_dead_one)
{
	struct roster_ticket other = add_follower("x", 1, 0);

	roster_remove(add_follower("x", 0, GONE_FOLLOWING_S).root);
	pass_time(3600);
	roster_remove(other.root);
	slots[0].high_watermark += 3;
	slots[1].high_watermark += 50;
	pass_time(1);
	ck_assert_uint_eq(gone.follower_count, 1);
	ck_assert_int_eq(gone.followers[0].lag, 3);
}
END_TEST

/* Only the names that have followed for long enough push out the oldest follower. */
START_TEST(names_that_are_used_once_push_out_no_follower)
{
	char name[ROSTER_NAME_BYTES + 1];

	for (int i = 0; i <= 130; i++) {
		snprintf(name, sizeof(name), "r%d", i);
		roster_remove(add_follower(name, 0, i == 0 || _i == 1 ? GONE_FOLLOWING_S : 1).root);
		slots[0].high_watermark++;
	}
	pass_time(GONE_RETURN_S);
	ck_assert_uint_eq(gone.follower_count, _i == 1 ? GONE_NAMES : 1);
	ck_assert_int_eq(gone.followers[0].lag, _i == 1 ? GONE_NAMES : 131);
}
END_TEST

/* 150 followers were present at a crash, and only the last one stays away. The log start has passed their saved positions. */
START_TEST(after_a_start_any_number_of_followers_may_return)
{
	char name[ROSTER_NAME_BYTES + 1];

	for (int i = 0; i < 150; i++) {
		snprintf(name, sizeof(name), "r%03d", i);
		gone_add_place(&view, &(struct gone_place){ .topic = &topics.list[1], .name = name, .position = START - 1 });
	}
	pass_time(GONE_RETURN_S - 1);
	ck_assert_int_eq(readers_check(&view), 0);
	for (int i = 0; i < 149; i++) {
		snprintf(name, sizeof(name), "r%03d", i);
		add_follower(name, 4, 0);
	}
	pass_time(1);
	ck_assert_uint_eq(gone.follower_count, 1);
	ck_assert_int_eq(readers_check(&view), 1);
}
END_TEST

/* A proxy keeps the connection open. */
START_TEST(an_exact_name_retires_a_follower_that_looks_connected)
{
	struct roster_ticket ticket = add_follower("old", 0, GONE_FOLLOWING_S);

	roster_note_read(&ticket, 0, END, ROSTER_FINISHED, view.now_ns);
	ck_assert_uint_eq(gone_forget(&view, "old", NULL, ignore_name, NULL), 1);
	slots[0].high_watermark++;
	pass_time(GONE_FOLLOWING_S);
	roster_remove(ticket.root);
	pass_time(1);
	ck_assert_uint_eq(gone.count, 0);
}
END_TEST

START_TEST(a_forgotten_name_must_follow_for_the_whole_time_again)
{
	struct roster_ticket ticket = add_follower("old", 0, GONE_FOLLOWING_S);

	roster_note_read(&ticket, 0, END, ROSTER_FINISHED, view.now_ns);
	pass_time(GONE_FOLLOWING_S);
	ck_assert_uint_eq(gone_forget(&view, "old", NULL, ignore_name, NULL), 1);
	pass_time(1);
	roster_note_read(&ticket, 0, END, ROSTER_WAITING, view.now_ns);
	pass_time(1);
	roster_remove(ticket.root);
	pass_time(1);
	ck_assert_uint_eq(gone.count, 0);
}
END_TEST

/* The roster keeps the closed connection for another minute. */
START_TEST(a_follower_can_be_forgotten_as_soon_as_it_disconnects)
{
	struct roster_ticket ticket = add_follower("old-1", 0, GONE_FOLLOWING_S);

	ck_assert_uint_eq(gone_forget(&view, "old-*", NULL, ignore_name, NULL), 0);
	roster_close_http(&ticket, view.now_ns);
	ck_assert_uint_eq(gone_forget(&view, "old-*", NULL, ignore_name, NULL), 1);
	slots[0].high_watermark++;
	pass_time(1);
	pass_time(ROSTER_CLOSED_S);
	ck_assert_uint_eq(gone.count, 0);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("consumers");
	TCase *tests = unit_add_case(suite, "consumers", UNIT_TIMEOUT_S);

	tcase_add_checked_fixture(tests, set_up, tear_down);
	tcase_add_loop_test(tests, readers_are_summed_by_topic_and_name, 0, sizeof(cases) / sizeof(cases[0]));
	tcase_add_test(tests, each_partition_has_its_own_watermark);
	tcase_add_test(tests, the_rates_of_readers_add_up_without_those_of_writers);
	tcase_add_test(tests, the_limit_keeps_the_largest_lags);
	tcase_add_test(tests, a_reader_that_left_with_a_lag_stays_for_a_day);
	tcase_add_test(tests, a_live_share_does_not_hide_a_gone_one);
	tcase_add_loop_test(tests, a_loss_shows_without_a_pause_and_counts_once, 0, 3);
	tcase_add_test(tests, the_old_row_of_a_reader_that_has_returned_is_neither_overtaken_nor_kept);
	tcase_add_test(tests, the_newest_gone_names_stay);
	tcase_add_test(tests, a_follower_is_reported_from_a_minute_to_a_week_after_it_left);
	tcase_add_test(tests, short_visits_do_not_add_up_to_a_follower);
	tcase_add_test(tests, a_job_that_runs_for_hours_is_no_follower);
	tcase_add_test(tests, a_share_that_has_just_left_does_not_hide_a_dead_one);
	tcase_add_test(tests, after_a_start_any_number_of_followers_may_return);
	tcase_add_test(tests, a_follower_can_be_forgotten_as_soon_as_it_disconnects);
	tcase_add_test(tests, a_forgotten_name_must_follow_for_the_whole_time_again);
	tcase_add_test(tests, an_exact_name_retires_a_follower_that_looks_connected);
	tcase_add_loop_test(tests, names_that_are_used_once_push_out_no_follower, 0, 2);
	return unit_run(suite);
}
