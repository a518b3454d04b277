/* Appends of staged batches: when they use a thread, what happens while they run, and their index marks. */
#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "tests/kit/allocations.h"
#include "tests/kit/lanekit.h"
#include "tests/kit/unit.h"
#include "worker/requests/drain.h"
#include "worker/requests/flush.h"
#include "worker/requests/produce.h"
#include "worker/requests/step.h"
#include "worker/storage/partition_state.h"

enum { LARGE_COUNT = 10000 };

/* Writes one record with `ack` and leaves the append of a large batch as the last waiting job. */
static void
begin_large_append(enum codec_ack ack)
{
	if (kit.settings.segment_bytes == SEGMENT_BYTES)
		kit.settings.segment_bytes = INT64_C(4) * MIB;
	open_lane(LOG_VISIBLE_WRITTEN, 0, INT64_C(3600) * 1000);
	produce(1, ack);
	turn();
	worker.last_appended = NULL;
	produce(LARGE_COUNT, CODEC_ACK_WRITTEN);
	turn();
	ck_assert_uint_gt(waiting_count, 0);
	ck_assert_ptr_eq(waiting[waiting_count - 1], &lane.append_job);
}

START_TEST(batches_gather_during_an_append_and_readers_wait_for_its_end)
{
	begin_large_append(CODEC_ACK_WRITTEN);
	produce(LARGE_COUNT / 2, CODEC_ACK_WRITTEN);
	produce(3 * LARGE_COUNT, CODEC_ACK_WRITTEN);
	ck_assert(!offer(1, PAYLOAD_BYTES, CODEC_ACK_WRITTEN));
	run_job(0);
	turn();
	ask(&conns[0], 1, 1);
	ck_assert_int_eq(conns[0].state, HELD);
	ck_assert_int_eq(produced, 1);
	ck_assert(!drain_finished(&worker));
	collect();
	ck_assert_int_eq(conns[0].state, IDLE);
	run_all();
	ck_assert_int_eq(produced, 1 + 9 * LARGE_COUNT / 2);
	ck_assert_int_eq(worker.staged_bytes, 0);
	expect_records_in_file(1 + 3 * LARGE_COUNT / 2);
}
END_TEST

START_TEST(a_failed_append_refuses_only_its_own_batches)
{
	begin_large_append(CODEC_ACK_WRITTEN);
	produce(2, CODEC_ACK_WRITTEN);
	logkit_set_fault((struct logkit_fault){ .call = CALL_PWRITE, .at = 1, .error = ENOSPC });
	run_all();
	ck_assert_int_eq(refused, 1);
	expect_records_in_file(3);
}
END_TEST

START_TEST(an_append_beside_a_failed_flush_is_cut_off_and_then_refused)
{
	begin_large_append(CODEC_ACK_FORCED);
	produce(2, CODEC_ACK_WRITTEN);
	fail_force(CALL_FDATASYNC);
	run_job(0);
	collect();
	ck_assert_int_eq(refused, 1);
	ck_assert(!rules_may_start(&lane, JOB_OPEN));
	run_all();
	ck_assert_int_eq(refused, 3);
	expect_records_in_file(1);
}
END_TEST

START_TEST(a_roll_by_age_waits_for_one_append_only)
{
	begin_large_append(CODEC_ACK_WRITTEN);
	worker.now_ns += 7200 * S;
	worker.last_appended = NULL;
	produce(LARGE_COUNT, CODEC_ACK_WRITTEN);
	turn();
	ck_assert_ptr_null(lane.roll);
	run_job(0);
	collect();
	ck_assert_ptr_nonnull(lane.roll);
	run_all();
}
END_TEST

START_TEST(a_small_append_leaves_the_loop_during_write_back)
{
	begin_both();
	run_job((size_t)_i);	/* the upkeep ends, or the flush */
	collect();
	produce(1, CODEC_ACK_WRITTEN);
	turn();
	ck_assert_ptr_eq(waiting[waiting_count - 1], &lane.append_job);
	run_all();
	ck_assert_int_eq(produced, 2);
}
END_TEST

START_TEST(a_large_append_leaves_the_loop_only_beside_other_partitions)
{
	static const struct lane other;

	kit.settings.segment_bytes = MIB;
	open_lane(LOG_VISIBLE_WRITTEN, 0, 0);
	worker.last_appended = &other;
	for (int i = 0; i < 2; i++) {
		produce(LARGE_COUNT / 3, CODEC_ACK_WRITTEN);
		turn();
		ck_assert_uint_eq(waiting_count, i == 0);
		run_all();
	}
}
END_TEST

START_TEST(write_back_starts_beside_an_append)
{
	open_with_much_unforced();
	produce(LARGE_COUNT, CODEC_ACK_WRITTEN);
	turn();
	ck_assert_uint_eq(waiting_count, 2);
	ck_assert(lane.upkeep_running);
	run_all();
}
END_TEST

