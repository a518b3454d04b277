/* Readers get the records that are durable only in the journal, whatever their segment shows. */
#include <errno.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "tests/kit/logkit.h"
#include "tests/kit/unit.h"
#include "worker/recovery/journal_set.h"
#include "worker/storage/partition_state.h"
#include "worker/storage/tail.h"

enum { SIZE = 1000, RECORD = 8 + SIZE, FLUSHED = 2, END = 12, SEGMENT_BYTES = 1 << 17 };

static struct logkit kit;
static struct journal journal;
static struct journal_set set;
static int sockets[2];

static void
commit_tail(void)
{
	struct journal_entry entry;

	ck_assert(partition_fits_journal(kit.p));
	partition_journal_begin(kit.p, &entry);
	ck_assert(journal_add(&journal, &entry));
	ck_assert_int_eq(journal_commit(&journal), 0);
	partition_journal_finish(kit.p, &entry);
}

/* FLUSHED records are durable in the segment, and the others up to END in the journal. One arrives during the flush. */
static void
set_up(void)
{
	struct partition_barrier flush;

	logkit_begin(&kit, RECORD_CRC32C, SEGMENT_BYTES);
	logkit_catch_lines();
	logkit_open(&kit);
	ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM, 0, sockets), 0);
	ck_assert_int_eq(journal_create(&journal, kit.data_fd, &(struct journal_owner){ 0 }, JOURNAL_MIN_BYTES), 0);
	partition_keep_tail(kit.p, true);
	logkit_append(&kit, FLUSHED, SIZE);
	partition_barrier_begin(kit.p, &flush);
	logkit_append(&kit, 1, SIZE);
	partition_barrier_run(&flush);
	ck_assert_int_eq(partition_barrier_finish(kit.p, &flush), 0);
	commit_tail();
	logkit_append(&kit, END - FLUSHED - 1, SIZE);
	commit_tail();
}

static void
tear_down(void)
{
	free(logkit_caught_lines());
	close(sockets[0]);
	close(sockets[1]);
	journal_close(&journal);
	journal_set_free(&set);
	logkit_end(&kit);
}

static void
fail_flush(void)
{
	logkit_set_fault((struct logkit_fault){ .call = CALL_FDATASYNC, .at = 1, .error = EIO });
	ck_assert_int_eq(logkit_barrier(&kit), -1);
}

/* Eviction leaves zeros; replay leaves a short file. */
static void
lose_unflushed(bool zeros)
{
	char path[LOGKIT_PATH_BYTES];

	logkit_segment_path(&kit, 0, path);
	logkit_truncate(path, (int64_t)FLUSHED * RECORD);
	if (zeros)
		logkit_truncate(path, SEGMENT_BYTES);
}

static struct slice
take_slice(int offset)
{
	struct partition_place place;
	struct slice slice;

	ck_assert_int_eq(logkit_find(&kit, offset, &place), PARTITION_FOUND);
	partition_slice(&place, SEGMENT_BYTES, &slice);
	ck_assert_int_eq(slice_check(&slice), 0);
	return slice;
}

static void
send_slice(struct slice slice)
{
	while (slice.bytes > 0)
		ck_assert_int_gt(slice_send(&slice, sockets[0], slice_bytes_in_memory(&slice)), 0);
	slice_release(&slice);
}

static void
expect_received(int offset, int end)
{
	uint8_t received[END * RECORD + 1];
	size_t bytes;
	uint8_t *expected = logkit_batch(RECORD_CRC32C, offset, end - offset, SIZE, &bytes);

	ck_assert_int_eq(recv(sockets[1], received, sizeof(received), MSG_DONTWAIT), bytes);
	ck_assert_mem_eq(received, expected, bytes);
	free(expected);
}

static void
expect_readable(int end)
{
	for (int offset = 0; offset < end; offset++) {
		send_slice(take_slice(offset));
		expect_received(offset, end);
	}
}

START_TEST(a_failed_log_serves_records_that_its_segment_lost)
{
	fail_flush();
	lose_unflushed(_i == 1);
	expect_readable(END);
}
END_TEST

START_TEST(a_loss_that_no_flush_has_reported_reaches_no_reader)
{
	lose_unflushed(true);
	expect_readable(END);
}
END_TEST

START_TEST(an_append_too_large_for_the_journal_displaces_nothing)
{
	logkit_append(&kit, 2, JOURNAL_RECORDS_MAX_BYTES);
	partition_keep_tail(kit.p, true);
	logkit_append(&kit, 1, SIZE);
	fail_flush();
	lose_unflushed(true);
	expect_readable(END);
}
END_TEST

