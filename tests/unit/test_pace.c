/* Flushes, pauses and reserved blocks of a busy log, with a clock and a disk that the test moves. */
#include <linux/magic.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <unistd.h>

#include "tests/kit/lanekit.h"
#include "tests/kit/unit.h"
#include "worker/requests/flush.h"
#include "worker/requests/rolling.h"
#include "worker/requests/step.h"
#include "worker/storage/partition_state.h"

#define MS ((int64_t)CLOCK_NS_PER_MS)

enum { BATCH_BYTES = 128 * 1024, LOG_MIB = 64, TICK_NS = 125 * 1000 };

static void
open_large(void)
{
	kit.settings.segment_bytes = (int64_t)LOG_MIB * MIB;
	open_lane(LOG_VISIBLE_WRITTEN, 0, 0);
}

/* Runs the waiting jobs, except the lane's flush or roll. */
static void
run_other_jobs(void)
{
	turn();
	for (size_t i = waiting_count; i-- > 0;)
		if (waiting[i] != &lane.job)
			run_job(i);
	collect();
}

static bool
send_batch(void)
{
	bool taken = offer(1, BATCH_BYTES - 8, CODEC_ACK_WRITTEN);

	run_other_jobs();
	return taken;
}

static void
pass_time(int64_t ns)
{
	worker.now_ns += ns;
	step_alarms(&worker);
}

/* The first connection represents the producer: the fake client_resume_all marks it. */
static void
send_until_paused(void)
{
	open_large();
	while (send_batch())
		;
	conns[0].state = PUT_OFF;
}

START_TEST(a_pause_ends_with_its_alarm)
{
	send_until_paused();
	pass_time(lane.pace.resume_ns - worker.now_ns - 1);
	ck_assert_int_eq(conns[0].state, PUT_OFF);
	pass_time(1);
	ck_assert_int_eq(conns[0].state, RESUMED);
	conns[0].state = IDLE;
	ck_assert(send_batch());
	run_all();
}
END_TEST

START_TEST(a_pause_ends_when_the_disk_has_caught_up)
{
	send_until_paused();
	run_all();
	ck_assert_int_ne(conns[0].state, PUT_OFF);
	ck_assert(send_batch());
	run_all();
}
END_TEST

START_TEST(a_pause_ends_when_the_flush_fails)
{
	send_until_paused();
	fail_force(CALL_FDATASYNC);
	run_all();
	pass_time(lane.pace.resume_ns - worker.now_ns);
	ck_assert_int_ne(conns[0].state, PUT_OFF);
	send_batch();
	ck_assert_int_eq(refused, 1);
}
END_TEST

START_TEST(a_small_batch_passes_a_paused_producer_only_while_its_log_is_quiet)
{
	open_large();
	worker.disks[0].backlog.staged_bytes = 100 * MIB;	/* of other logs */
	ck_assert(send_batch());
	run_all();
	commit_want_written(&lane);
	ck_assert(!send_batch());
	step(&lane, JOB(FLUSH));
	run_all();
	ck_assert(!send_batch());
	ck_assert(offer(1, 1000, CODEC_ACK_WRITTEN));
	run_all();
}
END_TEST

/* flush_interval is off, so nothing else would flush it. */
START_TEST(a_pause_flushes_a_log_that_gets_no_more_records)
{
	open_large();
	assume_fast_disk();
	for (int i = 0; i < 8 * MIB / BATCH_BYTES; i++)
		ck_assert(send_batch());
	run_all();
	ck_assert_int_eq(partition_durable_end(lane.log), 0);
	worker.now_ns += 60 * S;
	ck_assert(pace_admit(&lane, BATCH_BYTES));
	ck_assert(!pace_admit(&lane, BATCH_BYTES));
	run_all();
	ck_assert_int_eq(partition_durable_end(lane.log), produced);
}
END_TEST

/* Row 0 uses ack written, and row 1 ack forced. */
START_TEST(only_a_flush_that_no_producer_awaits_waits_for_its_turn)
{
	open_large();
	worker.idle_flushes = JOBS_THREADS_MAX;
	produce(1, _i == 0 ? CODEC_ACK_WRITTEN : CODEC_ACK_FORCED);
	turn();
	flush_request_all(&worker);
	run_all();
	ck_assert_int_eq(partition_durable_end(lane.log), _i);
	ck_assert_int_eq(lane.flush_queued, _i == 0);
}
END_TEST

