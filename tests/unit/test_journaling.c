/* Three logs with one producer each share a worker's journals. The test moves the clock and decides when each job runs. */
#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/kit/lanekit.h"
#include "tests/kit/unit.h"
#include "worker/requests/produce.h"
#include "worker/requests/step.h"

enum { LANES = 3, STORY_BYTES = 256 };

static struct lane lanes[LANES];
static struct client producers[LANES];
static struct journaling_file *const files = worker.journaling.files;
static int64_t timer_ns;

static void
end_turn(void)
{
	step_woken(&worker);
	timer_ns = journaling_end_turn(&worker, worker.now_ns);
}

static void
send_on_connection(struct client *client, int i, bool unordered)
{
	static const uint8_t record[] = { 0, 0, 0, 1, 'x' };
	const struct codec_request request = { .ack = CODEC_ACK_FORCED, .record_count = 1, .largest_payload = 1, .records = record,
		.records_bytes = sizeof(record) };

	ck_assert(produce_execute(client, &lanes[i], &request));
	client->last_reply = lanes[i].to_write.last;
	client->last_reply->unordered = unordered;
	end_turn();
}

static void
send_record(int i)
{
	send_on_connection(&producers[i], i, false);
}

/* Runs and finishes the waiting jobs, except `held`. They take as long as two pauses. */
static void
finish_jobs(const struct job *held)
{
	worker.now_ns += GATHER_PAUSE_NS * INT64_C(2);
	for (size_t i = waiting_count; i-- > 0;)
		if (waiting[i] != held)
			run_job(i);
	files[0].duration_ns = files[1].duration_ns = GATHER_PAUSE_NS * INT64_C(2);
	collect();
	end_turn();
}

/* The producers send at their own pace. */
static void
send_round(void)
{
	for (int i = 0; i < LANES; i++) {
		worker.now_ns += GATHER_PAUSE_NS;
		send_record(i);
		run_all();
		end_turn();
	}
	worker.now_ns += GATHER_PAUSE_NS;
}

static void
set_up(void)
{
	lanekit_begin();
	kit.settings.segment_bytes = INT64_C(64) * 1024;
	open_lane(LOG_VISIBLE_WRITTEN, 0, 0);
	worker.data_fd = kit.data_fd;
	worker.lanes = lanes;
	worker.lane_count = LANES;
	memset(producers, 0, sizeof(producers));
	for (int i = 0; i < LANES; i++) {
		lanes[i] = (struct lane){ .worker = &worker, .topic = &topic, .slot = &slot,
			.name = { (char)('a' + i), '-', '0' } };
		partition_open(kit.data_fd, lanes[i].name, &kit.settings, &kit.known, &kit.opened);
		lanes[i].log = kit.opened.partition;
	}
	while (files[1].state != JOURNALING_OPEN)
		send_round();
	send_round();
	worker.journaling.gather.lone_frames = INT32_MIN;	/* each flush is a job, unless a test changes this */
}

static void
tear_down(void)
{
	worker.state = WORKER_STOPPING;
	while (!journaling_finish(&worker))
		finish_jobs(NULL);
	for (int i = 0; i < LANES; i++)
		partition_close(lanes[i].log);
	for (int i = 0; i < JOURNALING_FILES; i++)
		journal_close(&files[i].journal);
	lanekit_end();
}

/*
 * a, b, c: that lane's producer sends. x, y: one producer sends to lane a or b. X, Y: the gateway does so for one of its clients.
 * F: the running frame ends. A dot: half of GATHER_PAUSE_NS passes. The lanes of the frame that an event starts follow in brackets.
 */
#define GATHERED "a[a] b F a . .[ab] F "