/* Row 1: the records are in a frame that is not flushed yet, and are the first ones in the journal. */
START_TEST(followers_that_come_and_go_displace_nothing)
{
	struct journal_entry entry;

	if (_i == 1) {
		ck_assert_int_eq(logkit_barrier(&kit), 0);
		logkit_append(&kit, 1, SIZE);
		ck_assert(partition_fits_journal(kit.p));
		partition_journal_begin(kit.p, &entry);
	}
	partition_keep_tail(kit.p, false);
	partition_keep_recent(kit.p, true);
	for (int i = 0; i <= SHADOW_RECENT_BYTES / RECORD; i++)
		logkit_append(&kit, 1, SIZE);
	partition_keep_recent(kit.p, false);
	ck_assert_int_eq(kit.p->active->shadow.begin.offset, partition_flushed_end(kit.p));
	ck_assert_int_eq(kit.p->active->shadow.end.offset, END + _i);
}
END_TEST

/* Row 0: the appends are copied for the journal. Row 1: for followers. */
START_TEST(a_stream_without_flushes_does_not_fill_the_memory)
{
	const struct shadow *shadow = &kit.p->active->shadow;
	const int limit = _i == 0 ? 2 * JOURNAL_RECORDS_MAX_BYTES : SHADOW_RECENT_BYTES;

	ck_assert_int_eq(logkit_barrier(&kit), 0);
	partition_keep_tail(kit.p, _i == 0);
	partition_keep_recent(kit.p, _i == 1);
	for (int i = 0; i < 3 * JOURNAL_RECORDS_MAX_BYTES / RECORD; i++)
		logkit_append(&kit, 1, SIZE);
	ck_assert_int_gt(shadow->end.position, shadow->begin.position);
	ck_assert_int_le(shadow->end.position - shadow->begin.position, limit);
}
END_TEST

START_TEST(answers_that_began_before_the_failure_stay_intact)
{
	struct slice announced = take_slice(0);
	struct slice_read read;

	send_slice(take_slice(0));
	fail_flush();
	lose_unflushed(false);
	logkit_close(&kit);
	expect_received(0, END);
	slice_read_begin(&announced, 0, announced.bytes, announced.bytes, &read);
	slice_read_run(&read);
	slice_read_end(&read);
	ck_assert_int_eq(read.error, 0);
	send_slice(announced);
	expect_received(0, END);
}
END_TEST

static const struct {
	int durable_end;
	bool foreign, readable;
} restarts[] = { { END, false, true }, { FLUSHED + 1, false, true }, { END + 1, false, false }, { END, true, false } };

START_TEST(the_next_worker_serves_records_that_it_cannot_restore)
{
	int end = restarts[_i].durable_end;

	logkit_close(&kit);
	lose_unflushed(true);
	ck_assert_int_eq(journal_set_read(&set, kit.data_fd, NULL), 0);
	set.runs[0].entry.identity[0] ^= restarts[_i].foreign;
	kit.known = (struct partition_known){ .start = START_FAILED, .durable_end = end, .shown_end = end, .journals = &set };
	logkit_set_fault((struct logkit_fault){ .call = restarts[_i].foreign ? CALL_OPEN : CALL_PWRITE, .at = 1, .error = EIO });
	partition_open(kit.data_fd, "t-0", &kit.settings, &kit.known, &kit.opened);
	journal_set_free(&set);
	kit.p = kit.opened.partition;
	ck_assert(kit.opened.outcome == OPEN_FAILED && (kit.p != NULL) == restarts[_i].readable);
	if (kit.p != NULL)
		expect_readable(end);
}
END_TEST

START_TEST(a_flush_or_a_roll_frees_the_copy)
{
	struct slice slice = take_slice(0);

	ck_assert_int_eq(_i == 0 ? logkit_barrier(&kit) : logkit_roll(&kit, NULL, 0, 0), 0);
	ck_assert_ptr_null(slice.segment->shadow.records);
	send_slice(slice);
	expect_received(0, END);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("shadow");

	for (int mapped = 0; mapped < 2; mapped++) {
		TCase *tests = unit_add_case(suite, mapped ? "mapped" : "file", UNIT_TIMEOUT_S);

		tcase_add_checked_fixture(tests, mapped ? logkit_mapped_mode : logkit_file_mode, NULL);
		tcase_add_checked_fixture(tests, set_up, tear_down);
		tcase_add_loop_test(tests, a_failed_log_serves_records_that_its_segment_lost, 0, 2);
		tcase_add_test(tests, a_loss_that_no_flush_has_reported_reaches_no_reader);
		tcase_add_test(tests, an_append_too_large_for_the_journal_displaces_nothing);
		tcase_add_loop_test(tests, followers_that_come_and_go_displace_nothing, 0, 2);
		tcase_add_loop_test(tests, a_stream_without_flushes_does_not_fill_the_memory, 0, 2);
		tcase_add_test(tests, answers_that_began_before_the_failure_stay_intact);
		tcase_add_loop_test(tests, the_next_worker_serves_records_that_it_cannot_restore, 0,
		    sizeof(restarts) / sizeof(restarts[0]));
		tcase_add_loop_test(tests, a_flush_or_a_roll_frees_the_copy, 0, 2);
	}
	return unit_run(suite);
}
