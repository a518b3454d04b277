/* Small appends to a durable log reach their segment while the journal is flushed, and always before their answer. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/kit/lanekit.h"
#include "tests/kit/unit.h"
#include "worker/requests/flush.h"
#include "worker/requests/rolling.h"
#include "worker/requests/step.h"
#include "worker/storage/syscalls.h"

enum { BLOCK_BYTES = 4096, BLOCK_RECORDS = BLOCK_BYTES / RECORD_BYTES + 1 };

static char path[LOGKIT_PATH_BYTES];
static int64_t acknowledged;	/* records, all in the first segment */

static int64_t
count_written(void)
{
	return logkit_file_bytes(path) / RECORD_BYTES;
}

/* Leaves the log in the journal, with room in its last block. The file system of TMPDIR does not matter. */
static void
open_journaled(enum log_visibility visibility)
{
	lanekit_begin();
	kit.settings.segment_bytes = MIB;
	open_lane(visibility, 0, 0);
	worker.block_bytes = BLOCK_BYTES;
	worker.data_fd = kit.data_fd;
	logkit_segment_path(&kit, 0, path);
	while (!lane_needs_journal(&lane) || logkit_file_bytes(path) % BLOCK_BYTES > BLOCK_BYTES / 2) {
		produce(1, CODEC_ACK_FORCED);
		turn();
		run_all();
	}
	worker.journaling.gather.lone_frames = INT32_MIN;	/* each frame is a job */
	acknowledged = partition_durable_end(lane.log);
	produced = 0;
}

static void
tear_down(void)
{
	worker.state = WORKER_STOPPING;
	while (!journaling_finish(&worker))
		run_all();
	for (int i = 0; i < JOURNALING_FILES; i++)
		journal_close(&worker.journaling.files[i].journal);
	lanekit_end();
}

static void
append(int records)
{
	produce(records, CODEC_ACK_FORCED);
	step(&lane, JOB(APPEND));
}

static void
start_frame(void)
{
	turn();
}

static void
start_flush(void)
{
	flush_start(&lane);
}

static void
start_roll(void)
{
	rolling_start(&lane, false);
}

static void
append_beyond_the_block(void)
{
	append(BLOCK_RECORDS);
}

/* What follows a held append, and how many batches and records there are then. */
static const struct {
	void (*begin)(void);
	int batches, records;
} occasions[] = {
	{ start_frame, 1, 1 },
	{ start_flush, 1, 1 },
	{ start_roll, 1, 1 },
	{ append_beyond_the_block, 2, 1 + BLOCK_RECORDS },
};

enum { OCCASIONS = sizeof(occasions) / sizeof(*occasions) };

static void
hold_one_record(void)
{
	open_journaled(LOG_VISIBLE_DURABLE);
	append(1);
	ck_assert_int_eq(partition_log_end(lane.log), acknowledged + 1);
	ck_assert_int_eq(count_written(), acknowledged);
}

START_TEST(a_held_record_is_written_before_any_flush_ends)
{
	hold_one_record();
	occasions[_i].begin();
	ck_assert_int_eq(count_written(), acknowledged + occasions[_i].records);
	ck_assert_int_eq(produced, 0);
	run_all();
	ck_assert_int_eq(produced, occasions[_i].records);
	expect_records_in_file(acknowledged + occasions[_i].records);
}
END_TEST

START_TEST(a_failed_late_write_fails_the_log_and_refuses_its_producers)
{
	char *lines;

	hold_one_record();
	fail_force(CALL_PWRITE);
	occasions[_i].begin();
	run_all();
	ck_assert_int_eq(produced, 0);
	ck_assert_int_eq(refused, occasions[_i].batches);
	ck_assert_int_eq(last_refusal, CODEC_STORAGE_FAILURE);
	ck_assert_int_eq(partition_visible_end(lane.log), acknowledged);
	ck_assert_int_eq(slot.state, BOARD_FAILED);
	ck_assert_int_eq(board_get(&counters.storage_errors[BOARD_WRITE]), 1);
	lines = logkit_caught_lines();
	ck_assert_ptr_nonnull(strstr(lines, "writing to it failed: Input/output error"));
	free(lines);
	logkit_catch_lines();
}
END_TEST

