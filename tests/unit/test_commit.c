/* Group commit with a clock of the test's own: every rule by which a barrier begins, and whom it covers. */
#include "tests/kit/lanekit.h"
#include "tests/kit/unit.h"
#include "worker/requests/flush.h"
#include "worker/requests/step.h"

enum { INTERVAL_US = 1000, INTERVAL = INTERVAL_US * 1000 };

static int64_t t0;

static void
set_up(void)
{
	lanekit_begin();
	kit.settings.segment_bytes = INT64_C(64) * MIB;
	open_lane(LOG_VISIBLE_WRITTEN, 0, 0);
	t0 = worker.now_ns;
}

static void
tear_down(void)
{
	step_woken(&worker);
	run_all();
	lanekit_end();
}

/* Writes the records, but starts no flush. */
static void
write_at(int64_t ns, int count, enum codec_ack ack)
{
	worker.now_ns = t0 + ns;
	produce(count, ack);
	step(&lane, JOB(APPEND));
}

static enum commit_way
choose_at(int64_t ns)
{
	worker.now_ns = t0 + ns;
	return commit_choose(&lane);
}

/* Ends the running flush, but starts no other. */
static void
end_flush(void)
{
	ck_assert_uint_eq(waiting_count, 1);
	waiting_count = 0;
	lane.job.run(&lane.job);
	lane.job.done(&lane.job);
}

static void
expect_never_due(void)
{
	ck_assert_int_eq(choose_at(3600 * S), COMMIT_LATER);
	ck_assert_int_eq(commit_deadline_ns(&lane), INT64_MAX);
}

START_TEST(nothing_written_nothing_due)
{
	topic.log.flush_interval_us = INTERVAL_US;
	topic.log.flush_records = 1;
	commit_want_written(&lane);
	expect_never_due();
}
END_TEST

/* Both flush keys off: what nobody waits for never asks for a barrier. */
START_TEST(written_without_keys_is_never_due)
{
	write_at(0, 100, CODEC_ACK_WRITTEN);
	expect_never_due();
}
END_TEST

/* An unforced record ahead of the one that is waited for is covered with it; one behind it is as well. */
START_TEST(a_barrier_covers_everything_written)
{
	topic.log.flush_interval_us = INTERVAL_US;
	write_at(0, 1, CODEC_ACK_WRITTEN);
	write_at(1, 1, CODEC_ACK_FORCED);
	write_at(2, 1, CODEC_ACK_WRITTEN);
	ck_assert_int_eq(flush_start_due(&lane), COMMIT_SEGMENT);
	end_flush();
	ck_assert_int_eq(partition_durable_end(lane.log), 3);
	expect_never_due();
}
END_TEST

/* Never two at a time: what arrives meanwhile is the next group, due as soon as the first has ended. */
START_TEST(the_next_group_gathers_while_one_runs)
{
	write_at(0, 1, CODEC_ACK_FORCED);
	flush_start_due(&lane);
	for (int end = 2; end <= 50; end++) {
		write_at(end, 1, CODEC_ACK_FORCED);
		ck_assert_int_eq(commit_choose(&lane), COMMIT_NONE);
	}
	end_flush();
	ck_assert_int_eq(produced, 1);
	ck_assert_int_eq(flush_start_due(&lane), COMMIT_SMALL);
	end_flush();
	ck_assert_int_eq(produced, 50);
	write_at(51, 1, CODEC_ACK_WRITTEN);
	expect_never_due();
}
END_TEST

/* What was waited for stays wanted although later records are not. */
START_TEST(a_later_write_that_nobody_waits_for_does_not_hide_a_wanted_one)
{
	write_at(0, 1, CODEC_ACK_WRITTEN);
	flush_start(&lane);
	write_at(1, 1, CODEC_ACK_WRITTEN);
	commit_want_written(&lane);
	write_at(2, 1, CODEC_ACK_WRITTEN);
	end_flush();
	ck_assert_int_eq(commit_choose(&lane), COMMIT_IDLE);
}
END_TEST

START_TEST(the_interval_counts_from_the_oldest_unforced_record)
{
	topic.log.flush_interval_us = INTERVAL_US;
	write_at(0, 1, CODEC_ACK_WRITTEN);
	write_at(INTERVAL - 1, 1, CODEC_ACK_WRITTEN);
	ck_assert_int_eq(commit_deadline_ns(&lane), t0 + INTERVAL);
	ck_assert_int_eq(choose_at(INTERVAL - 1), COMMIT_LATER);
	ck_assert_int_eq(choose_at(INTERVAL), COMMIT_IDLE);
}
END_TEST

/* Under steady load the interval of what the barrier does not cover began when that was written, not when it ended. */
START_TEST(the_interval_of_the_next_group_begins_during_the_barrier)
{
	topic.log.flush_interval_us = INTERVAL_US;
	write_at(0, 1, CODEC_ACK_WRITTEN);
	flush_start(&lane);
	write_at(300, 1, CODEC_ACK_WRITTEN);
	write_at(400, 1, CODEC_ACK_WRITTEN);
	ck_assert_int_eq(commit_deadline_ns(&lane), INT64_MAX);
	end_flush();
	ck_assert_int_eq(choose_at(300 + INTERVAL - 1), COMMIT_LATER);
	ck_assert_int_eq(choose_at(300 + INTERVAL), COMMIT_IDLE);
	flush_start(&lane);
	end_flush();
	ck_assert_int_eq(commit_deadline_ns(&lane), INT64_MAX);
	/* And the next record begins a new one. */
	write_at(S, 1, CODEC_ACK_WRITTEN);
	ck_assert_int_eq(commit_deadline_ns(&lane), t0 + S + INTERVAL);
}
END_TEST

