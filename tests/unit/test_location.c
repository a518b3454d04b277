/* The look-up of active segments, in each order with the broker's own changes of their names. */
#include <linux/capability.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "tests/kit/lanekit.h"
#include "tests/kit/unit.h"
#include "worker/requests/rolling.h"
#include "worker/requests/step.h"

constexpr int LARGE_BATCH = 2 * SEGMENT_BYTES / RECORD_BYTES;	/* its roll replaces an empty segment */

static struct location location;
static int32_t slot_counts[2];
static struct board_worker first_counters;
static struct board first_board = { .worker = &first_counters };

/* Worker 1 leaves the data directory to worker 0. */
static void
set_up(void)
{
	lanekit_begin();
	open_lane(LOG_VISIBLE_DURABLE, 0, 0);
	location = (struct location){};
	slot_counts[0] = 0;
	slot_counts[1] = 1;
	first_counters = (struct board_worker){};
	worker.boards = &first_board;
	worker.number = 1;
	worker.topics = (struct topics){ .group_count = 2, .slot_counts = slot_counts };
	worker.data_fd = kit.data_fd;
}

static void
move_directory(void)
{
	char path[2 * LOGKIT_PATH_BYTES];

	snprintf(path, sizeof(path), "%s.moved", kit.path);
	ck_assert_int_eq(rename(kit.path, path), 0);
}

static void
append(int records)
{
	produce(records, CODEC_ACK_FORCED);
	turn();
}

static void
check_once(void)
{
	location_check(&location, &worker);
	run_all();
}

/* `_i` is 1 if the roll ends before the check does. */
START_TEST(a_roll_that_replaces_the_segment_is_no_move)
{
	struct job *roll;

	append(LARGE_BATCH);
	ck_assert_ptr_nonnull(lane.roll);
	roll = waiting[--waiting_count];
	location_check(&location, &worker);
	roll->run(roll);
	run_job(0);
	ck_assert_ptr_nonnull(lane.location.segment);
	if (_i == 0)
		collect();
	roll->done(roll);
	run_all();
	check_once();
	ck_assert(!partition_failed(lane.log));
	ck_assert_int_eq(produced, LARGE_BATCH);
}
END_TEST

/* A trim and retention remove a segment in the same way. */
START_TEST(a_segment_that_was_sealed_and_removed_is_no_move)
{
	append(1);
	run_all();
	location_check(&location, &worker);
	rolling_start(&lane, false);
	run_job(1);
	collect();
	ck_assert_int_eq(partition_trim(lane.log, 1), 1);
	ck_assert_int_eq(logkit_retire(&kit), 0);
	run_job(0);
	ck_assert_ptr_nonnull(lane.location.segment);
	run_all();
	ck_assert(!partition_failed(lane.log));
}
END_TEST

/* The next worker may roll the log, and remove that segment. */
START_TEST(a_released_log_is_not_failed)
{
	location_check(&location, &worker);
	worker.state = WORKER_RELEASED;
	move_directory();
	run_all();
	ck_assert(!partition_failed(lane.log));
}
END_TEST

START_TEST(a_move_refuses_the_producers_of_a_running_flush)
{
	location_check(&location, &worker);
	append(1);
	move_directory();
	run_job(0);
	collect();
	ck_assert_int_eq(lane_find_move(&lane), BOARD_MOVED);
	run_all();
	ck_assert_int_eq(lane_find_move(&lane), BOARD_MOVED);
	ck_assert_int_eq(produced, 0);
	ck_assert_int_eq(refused, 1);
}
END_TEST

START_TEST(a_move_during_a_roll_is_noticed_by_the_next_check)
{
	slot_counts[0] = 9999;
	append(1);
	run_all();
	location_check(&location, &worker);
	rolling_start(&lane, false);
	move_directory();
	run_job(0);
	collect();
	run_all();
	ck_assert(!partition_failed(lane.log));
	check_once();
	ck_assert(partition_failed(lane.log));
}
END_TEST