/* Appends a record to another partition of the worker, and starts its flush. */
static void
flush_neighbour(struct lane *neighbour, struct logkit *its_kit)
{
	ck_assert_int_eq(logkit_try_append(its_kit, 1, PAYLOAD_BYTES), 0);
	commit_want_written(neighbour);
	flush_start_due(neighbour);
}

START_TEST(a_flush_gets_its_turn_each_time_that_it_waits)
{
	static struct board_partition its_slot;
	struct logkit its_kit;
	struct lane neighbour;

	logkit_begin(&its_kit, RECORD_CRC32C, SEGMENT_BYTES);
	logkit_open(&its_kit);
	open_large();
	neighbour = (struct lane){ .worker = &worker, .topic = &topic, .log = its_kit.p, .slot = &its_slot, .name = "t-1" };
	worker.idle_flushes = JOBS_THREADS_MIN - 3;	/* leaves one turn */
	for (int round = 1; round <= 3; round++) {
		produce(1, CODEC_ACK_WRITTEN);
		run_all();
		flush_neighbour(&neighbour, &its_kit);
		flush_request_all(&worker);
		turn();
		ck_assert(lane.flush_queued);
		run_all();
		ck_assert_int_eq(partition_durable_end(lane.log), round);
	}
	logkit_end(&its_kit);
}
END_TEST

static const struct {
	int64_t batch_ns;	/* between the producer's batches */
	int64_t disk_ns;	/* to flush a byte */
	int64_t longest_ns;	/* without an append */
} loads[] = {
	{ 1 * MS, 2, 5 * MS },		/* 130 MB/s on a disk of 500 */
	{ TICK_NS, 2, 70 * MS },	/* 1,000 MB/s; a flush of the whole segment would take 134 ms */
};

/* Ends the lane's flush or roll when the disk would have written its bytes. */
static void
move_disk(int64_t disk_ns, int64_t *done_ns)
{
	if (!lane.commit.running)
		return;
	if (*done_ns == 0)
		*done_ns = worker.now_ns + partition_unflushed_bytes(lane.log) * disk_ns;
	if (worker.now_ns < *done_ns)
		return;
	for (size_t i = waiting_count; i-- > 0;)
		run_job(i);
	collect();
	*done_ns = 0;
}

START_TEST(no_append_waits_for_a_large_flush)
{
	int64_t done_ns = 0, due_ns, appended_ns, longest_ns = 0;

	open_large();
	due_ns = appended_ns = worker.now_ns;
	while (partition_size_bytes(lane.log) <= kit.settings.segment_bytes) {
		int64_t before = produced;

		if (worker.now_ns >= due_ns && send_batch())
			due_ns += loads[_i].batch_ns;
		move_disk(loads[_i].disk_ns, &done_ns);
		run_other_jobs();
		if (worker.now_ns - appended_ns > longest_ns)
			longest_ns = worker.now_ns - appended_ns;
		if (produced > before)
			appended_ns = worker.now_ns;
		pass_time(TICK_NS);
	}
	run_all();
	ck_assert_int_eq(partition_segments(lane.log), 2);
	ck_assert_int_le(longest_ns, loads[_i].longest_ns);
}
END_TEST

static int64_t
find_allocated_bytes(int64_t base)
{
	char path[LOGKIT_PATH_BYTES];
	struct stat st;

	logkit_segment_path(&kit, base, path);
	ck_assert_int_eq(stat(path, &st), 0);
	return st.st_blocks * S_BLKSIZE;
}

static bool
has_room_on_ext4(void)
{
	char path[LOGKIT_PATH_BYTES];
	struct statfs fs;

	logkit_segment_path(&kit, 0, path);
	return statfs(path, &fs) == 0 && fs.f_type == EXT4_SUPER_MAGIC && (int64_t)fs.f_bavail * fs.f_bsize > INT64_C(17) << 30;
}

/* Rows: the segment fills at once, or in an hour. */
START_TEST(a_busy_log_reserves_its_next_segment_until_that_is_sealed)
{
	const int64_t base = 32 * MIB / BATCH_BYTES;
	bool reserves;

	kit.settings.segment_bytes = base * BATCH_BYTES;
	open_lane(LOG_VISIBLE_WRITTEN, 0, 0);
	reserves = _i == 0 && has_room_on_ext4();
	while (produced <= base) {
		kit.p->first_append_ns = clock_now_ns() - (int64_t)_i * 3600 * S;
		ck_assert(send_batch());
		run_all();
	}
	ck_assert_int_eq(find_allocated_bytes(base) >= kit.settings.segment_bytes, reserves);
	rolling_start(&lane, false);
	run_all();
	ck_assert_int_lt(find_allocated_bytes(base), MIB);
	ck_assert_int_lt(find_allocated_bytes(base + 1), MIB);
}
END_TEST