static struct syscalls original;
static int named_writes;

static ssize_t
count_named_write(int fd, const void *from, size_t bytes, off_t position)
{
	if (position == acknowledged * RECORD_BYTES && board_get(&counters.disk_call_ns) != 0)
		named_writes++;
	return original.pwrite(fd, from, bytes, position);
}

START_TEST(the_supervisor_sees_a_late_write_as_a_disk_call)
{
	hold_one_record();
	original = syscalls;
	named_writes = 0;
	syscalls.pwrite = count_named_write;
	occasions[_i].begin();
	syscalls = original;
	ck_assert_int_eq(named_writes, 1);
	ck_assert_int_eq(board_get(&counters.disk_call_ns), 0);
	run_all();
}
END_TEST

/* `_i` is 1 if the segment is cut instead. */
START_TEST(a_removed_segment_refuses_a_held_record)
{
	hold_one_record();
	ck_assert_int_eq(_i == 0 ? unlink(path) : truncate(path, (acknowledged - 1) * RECORD_BYTES), 0);
	run_all();
	ck_assert_int_eq(refused, 1);
	ck_assert_int_eq(slot.state, BOARD_FAILED);
}
END_TEST

START_TEST(a_full_disk_still_refuses_an_append_that_needs_a_block)
{
	hold_one_record();
	logkit_set_fault((struct logkit_fault){ .call = CALL_PWRITE, .at = 2, .error = ENOSPC });
	append_beyond_the_block();
	run_all();
	ck_assert_int_eq(produced, 1);
	ck_assert_int_eq(refused, 1);
	ck_assert(!partition_failed(lane.log));
	expect_records_in_file(acknowledged + 1);
}
END_TEST

enum { READERS_SEE_IT, ANY_WRITE_NEEDS_SPACE, SEGMENT_IS_FLUSHED, SHADOW_LACKS_RECORDS, OBSTACLES };

START_TEST(other_appends_are_written_at_once)
{
	open_journaled(_i == READERS_SEE_IT ? LOG_VISIBLE_WRITTEN : LOG_VISIBLE_DURABLE);
	if (_i == ANY_WRITE_NEEDS_SPACE)
		worker.block_bytes = 0;
	if (_i == SEGMENT_IS_FLUSHED)
		start_flush();
	if (_i == SHADOW_LACKS_RECORDS) {
		append(2 * JOURNAL_RECORDS_MAX_BYTES / RECORD_BYTES + 1);
		ck_assert_int_lt(logkit_file_bytes(path) % BLOCK_BYTES, BLOCK_BYTES - RECORD_BYTES);
	}
	append(1);
	ck_assert_int_eq(count_written(), partition_log_end(lane.log));
	run_all();
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("held");
	TCase *tests = unit_add_case(suite, "held", UNIT_TIMEOUT_S);

	tcase_add_checked_fixture(tests, nullptr, tear_down);
	tcase_add_loop_test(tests, a_held_record_is_written_before_any_flush_ends, 0, OCCASIONS);
	tcase_add_loop_test(tests, a_failed_late_write_fails_the_log_and_refuses_its_producers, 0, OCCASIONS);
	tcase_add_loop_test(tests, the_supervisor_sees_a_late_write_as_a_disk_call, 0, OCCASIONS);
	tcase_add_loop_test(tests, a_removed_segment_refuses_a_held_record, 0, 2);
	tcase_add_test(tests, a_full_disk_still_refuses_an_append_that_needs_a_block);
	tcase_add_loop_test(tests, other_appends_are_written_at_once, 0, OBSTACLES);
	return unit_run(suite);
}