START_TEST(a_stop_waits_for_a_running_append)
{
	begin_large_append(CODEC_ACK_FORCED);
	run_job(0);
	collect();
	while (waiting_count > 1) {	/* the recovery point */
		run_job(1);
		collect();
	}
	ck_assert(!drain_force_all(&worker));
	run_all();
}
END_TEST

START_TEST(the_end_of_an_append_resumes_producers_although_more_is_staged)
{
	begin_large_append(CODEC_ACK_WRITTEN);
	produce(LARGE_COUNT, CODEC_ACK_WRITTEN);
	ck_assert(!offer(1, PAYLOAD_BYTES, CODEC_ACK_WRITTEN));
	conns[0].state = PUT_OFF;
	worker.staged_bytes += INT64_C(8) * MIB;	/* by other partitions */
	run_job(0);
	collect();
	ck_assert_int_eq(conns[0].state, RESUMED);
	run_all();
}
END_TEST

START_TEST(a_small_append_leaves_the_loop_while_journaled_records_are_flushed)
{
	kit.settings.segment_bytes = INT64_C(64) * MIB;	/* no roll is near, so no flush starts early */
	begin_large_append(CODEC_ACK_WRITTEN);
	run_all();
	partition_journal_finish(lane.log,
	    &(struct journal_entry){ .end_offset = produced, .bytes = (size_t)produced * RECORD_BYTES });
	flush_start(&lane);
	produce(1, CODEC_ACK_WRITTEN);
	turn();
	ck_assert_ptr_eq(waiting[waiting_count - 1], &lane.append_job);
	run_all();
}
END_TEST

START_TEST(an_append_does_not_take_the_last_thread)
{
	kit.settings.segment_bytes = MIB;
	open_lane(LOG_VISIBLE_WRITTEN, 0, 0);
	busy_threads = (size_t)worker.threads - 1 - (size_t)_i;
	produce(LARGE_COUNT / 3, CODEC_ACK_WRITTEN);
	turn();
	ck_assert_uint_eq(waiting_count, (size_t)_i);
	run_all();
}
END_TEST

/* Compares the stored and the unstored marks of the active segment with an index that is built from its file. */
static void
expect_index_of_file(void)
{
	const struct segment *active = lane.log->active;
	struct segment *read = segment_new(fcntl(active->fd, F_DUPFD_CLOEXEC, 0), active->base, active->format,
	    active->index.interval_bytes);
	struct index_file file;
	struct index all;

	index_init(&all, 1);
	index_file_read(lane.log->dir_fd, active->base, active->format, &all, &file, NULL);
	index_cut(&all, active->index.count > 0 ? index_count_below(&all, active->index.marks[0].offset) : 0);
	for (size_t i = 0; i < active->index.count; i++)
		ck_assert_int_eq(index_add(&all, active->index.marks[i].offset, active->index.marks[i].position), 0);
	ck_assert_int_eq(segment_walk(read, active->bytes, INT64_MAX), 0);
	ck_assert_uint_eq(all.count, read->index.count);
	ck_assert(all.count == 0 || memcmp(all.marks, read->index.marks, all.count * sizeof(struct index_mark)) == 0);
	index_free(&all);
	segment_drop(read);
}

START_TEST(the_index_is_exact_after_rolls_and_refused_batches)
{
	/* The second record is empty. */
	static const uint8_t records[208] = { 0, 0, 0, 200 };
	const struct codec_request malformed = { .record_count = 2, .records = records, .records_bytes = sizeof(records) };

	kit.settings.segment_bytes = 16384;
	kit.settings.index_interval_bytes = 256;
	open_lane(LOG_VISIBLE_WRITTEN, 0, 0);
	for (int i = 1; i <= 150; i++) {
		ck_assert(offer(1 + i % 9, 1 + i * 37 % 150, CODEC_ACK_WRITTEN));
		if (i % 7 == 0)
			ck_assert(produce_execute(&producer.client, &lane, &malformed));
		if (i % 31 == 0)
			logkit_set_fault((struct logkit_fault){ .call = CALL_PWRITE, .at = 1, .error = ENOSPC });
		if (i % 3 == 0) {
			run_all();
			expect_index_of_file();
		}
	}
	ck_assert_int_gt(partition_segments(lane.log), 2);
}
END_TEST

START_TEST(the_index_is_exact_for_batches_that_gather_during_an_append)
{
	begin_large_append(CODEC_ACK_WRITTEN);
	produce(200, CODEC_ACK_WRITTEN);
	if (_i == 1)
		logkit_set_fault((struct logkit_fault){ .call = CALL_PWRITE, .at = 1, .error = ENOSPC });
	run_all();
	expect_index_of_file();
}
END_TEST

START_TEST(an_append_does_not_read_the_encoded_lengths_again)
{
	open_lane(LOG_VISIBLE_WRITTEN, 0, 0);
	produce(1, CODEC_ACK_WRITTEN);
	turn();
	produce(2, CODEC_ACK_WRITTEN);
	bytes_put_u32(lane.staged, 0);	/* a second walk would refuse this length */
	run_all();
	ck_assert_int_eq(produced, 3);
}
END_TEST