static const char *const stories[] = {
	"a[a] F a[a] F a[a] F a[a]",			/* a lone producer never waits */
	"a[a] F a[a] a F[a] a F[a] F a[a]",		/* also with several requests in flight */
	"x[a] y F[b] x F[a] F y[b]",			/* and on several partitions */
	"a[a] b F . .[b] a F[a] b F[b] a F[a]",		/* a trial that does not pay is not repeated soon */
	GATHERED "b a[ab] F a . b[ab]",			/* half groups join and stay together */
	"X[a] Y F X . .[ab] F Y X[ab] F X . Y[ab]",	/* also on the gateway's link */
	GATHERED "a . .[a] F a[a]",			/* a pause ends the wait, and the silent producer is forgotten */
	GATHERED ". a . b[ab]",				/* the pause counts from the last request */
	GATHERED "a c[ac]",				/* any request counts */
};

/* The worker gets a turn only if its timer is due. */
static void
play(char event)
{
	if (event == 'F')
		finish_jobs(NULL);
	else if (strchr("xyXY", event) != NULL)
		send_on_connection(&producers[0], tolower(event) - 'x', isupper(event));
	else if (event != '.')
		send_record(event - 'a');
	else if ((worker.now_ns += GATHER_PAUSE_NS / 2) >= timer_ns && timer_ns != 0)
		end_turn();
}

static char *
describe_frame(char *to)
{
	*to++ = '[';
	for (int i = 0; i < LANES; i++)
		if (lanes[i].commit.running)
			*to++ = (char)('a' + i);
	*to++ = ']';
	return to;
}

START_TEST(a_frame_waits_only_for_producers_that_send_again_at_once)
{
	const char *story = stories[_i];
	char seen[STORY_BYTES] = "", *to = seen;

	for (const char *event = story; event != NULL; event = strchr(event, ' ')) {
		bool was_idle;

		if (*event == ' ')
			*to++ = *event++;
		was_idle = !files[0].busy || *event == 'F';
		play(*to++ = *event);
		if (was_idle && files[0].busy)
			to = describe_frame(to);
	}
	ck_assert_str_eq(seen, story);
}
END_TEST

/* Sends a record to the first lane, and returns true if the loop has answered it without a job. */
static bool
is_answered_in_loop(int64_t flush_ns)
{
	bool in_loop;

	logkit_now_ns = worker.now_ns;
	worker.journaling.gather.flush_ns = flush_ns;
	send_record(0);
	in_loop = outstanding == 0;
	run_all();
	return in_loop;
}

static const struct {
	int64_t flush_us;
	size_t other_jobs;
	bool in_loop;
} lone_rows[] = { { 499, 0, true }, { 500, 0, false }, { 100, 1, false } };

START_TEST(the_loop_flushes_for_a_lone_producer_on_a_fast_and_idle_disk)
{
	worker.journaling.gather.lone_frames = 0;
	for (int i = 0; i < GATHER_LONE_FRAMES; i++)
		ck_assert(!is_answered_in_loop(0));
	busy_threads = lone_rows[_i].other_jobs;
	ck_assert_int_eq(is_answered_in_loop(lone_rows[_i].flush_us * CLOCK_NS_PER_US), lone_rows[_i].in_loop);
	ck_assert_int_eq(partition_unforced_bytes(lanes[0].log), 0);
	ck_assert_int_eq(board_get(&counters.disk_call_ns), 0);
}
END_TEST

/* Two producers that take turns look like one while the loop flushes. */
START_TEST(a_second_producer_is_noticed_and_ends_the_flushes_in_the_loop)
{
	worker.journaling.gather.lone_frames = GATHER_CHECK_FRAMES - 1;
	ck_assert(is_answered_in_loop(0));
	send_record(1);
	send_record(0);
	ck_assert_int_eq(outstanding, 2);
	while (outstanding > 0)
		finish_jobs(NULL);
	ck_assert(!is_answered_in_loop(0));
}
END_TEST