/* Leaves 17 MiB in a segment of 32 MiB: enough to count as filled. */
static void
send_burst(int64_t segment_age_ms)
{
	kit.settings.segment_bytes = 32 * MIB;
	open_lane(LOG_VISIBLE_WRITTEN, 0, segment_age_ms);
	while (produced < 17 * MIB / BATCH_BYTES) {
		ck_assert(send_batch());
		run_all();
	}
	kit.p->first_append_ns = clock_now_ns();
}

static void
wait_four_seconds(void)
{
	worker.now_ns = clock_now_ns();
	pass_time(4 * S);
}

static void
stop_cleanly(void)
{
	struct stop_state state;

	ck_assert_int_eq(logkit_barrier(&kit), 0);
	ck_assert_int_eq(partition_leave(kit.p, &state), 0);
}

static void
restart_and_wait(void)
{
	ck_assert_int_eq(logkit_barrier(&kit), 0);
	logkit_reopen(&kit);
	lane.log = kit.p;
	wait_four_seconds();
}

static void
replace_as_mapped(void)
{
	struct stop_state state;

	ck_assert_int_eq(partition_release(kit.p, &state), 0);
	kit.known.stopped = &state;
	kit.known.start = START_RELEASED;
	kit.known.durable_end = partition_durable_end(kit.p);
	kit.settings.mapped = true;
	logkit_reopen(&kit);
	kit.known.stopped = NULL;
	lane.log = kit.p;
}

static void
restart_as_mapped(void)
{
	kit.settings.mapped = true;
	restart_and_wait();
}

static const struct {
	void (*event)(void);
	bool empty;
} returns[] = {
	{ wait_four_seconds, false },
	{ wait_four_seconds, true },
	{ stop_cleanly, false },
	{ restart_and_wait, false },
	{ replace_as_mapped, false },
	{ replace_as_mapped, true },
	{ restart_as_mapped, false },
};

START_TEST(an_idle_log_returns_its_reserved_blocks)
{
	int64_t base;

	send_burst(0);
	base = produced;
	rolling_start(&lane, false);
	run_all();
	if (!returns[_i].empty)
		ck_assert(send_batch());
	run_all();
	if (has_room_on_ext4())
		ck_assert_int_ge(find_allocated_bytes(base), 32 * MIB);
	returns[_i].event();
	run_all();
	ck_assert_int_lt(find_allocated_bytes(base), MIB);
	ck_assert_int_lt(find_allocated_bytes(kit.p->active->base), MIB);
	ck_assert_int_eq(partition_log_end(kit.p), produced);
}
END_TEST

START_TEST(a_roll_by_age_reserves_nothing_for_an_idle_log)
{
	send_burst(2000);
	kit.p->first_append_ns = kit.p->last_append_ns = clock_now_ns() - 3 * S;
	worker.now_ns = clock_now_ns();
	step(&lane, JOB(AGE_ROLL));
	run_all();
	ck_assert_int_lt(find_allocated_bytes(produced), MIB);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("pace");
	TCase *tests = unit_add_case(suite, "pace", UNIT_TIMEOUT_S);

	tcase_add_checked_fixture(tests, lanekit_begin, lanekit_end);
	tcase_add_test(tests, a_pause_ends_with_its_alarm);
	tcase_add_test(tests, a_pause_ends_when_the_disk_has_caught_up);
	tcase_add_test(tests, a_pause_ends_when_the_flush_fails);
	tcase_add_test(tests, a_small_batch_passes_a_paused_producer_only_while_its_log_is_quiet);
	tcase_add_test(tests, a_pause_flushes_a_log_that_gets_no_more_records);
	tcase_add_loop_test(tests, only_a_flush_that_no_producer_awaits_waits_for_its_turn, 0, 2);
	tcase_add_test(tests, a_flush_gets_its_turn_each_time_that_it_waits);
	tcase_add_loop_test(tests, no_append_waits_for_a_large_flush, 0, sizeof(loads) / sizeof(loads[0]));
	tcase_add_loop_test(tests, a_busy_log_reserves_its_next_segment_until_that_is_sealed, 0, 2);
	tcase_add_loop_test(tests, an_idle_log_returns_its_reserved_blocks, 0, sizeof(returns) / sizeof(returns[0]));
	tcase_add_test(tests, a_roll_by_age_reserves_nothing_for_an_idle_log);
	return unit_run(suite);
}