START_TEST(a_look_up_that_fails_for_another_reason_is_no_move)
{
	worker.data_fd = -1;
	check_once();
	worker.data_fd = kit.data_fd;
	ck_assert(!partition_failed(lane.log));
}
END_TEST

/* Root may enter any directory, unless it gives up its capabilities. */
static void
check_without_privileges(void)
{
	struct __user_cap_header_struct header = { .version = _LINUX_CAPABILITY_VERSION_3 };
	struct __user_cap_data_struct sets[_LINUX_CAPABILITY_U32S_3];
	uint32_t effective;

	ck_assert_int_eq(syscall(SYS_capget, &header, sets), 0);
	effective = sets[0].effective;
	sets[0].effective = 0;
	ck_assert_int_eq(syscall(SYS_capset, &header, sets), 0);
	check_once();
	sets[0].effective = effective;
	ck_assert_int_eq(syscall(SYS_capset, &header, sets), 0);
}

/* `_i` is 1 if that directory has taken the log's place, as a copy does that root has made with cp -r. */
START_TEST(a_forbidden_directory_is_a_move_only_if_it_is_another_one)
{
	if (_i == 1) {
		move_directory();
		ck_assert_int_eq(mkdir(kit.path, 0700), 0);
	}
	ck_assert_int_eq(chmod(kit.path, 0), 0);
	check_without_privileges();
	ck_assert_int_eq(chmod(kit.path, 0700), 0);
	ck_assert_int_eq(lane_find_move(&lane), _i == 1 ? BOARD_MOVED : BOARD_NOT_MOVED);
}
END_TEST

START_TEST(among_many_logs_a_quiet_one_is_looked_up_in_its_turn)
{
	int look_ups = 0;

	slot_counts[0] = 9999;
	for (int second = 0; second < 200; second++) {
		location_check(&location, &worker);
		look_ups += (int)waiting_count;
		run_all();
	}
	ck_assert_int_eq(look_ups, 5);
}
END_TEST

START_TEST(among_many_logs_one_with_new_records_is_looked_up_at_once)
{
	slot_counts[0] = 9999;
	move_directory();
	check_once();
	ck_assert(!partition_failed(lane.log));
	append(1);
	run_all();
	check_once();
	ck_assert(partition_failed(lane.log));
}
END_TEST

START_TEST(appends_are_refused_only_while_worker_0_finds_another_data_dir)
{
	board_set(&first_counters.data_dir, BOARD_DATA_REPLACED);
	check_once();
	append(1);
	run_all();
	ck_assert_int_eq(refused, 1);
	ck_assert_int_eq(board_get(&lane.slot->high_watermark), 0);
	board_set(&first_counters.data_dir, BOARD_DATA_MOVED);
	check_once();
	append(1);
	run_all();
	ck_assert_int_eq(produced, 1);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("location");
	TCase *tests = unit_add_case(suite, "location", UNIT_TIMEOUT_S);

	tcase_add_checked_fixture(tests, set_up, lanekit_end);
	tcase_add_loop_test(tests, a_roll_that_replaces_the_segment_is_no_move, 0, 2);
	tcase_add_test(tests, a_segment_that_was_sealed_and_removed_is_no_move);
	tcase_add_test(tests, a_released_log_is_not_failed);
	tcase_add_test(tests, a_move_refuses_the_producers_of_a_running_flush);
	tcase_add_test(tests, a_move_during_a_roll_is_noticed_by_the_next_check);
	tcase_add_test(tests, a_look_up_that_fails_for_another_reason_is_no_move);
	tcase_add_loop_test(tests, a_forbidden_directory_is_a_move_only_if_it_is_another_one, 0, 2);
	tcase_add_test(tests, among_many_logs_a_quiet_one_is_looked_up_in_its_turn);
	tcase_add_test(tests, among_many_logs_one_with_new_records_is_looked_up_at_once);
	tcase_add_test(tests, appends_are_refused_only_while_worker_0_finds_another_data_dir);
	return unit_run(suite);
}