/* Row 0 has flush_records = 1. */
START_TEST(so_many_unforced_records)
{
	int limit = _i == 0 ? 1 : 10;

	topic.log.flush_records = limit;
	for (int i = 0; i < 2 * limit; i++) {
		ck_assert_int_eq(commit_choose(&lane), COMMIT_LATER);
		write_at(0, 1, CODEC_ACK_WRITTEN);
		if (i % limit == limit - 1) {
			ck_assert_int_eq(flush_start_due(&lane), COMMIT_IDLE);
			end_flush();
		}
	}
}
END_TEST

/* A roll that could not make its new file: everything is as unforced and as old as it was. */
START_TEST(a_roll_that_failed_before_it_forced_keeps_the_interval)
{
	topic.log.flush_interval_us = INTERVAL_US;
	write_at(0, 3, CODEC_ACK_WRITTEN);
	commit_begun(&lane);
	commit_ended(&lane);
	/* What is written behind it does not make it younger. */
	write_at(500, 1, CODEC_ACK_WRITTEN);
	ck_assert_int_eq(commit_deadline_ns(&lane), t0 + INTERVAL);
}
END_TEST

START_TEST(a_roll_that_failed_keeps_what_is_wanted)
{
	write_at(0, 3, CODEC_ACK_WRITTEN);
	commit_want_written(&lane);
	commit_begun(&lane);
	commit_ended(&lane);
	ck_assert_int_eq(commit_choose(&lane), COMMIT_IDLE);
}
END_TEST

/* A roll with a batch makes more durable than was written when it began. */
START_TEST(a_roll_with_a_batch_ends_behind_what_it_began_with)
{
	logkit_close(&kit);
	kit.settings.segment_bytes = SEGMENT_BYTES;
	open_lane(LOG_VISIBLE_WRITTEN, 0, 0);
	topic.log.flush_interval_us = INTERVAL_US;
	write_at(0, 3, CODEC_ACK_WRITTEN);
	write_at(1, 100, CODEC_ACK_WRITTEN);
	end_flush();
	ck_assert_int_eq(partition_durable_end(lane.log), 103);
	expect_never_due();
}
END_TEST

static const struct {
	int64_t pause_ms;	/* after the last awaited flush */
	int records;
	enum journaling_state state;
	enum commit_way way;
} awaited_rows[] = {
	{ 1999, 1,   JOURNALING_OPEN,     COMMIT_JOURNAL },
	{ 1999, 1,   JOURNALING_CLOSING,  COMMIT_JOURNAL },
	{ 1999, 1,   JOURNALING_EMPTYING, COMMIT_SMALL },
	{ 1999, 1,   JOURNALING_ABSENT,   COMMIT_SMALL },
	{ 2000, 1,   JOURNALING_OPEN,     COMMIT_SEGMENT },
	{ 2000, 1,   JOURNALING_ABSENT,   COMMIT_SEGMENT },
	{ 0,    400, JOURNALING_OPEN,     COMMIT_SEGMENT },
};

START_TEST(only_small_and_frequent_flushes_use_the_journal)
{
	write_at(0, 1, CODEC_ACK_FORCED);
	flush_start_due(&lane);
	worker.now_ns = t0 += 3 * S;	/* the pause counts from the end of a slow flush */
	end_flush();
	write_at(awaited_rows[_i].pause_ms * CLOCK_NS_PER_MS, awaited_rows[_i].records, CODEC_ACK_FORCED);
	worker.journaling.files[0].state = awaited_rows[_i].state;
	ck_assert_int_eq(commit_choose(&lane), awaited_rows[_i].way);
	worker.journaling.files[0].state = JOURNALING_ABSENT;
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("commit");
	TCase *tests = unit_add_case(suite, "commit", UNIT_TIMEOUT_S);

	tcase_add_checked_fixture(tests, set_up, tear_down);
	tcase_add_test(tests, nothing_written_nothing_due);
	tcase_add_test(tests, written_without_keys_is_never_due);
	tcase_add_test(tests, a_barrier_covers_everything_written);
	tcase_add_test(tests, the_next_group_gathers_while_one_runs);
	tcase_add_test(tests, a_later_write_that_nobody_waits_for_does_not_hide_a_wanted_one);
	tcase_add_test(tests, the_interval_counts_from_the_oldest_unforced_record);
	tcase_add_test(tests, the_interval_of_the_next_group_begins_during_the_barrier);
	tcase_add_loop_test(tests, so_many_unforced_records, 0, 2);
	tcase_add_test(tests, a_roll_that_failed_before_it_forced_keeps_the_interval);
	tcase_add_test(tests, a_roll_that_failed_keeps_what_is_wanted);
	tcase_add_test(tests, a_roll_with_a_batch_ends_behind_what_it_began_with);
	tcase_add_loop_test(tests, only_small_and_frequent_flushes_use_the_journal, 0,
	    sizeof(awaited_rows) / sizeof(awaited_rows[0]));
	return unit_run(suite);
}