/* Every record gets a mark, so the due position alone does not reveal the roll. */
START_TEST(the_index_is_exact_when_a_roll_divides_the_stage)
{
	kit.settings.index_interval_bytes = RECORD_BYTES;
	open_lane(LOG_VISIBLE_WRITTEN, 0, 0);
	produce(10, CODEC_ACK_WRITTEN);
	produce(15, CODEC_ACK_WRITTEN);
	turn();
	if (_i == 1)	/* one record as large as the waiting batch */
		ck_assert(offer(1, 14 * RECORD_BYTES + PAYLOAD_BYTES, CODEC_ACK_WRITTEN));
	run_job(0);
	collect();
	ck_assert_int_eq(produced, 25);
	expect_index_of_file();
	run_all();
}
END_TEST

/* The appends cross several index marks. The kit allocates each reply, which a worker takes from a pool. */
START_TEST(steady_small_appends_allocate_nothing)
{
	static const int batch_records[] = { 1, 100 };
	const int records = batch_records[_i], appends = 400 / records;

	if (!allocations_are_counted()) {
		unit_skip("a sanitizer has its own allocator");
		return;
	}
	kit.settings.segment_bytes = MIB;
	kit.settings.index_interval_bytes = 4096;
	open_lane(LOG_VISIBLE_WRITTEN, 0, 0);
	produce(records, CODEC_ACK_WRITTEN);
	run_all();
	allocations_fail_at(0);
	allocations_watch(true);
	for (int i = 0; i < appends; i++) {
		offer(records, PAYLOAD_BYTES, CODEC_ACK_WRITTEN);
		step_woken(&worker);
	}
	allocations_watch(false);
	ck_assert_uint_eq(allocations_count(), appends);
	ck_assert_ptr_null(lane.staged);
	run_all();
	expect_records_in_file(records + 400);
}
END_TEST

START_TEST(a_worker_keeps_a_limited_number_of_small_buffers)
{
	static struct lane lanes[WORKER_SPARES_MAX + 1];
	const bool is_small = _i == 0;

	open_lane(LOG_VISIBLE_WRITTEN, 0, 0);
	for (int i = 0; i <= WORKER_SPARES_MAX; i++) {
		lanes[i].worker = &worker;
		ck_assert_ptr_nonnull(stage_reserve(&lanes[i], is_small ? 16384 : 16385));
	}
	for (int i = 0; i <= WORKER_SPARES_MAX; i++)
		stage_release(&lanes[i]);
	ck_assert_uint_eq(worker.spare_count, is_small ? WORKER_SPARES_MAX : 0);
}
END_TEST

START_TEST(a_lent_buffer_does_not_become_a_spare)
{
	open_lane(LOG_VISIBLE_WRITTEN, 0, 0);
	ck_assert_ptr_nonnull(stage_reserve(&lane, 1));
	stage_lend(&lane, 0);
	stage_release(&lane);
	ck_assert_uint_eq(worker.spare_count, 0);
	stage_take_back(&lane);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("append");
	TCase *file = unit_add_case(suite, "append", UNIT_TIMEOUT_S);

	tcase_add_checked_fixture(file, lanekit_begin, lanekit_end);
	tcase_add_test(file, batches_gather_during_an_append_and_readers_wait_for_its_end);
	tcase_add_test(file, a_failed_append_refuses_only_its_own_batches);
	tcase_add_test(file, an_append_beside_a_failed_flush_is_cut_off_and_then_refused);
	tcase_add_test(file, a_roll_by_age_waits_for_one_append_only);
	tcase_add_loop_test(file, a_small_append_leaves_the_loop_during_write_back, 0, 2);
	tcase_add_test(file, a_large_append_leaves_the_loop_only_beside_other_partitions);
	tcase_add_test(file, write_back_starts_beside_an_append);
	tcase_add_test(file, a_stop_waits_for_a_running_append);
	tcase_add_test(file, the_end_of_an_append_resumes_producers_although_more_is_staged);
	tcase_add_test(file, a_small_append_leaves_the_loop_while_journaled_records_are_flushed);
	tcase_add_loop_test(file, an_append_does_not_take_the_last_thread, 0, 2);
	tcase_add_test(file, the_index_is_exact_after_rolls_and_refused_batches);
	tcase_add_loop_test(file, the_index_is_exact_for_batches_that_gather_during_an_append, 0, 2);
	tcase_add_test(file, an_append_does_not_read_the_encoded_lengths_again);
	tcase_add_loop_test(file, the_index_is_exact_when_a_roll_divides_the_stage, 0, 2);
	tcase_add_loop_test(file, steady_small_appends_allocate_nothing, 0, 2);
	tcase_add_loop_test(file, a_worker_keeps_a_limited_number_of_small_buffers, 0, 2);
	tcase_add_test(file, a_lent_buffer_does_not_become_a_spare);
	return unit_run(suite);
}