/* Returns the lane whose segment is being flushed, or NULL. There is at most one. */
static struct lane *
find_flushing(void)
{
	struct lane *found = NULL;

	for (int i = 0; i < LANES; i++) {
		if (lanes[i].barrier.segment == NULL)
			continue;
		ck_assert_ptr_null(found);
		found = &lanes[i];
	}
	return found;
}

START_TEST(frames_go_on_while_the_segments_of_an_old_file_are_flushed_one_by_one)
{
	int flushes = 0;

	worker.now_ns += 10 * S;
	for (end_turn(); files[0].state == JOURNALING_OPEN; finish_jobs(NULL))
		send_record(0);
	for (const struct lane *slow; (slow = find_flushing()) != NULL; flushes++) {
		for (int i = 0; i < LANES; i++) {
			const struct journaling_file *file = lane_needs_journal(&lanes[i]) ? lanes[i].journal.file : &files[1];

			if (&lanes[i] == slow)
				continue;
			worker.now_ns += GATHER_PAUSE_NS;
			send_record(i);
			finish_jobs(&slow->job);
			ck_assert_int_eq(outstanding, 0);
			ck_assert(lane_needs_journal(&lanes[i]) && lanes[i].journal.file == file);
		}
		finish_jobs(NULL);
	}
	ck_assert_int_eq(flushes, LANES);
	run_all();
	ck_assert_int_eq(files[0].state, JOURNALING_OPEN);
	ck_assert_int_eq(files[0].journal.position, JOURNAL_BLOCK_BYTES);
}
END_TEST

START_TEST(the_segments_of_a_nearly_full_file_are_flushed_at_once)
{
	for (end_turn(); files[0].state == JOURNALING_OPEN; finish_jobs(NULL))
		send_record(0);
	ck_assert_int_eq(files[0].state, JOURNALING_CLOSING);
	for (int i = 0; i < LANES; i++)
		ck_assert_ptr_nonnull(lanes[i].barrier.segment);
	run_all();
	ck_assert_int_eq(files[0].state, JOURNALING_OPEN);
	ck_assert_int_eq(files[0].journal.position, JOURNAL_BLOCK_BYTES);
}
END_TEST

static bool
has_record_bytes(const struct journaling_file *file)
{
	char path[2 * LOGKIT_PATH_BYTES];
	size_t bytes;
	uint8_t *image;
	bool found = false;

	snprintf(path, sizeof(path), "%s/%s", kit.data_path, file->journal.name);
	image = logkit_read_file(path, &bytes);
	for (size_t at = JOURNAL_BLOCK_BYTES; at < bytes; at++)
		found = found || image[at] != 0;
	free(image);
	return found;
}

static void
pass_seconds(int seconds)
{
	while (seconds-- > 0) {
		worker.now_ns += S;
		end_turn();
		run_all();
	}
}

START_TEST(an_idle_journal_is_wiped_within_a_minute)
{
	ck_assert(has_record_bytes(&files[0]));
	pass_seconds(60);
	ck_assert(!has_record_bytes(&files[0]) && !has_record_bytes(&files[1]));
}
END_TEST

/* After a burst, a trickle overwrites only the start of the file. */
START_TEST(a_trickle_leaves_no_old_entries_behind)
{
	while (files[0].state == JOURNALING_OPEN && files[0].journal.position < files[0].journal.file_bytes / 2)
		send_round();
	for (int i = 0; i < 60; i++) {
		pass_seconds(1);
		send_record(0);
		run_all();
	}
	ck_assert_int_le(files[0].journal.used_bytes, INT64_C(12) * JOURNAL_BLOCK_BYTES);
}
END_TEST

/* Row 1: a failed log still needs its entries. */
START_TEST(a_requested_wipe_is_immediate_or_reports_the_failed_log)
{
	journaling_request_wipe(&worker);
	ck_assert_int_eq(journaling_check_wipe(&worker), EINPROGRESS);
	if (_i == 1)
		fail_force(CALL_FDATASYNC);
	end_turn();
	run_all();
	ck_assert_int_eq(journaling_check_wipe(&worker), _i == 1 ? EIO : 0);
	ck_assert_int_eq(has_record_bytes(&files[0]), _i == 1);
}
END_TEST

/* An ordinary reset leaves the last frames in the file. */
START_TEST(a_wipe_that_is_requested_during_a_reset_needs_another_reset)
{
	worker.now_ns += 10 * S;
	end_turn();
	while (files[0].state != JOURNALING_EMPTYING || !files[0].busy)
		finish_jobs(NULL);
	journaling_request_wipe(&worker);
	run_all();
	ck_assert_int_eq(journaling_check_wipe(&worker), 0);
	ck_assert(!has_record_bytes(&files[0]));
}
END_TEST

static const struct {
	int32_t joins;
	int64_t buffer_mib, file_mib;
} sizes[] = { { 255, 256, 8 }, { 480, 256, 30 }, { 2000, 256, 64 }, { 1000, 64, 16 }, { 1000, 32, 8 } };

/* The first full file is limited by the small segments. */
START_TEST(a_full_file_grows_with_its_members_within_the_memory)
{
	topic.log.segment_bytes = INT64_C(64) * MIB;
	worker.buffer_bytes = sizes[_i].buffer_mib * MIB;
	for (int round = 0; round < 2; round++) {
		files[0].joins = round == 0 ? 0 : sizes[_i].joins;
		files[0].journal.position = files[0].journal.file_bytes;
		files[0].state = JOURNALING_EMPTYING;
		end_turn();
		run_all();
	}
	ck_assert_int_eq(files[0].journal.file_bytes, sizes[_i].file_mib * MIB);
}
END_TEST

/* The running idle flushes leave room for _i more. One flush starts even without room. */
START_TEST(idle_flushes_count_against_the_flushes_that_empty_a_file)
{
	int flushes = 0;

	worker.idle_flushes = worker_count_background_flushes(&worker) - _i;
	for (end_turn(); files[0].state == JOURNALING_OPEN; finish_jobs(NULL))
		send_record(0);
	for (int i = 0; i < LANES; i++)
		if (lanes[i].barrier.segment != NULL)
			flushes++;
	ck_assert_int_eq(flushes, _i == 0 ? 1 : _i);
	worker.idle_flushes = 0;
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("journaling");
	TCase *tests = unit_add_case(suite, "journaling", UNIT_TIMEOUT_S);

	tcase_add_checked_fixture(tests, set_up, tear_down);
	tcase_add_loop_test(tests, a_frame_waits_only_for_producers_that_send_again_at_once, 0, sizeof(stories) / sizeof(*stories));
	tcase_add_loop_test(tests, the_loop_flushes_for_a_lone_producer_on_a_fast_and_idle_disk, 0,
	    sizeof(lone_rows) / sizeof(*lone_rows));
	tcase_add_test(tests, a_second_producer_is_noticed_and_ends_the_flushes_in_the_loop);
	tcase_add_test(tests, frames_go_on_while_the_segments_of_an_old_file_are_flushed_one_by_one);
	tcase_add_test(tests, the_segments_of_a_nearly_full_file_are_flushed_at_once);
	tcase_add_test(tests, an_idle_journal_is_wiped_within_a_minute);
	tcase_add_test(tests, a_trickle_leaves_no_old_entries_behind);
	tcase_add_loop_test(tests, a_requested_wipe_is_immediate_or_reports_the_failed_log, 0, 2);
	tcase_add_test(tests, a_wipe_that_is_requested_during_a_reset_needs_another_reset);
	tcase_add_loop_test(tests, a_full_file_grows_with_its_members_within_the_memory, 0, sizeof(sizes) / sizeof(*sizes));
	tcase_add_loop_test(tests, idle_flushes_count_against_the_flushes_that_empty_a_file, 0, LANES);
	return unit_run(suite);
}
