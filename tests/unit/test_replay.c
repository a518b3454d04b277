/* A log and a journal after a crash: what replay restores, what it leaves alone, and when the file may go. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/bytes.h"
#include "common/clock.h"
#include "common/crc32c.h"
#include "tests/kit/allocations.h"
#include "tests/kit/logkit.h"
#include "tests/kit/unit.h"
#include "worker/recovery/replay.h"
#include "worker/search/search.h"
#include "worker/storage/syscalls.h"
#include "worker/storage/tail.h"

enum { SIZE = 100, RECORD = 8 + SIZE, FLUSHED = 2, END = 5, BLOCK = JOURNAL_BLOCK_BYTES, NONE = -1 };

static const struct journal_owner owner = { .broker_id = 7, .worker = 1 };
static struct logkit kit;
static struct journal journal;
static struct journal_set set;
static char segment[LOGKIT_PATH_BYTES], file[2 * LOGKIT_PATH_BYTES];

static bool
journal_tail(void)
{
	struct journal_entry entry;

	if (!partition_fits_journal(kit.p))
		return false;
	partition_journal_begin(kit.p, &entry);
	if (!journal_add(&journal, &entry))
		return false;
	ck_assert_int_eq(journal_commit(&journal), 0);
	partition_journal_finish(kit.p, &entry);
	return true;
}

static bool
journal_record(void)
{
	partition_keep_tail(kit.p, true);
	logkit_append(&kit, 1, SIZE);
	return journal_tail();
}

/* FLUSHED records are in the segment. Each of the others, up to END, has a frame. */
static void
set_up(void)
{
	logkit_begin(&kit, RECORD_CRC32C, 1 << 16);
	logkit_catch_lines();
	logkit_open(&kit);
	logkit_append(&kit, FLUSHED, SIZE);
	ck_assert_int_eq(logkit_barrier(&kit), 0);
	ck_assert_int_eq(journal_create(&journal, kit.data_fd, &owner, JOURNAL_MIN_BYTES), 0);
	for (int i = FLUSHED; i < END; i++)
		ck_assert(journal_record());
	logkit_segment_path(&kit, 0, segment);
	snprintf(file, sizeof(file), "%s/%s", kit.data_path, journal.name);
}

static void
tear_down(void)
{
	free(logkit_caught_lines());
	journal_close(&journal);
	journal_set_free(&set);
	logkit_end(&kit);
}

static void
cut_power(int64_t kept_bytes)
{
	logkit_close(&kit);
	logkit_truncate(segment, kept_bytes);
	journal_set_free(&set);
	journal_set_read(&set, kit.data_fd, NULL);
	kit.known.journals = &set;
	kit.known.start = START_COLD;
}

static bool
survives_sweep(void)
{
	replay_sweep(kit.data_fd, &set, NULL);
	return access(file, F_OK) == 0;
}

static void
expect_log(int64_t end)
{
	logkit_open(&kit);
	ck_assert_int_eq(partition_log_end(kit.p), end);
	logkit_expect(&kit, 0, end, SIZE);
}

static const struct {
	int kept_bytes, segment_flip, journal_flip;
	int end, damage_position;	/* end NONE: the log stays closed */
} crashes[] = {
	{ FLUSHED * RECORD,     NONE,            NONE,           END,     NONE },
	{ 3 * RECORD + 9,       NONE,            NONE,           END,     NONE },
	{ END * RECORD,         NONE,            NONE,           END,     NONE },
	{ END * RECORD,         3 * RECORD + 20, NONE,           END,     NONE },
	{ FLUSHED * RECORD - 1, NONE,            NONE,           NONE,    NONE },
	{ END * RECORD,         RECORD + 20,     NONE,           NONE,    NONE },
	{ FLUSHED * RECORD,     NONE,            3 * BLOCK + 99, END - 1, NONE },
	{ FLUSHED * RECORD,     NONE,            2 * BLOCK + 99, NONE,    2 * BLOCK },
	{ 4 * RECORD,           NONE,            2 * BLOCK + 99, END,     2 * BLOCK },
	{ FLUSHED * RECORD,     NONE,            17,             END,     0 },
};

START_TEST(a_log_gets_its_records_back_or_stays_closed)
{
	if (crashes[_i].segment_flip != NONE)
		logkit_flip(segment, crashes[_i].segment_flip);
	if (crashes[_i].journal_flip != NONE)
		logkit_flip(file, crashes[_i].journal_flip);
	cut_power(crashes[_i].kept_bytes);
	ck_assert_int_eq(set.files[0].damage_position, crashes[_i].damage_position);
	ck_assert(survives_sweep());
	if (crashes[_i].end == NONE)
		ck_assert_ptr_nonnull(strstr(logkit_refused(&kit), journal.name));
	else
		expect_log(crashes[_i].end);
	ck_assert(survives_sweep() == (crashes[_i].end == NONE));
}
END_TEST

START_TEST(the_recovery_point_and_a_stop_ignore_what_only_the_journal_has)
{
	struct stop_state state;

	ck_assert_int_eq(partition_durable_end(kit.p), END);
	ck_assert_int_eq(partition_leave(kit.p, &state), -1);
	ck_assert_int_eq(partition_release(kit.p, &state), -1);
	partition_ask_point(kit.p);
	ck_assert_int_eq(logkit_upkeep(&kit, 0), 0);
	cut_power(FLUSHED * RECORD);
	expect_log(END);
}
END_TEST

/* In row 1, the version without journals has also stored a recovery point. */
START_TEST(newer_records_are_not_overwritten)
{
	cut_power(FLUSHED * RECORD);
	kit.known.journals = NULL;
	logkit_open(&kit);
	logkit_append(&kit, 1, SIZE / 2);
	if (_i == 1)
		logkit_reopen(&kit);
	kit.known.journals = &set;
	logkit_reopen(&kit);
	ck_assert_int_eq(partition_log_end(kit.p), FLUSHED + 1);
	logkit_expect(&kit, FLUSHED, FLUSHED + 1, SIZE / 2);
	ck_assert(!survives_sweep());
}
END_TEST

START_TEST(a_log_without_an_identity_is_restored_and_one_with_another_is_not)
{
	cut_power(FLUSHED * RECORD);
	if (_i == 0)
		logkit_remove_manifest(&kit);
	else
		set.runs[0].entry.identity[0] ^= 1;
	expect_log(_i == 0 ? END : FLUSHED);
}
END_TEST

/* Version 1.2.0 draws a new identity for such a log, and cannot store it while the disk is full. */
START_TEST(a_log_with_an_outdated_manifest_is_restored_under_any_identity)
{
	int dir_fd = open(kit.path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	cut_power(FLUSHED * RECORD);
	ck_assert_int_eq(manifest_set_aside(dir_fd), 0);
	close(dir_fd);
	set.runs[0].entry.identity[0] ^= 1;
	expect_log(END);
}
END_TEST

START_TEST(a_full_journal_is_reset_and_its_old_frames_do_not_count)
{
	while (journal_record())
		ck_assert_int_eq(logkit_file_bytes(file), JOURNAL_MIN_BYTES);
	ck_assert_int_eq(journal_reset(&journal), 0);
	cut_power(FLUSHED * RECORD);
	ck_assert_uint_eq(set.run_count, 0);
	ck_assert_int_eq(set.files[0].damage_position, NONE);
}
END_TEST

START_TEST(an_entry_needs_all_records_after_the_durable_end)
{
	partition_keep_tail(kit.p, false);
	logkit_append(&kit, 1, SIZE);
	ck_assert(!journal_record());
}
END_TEST

START_TEST(a_failed_replay_is_repeated)
{
	cut_power(FLUSHED * RECORD);
	logkit_set_fault((struct logkit_fault){ .call = _i == 0 ? CALL_PWRITE : CALL_FDATASYNC, .at = 1, .error = EIO });
	logkit_refused(&kit);
	ck_assert(kit.opened.outcome == OPEN_FAILED && survives_sweep());
	kit.known.start = START_COLD_FAILED;
	expect_log(END);
}
END_TEST

static const struct {
	int call, error;
	enum open_outcome outcome;
} shortages[] = {
	{ CALL_PWRITE,    ENOSPC, OPEN_AWAITS_SPACE },
	{ CALL_PWRITE,    EDQUOT, OPEN_AWAITS_SPACE },
	{ CALL_OPEN,      EMFILE, OPEN_SHORT },
	{ CALL_FDATASYNC, ENOSPC, OPEN_FAILED },
};

START_TEST(a_shortage_fails_a_replay_only_in_its_flush)
{
	cut_power(FLUSHED * RECORD);
	logkit_set_fault((struct logkit_fault){ .call = shortages[_i].call, .at = 1, .error = shortages[_i].error });
	partition_open(kit.data_fd, "t-0", &kit.settings, &kit.known, &kit.opened);
	kit.p = kit.opened.partition;
	ck_assert(kit.opened.outcome == shortages[_i].outcome && survives_sweep());
	ck_assert(kit.opened.outcome == OPEN_AWAITS_SPACE ? kit.p != NULL && partition_visible_end(kit.p) == END : kit.p == NULL);
	logkit_close(&kit);
	expect_log(END);
}
END_TEST

START_TEST(a_device_with_large_sectors_gets_a_journal_without_direct_writes)
{
	journal_close(&journal);
	/* The first write fills the file, and the second is its header. */
	logkit_set_fault((struct logkit_fault){ .call = CALL_PWRITE, .at = 2, .error = EINVAL, .aim = LOGKIT_AT_ALL });
	ck_assert_int_eq(journal_create(&journal, kit.data_fd, &owner, JOURNAL_MIN_BYTES), 0);
	ck_assert(logkit_fault_hit() && (fcntl(journal.fd, F_GETFL) & O_DIRECT) == 0 && journal_record());
}
END_TEST

START_TEST(an_unreadable_journal_keeps_the_log_closed)
{
	logkit_set_fault((struct logkit_fault){ .call = CALL_PREAD, .at = 1, .error = EIO, .sticky = true, .aim = LOGKIT_AT_ALL });
	cut_power(FLUSHED * RECORD);
	logkit_clear_fault();
	ck_assert_ptr_nonnull(strstr(logkit_refused(&kit), journal.name));
	ck_assert(kit.opened.short_of != 0 && survives_sweep());
}
END_TEST

START_TEST(the_journal_waits_for_a_directory_that_was_moved_away)
{
	cut_power(FLUSHED * RECORD);
	ck_assert_int_eq(renameat(kit.data_fd, "t-0", kit.data_fd, "away"), 0);
	ck_assert(survives_sweep());
	ck_assert_int_eq(renameat(kit.data_fd, "away", kit.data_fd, "t-0"), 0);
}
END_TEST

START_TEST(a_worker_skips_only_the_journals_of_peers_with_its_broker_id)
{
	const struct journal_owner readers[] = { { owner.broker_id, 0 }, owner, { owner.broker_id + 1, 0 } };

	ck_assert_int_eq(journal_set_read(&set, kit.data_fd, &readers[_i]), 0);
	ck_assert_uint_eq(set.file_count, _i > 0);
}
END_TEST

/* Fails the n-th system call, or the n-th allocation. */
static void
begin_fault(bool memory, int n)
{
	if (memory && !allocations_are_counted())
		unit_skip("a sanitizer replaces malloc");
	logkit_set_fault((struct logkit_fault){ .call = LOGKIT_ANY, .at = memory ? 0 : n, .error = EIO, .aim = LOGKIT_AT_ALL });
	allocations_fail_at((unsigned long)n);
	allocations_watch(memory);
}

/* Returns false if there was no n-th. */
static bool
end_fault(int n)
{
	allocations_watch(false);
	logkit_clear_fault();
	return logkit_fault_hit() || allocations_count() >= (unsigned long)n;
}

START_TEST(a_failed_creation_leaves_no_file_and_no_descriptor)
{
	int descriptors;
	bool hit = true;

	journal_close(&journal);
	journal_remove(kit.data_fd, journal.name);
	descriptors = unit_open_descriptors();
	for (int n = 1; hit; n++) {
		int done;

		begin_fault(_i, n);
		done = journal_create(&journal, kit.data_fd, &owner, JOURNAL_MIN_BYTES);
		hit = end_fault(n);
		ck_assert_int_eq(done, hit ? -1 : 0);
		ck_assert_int_eq(journal_set_read(&set, kit.data_fd, NULL), 0);
		ck_assert_uint_eq(set.file_count, hit ? 0 : 1);
		ck_assert_int_eq(unit_open_descriptors() - descriptors, hit ? 0 : 1);
		journal_set_free(&set);
	}
}
END_TEST

START_TEST(a_failed_read_gives_an_error_and_no_part_of_the_records)
{
	bool hit = true;

	for (int n = 1; hit; n++) {
		int done;

		begin_fault(_i, n);
		done = journal_set_read(&set, kit.data_fd, NULL);
		hit = end_fault(n);
		if (done == 0)
			ck_assert(set.run_count == 1 && set.runs[0].entry.end_offset == END);
		else
			ck_assert(hit && set.run_count == 0 && set.file_count == 0 && set.error == (_i ? ENOMEM : EIO));
		journal_set_free(&set);
	}
}
END_TEST

START_TEST(no_fault_makes_needed_records_look_obsolete)
{
	const struct replay_options options = { .start = START_FAILED, .durable_end = END };
	bool hit = true;

	for (int n = 1; hit; n++) {
		enum replay_verdict verdict;

		cut_power(FLUSHED * RECORD + 9);
		begin_fault(_i, n);
		replay_sweep(kit.data_fd, &set, NULL);
		end_fault(n);
		ck_assert_int_eq(access(file, F_OK), 0);
		begin_fault(_i, n);
		verdict = replay_apply(kit.data_fd, &set.runs[0].entry, &options);
		hit = end_fault(n);
		if (hit && verdict == REPLAY_ERROR)
			continue;
		ck_assert_int_eq(verdict, REPLAY_NEEDED);
		ck_assert_int_eq(replay_judge(kit.data_fd, &set.runs[0].entry), REPLAY_PRESENT);
	}
	expect_log(END);
}
END_TEST

static int
lose_run(int fd)
{
	return ftruncate(fd, (off_t)FLUSHED * RECORD);
}

START_TEST(a_replay_fails_if_the_disk_does_not_keep_it)
{
	const struct replay_options options = { .start = START_COLD };
	int (*flush)(int) = syscalls.fdatasync;
	bool failed;

	cut_power(FLUSHED * RECORD);
	syscalls.fdatasync = lose_run;
	failed = replay_apply(kit.data_fd, &set.runs[0].entry, &options) == REPLAY_ERROR && errno == EIO;
	syscalls.fdatasync = flush;
	ck_assert(failed && survives_sweep());
}
END_TEST

/* The segment has one more record than the journal. */
static const struct {
	struct replay_options options;
	int end;
} cuts[] = {
	{ { .start = START_FAILED, .durable_end = END },     END },
	{ { .start = START_FAILED, .durable_end = END + 1 }, END + 1 },
	{ { .start = START_COLD_FAILED },                    END + 1 },
	{ { .start = START_FLUSHING, .durable_end = END },   END + 1 },
};

START_TEST(a_replay_after_a_failed_flush_cuts_only_unpublished_records)
{
	logkit_append(&kit, 1, SIZE);
	logkit_flip(segment, FLUSHED * RECORD + 20);
	cut_power((END + 1) * RECORD);
	ck_assert_int_eq(replay_apply(kit.data_fd, &set.runs[0].entry, &cuts[_i].options), REPLAY_NEEDED);
	expect_log(cuts[_i].end);
}
END_TEST

START_TEST(a_run_of_another_format_segment_or_directory_is_foreign)
{
	struct journal_entry run;

	cut_power(FLUSHED * RECORD);
	run = set.runs[0].entry;
	if (_i == 0)
		run.format = RECORD_PLAIN;
	else if (_i == 1)
		run.base = 1;
	else
		run.name = "t-1";
	ck_assert_int_eq(replay_judge(kit.data_fd, &run), _i < 2 ? REPLAY_FOREIGN : REPLAY_NO_LOG);
}
END_TEST

static void
expect_line(const char *text)
{
	char *lines = logkit_caught_lines();

	logkit_catch_lines();
	ck_assert_msg(strstr(lines, text) != NULL, "no '%s' in: %s", text, lines);
	free(lines);
}

START_TEST(the_journal_of_a_missing_segment_stays_and_is_reported)
{
	cut_power(FLUSHED * RECORD);
	ck_assert_int_eq(unlink(segment), 0);
	ck_assert_int_eq(replay_judge(kit.data_fd, &set.runs[0].entry), REPLAY_NO_SEGMENT);
	replay_sweep(kit.data_fd, &set, &(struct replay_reporter){ .data_dir = "data", .topics = &(struct topics){ 0 } });
	ck_assert_int_eq(access(file, F_OK), 0);
	expect_line("holds acknowledged records of partition t-0");
}
END_TEST

START_TEST(a_failed_removal_is_reported)
{
	logkit_set_fault((struct logkit_fault){ .call = _i == 0 ? CALL_UNLINK : CALL_FSYNC, .at = 1, .error = EIO });
	journal_remove(kit.data_fd, journal.name);
	expect_line("cannot remove this obsolete journal");
}
END_TEST

START_TEST(a_full_frame_refuses_an_entry_that_the_next_frame_takes)
{
	static const uint8_t records[JOURNAL_RECORDS_MAX_BYTES];
	struct journal_entry entry = { "u-0", .continues = true, .end_offset = 1, .bytes = sizeof(records), .records = records };

	journal_close(&journal);
	ck_assert_int_eq(journal_create(&journal, kit.data_fd, &owner, JOURNAL_USUAL_BYTES / 4), 0);
	while (journal_add(&journal, &entry)) {
		entry.offset = entry.end_offset++;
		entry.position += JOURNAL_RECORDS_MAX_BYTES;
	}
	ck_assert(journal_commit(&journal) == 0 && journal_add(&journal, &entry) && journal_commit(&journal) == 0);
	ck_assert_int_eq(journal_set_read_file(&set, kit.data_fd, journal.name), 0);
	ck_assert(set.run_count == 1 && set.files[0].damage_position == NONE);
	ck_assert_uint_eq(set.runs[0].entry.bytes, (size_t)entry.position + entry.bytes);
}
END_TEST

static const struct journal_entry impossible[] = {
	{ "../t-0", .end_offset = 1, .bytes = 1 },
	{ "t-0", .end_offset = 1, .bytes = 1, .base = -1 },
	{ "t-0", .end_offset = 1, .bytes = 1, .base = 1 },
	{ "t-0", .end_offset = 0, .bytes = 1 },
	{ "t-0", .end_offset = 1, .bytes = 0 },
	{ "t-0", .end_offset = 1, .bytes = 1, .position = -1 },
	{ "t-0", .end_offset = 1, .bytes = 1, .position = INT64_MAX },
};

START_TEST(an_impossible_entry_is_damage_and_spares_the_others)
{
	struct journal_entry entry = impossible[_i];
	int64_t position = journal.position;

	entry.records = (const uint8_t *)"x";
	ck_assert(journal_add(&journal, &entry) && journal_commit(&journal) == 0);
	cut_power(FLUSHED * RECORD);
	ck_assert_int_eq(set.files[0].damage_position, position);
	expect_log(END);
}
END_TEST

/* Row n keeps the header and n frames. */
START_TEST(a_shortened_journal_is_damage_and_gives_its_whole_frames)
{
	int64_t bytes = (int64_t)(_i + 1) * BLOCK;

	logkit_truncate(file, bytes);
	cut_power(FLUSHED * RECORD);
	ck_assert_int_eq(set.files[0].damage_position, bytes);
	expect_log(FLUSHED + _i);
}
END_TEST

START_TEST(a_journal_of_a_later_version_keeps_the_log_closed)
{
	size_t bytes;
	uint8_t *image = logkit_read_file(file, &bytes);

	bytes_put_i32(image + 4 + strlen(JOURNAL_MAGIC), JOURNAL_VERSION + 1);
	bytes_put_u32(image, crc32c(image + 4, JOURNAL_HEADER_BYTES - 4));
	logkit_change(file, 0, image, JOURNAL_HEADER_BYTES);
	free(image);
	cut_power(FLUSHED * RECORD);
	ck_assert_ptr_nonnull(strstr(logkit_refused(&kit), "from a later version"));
	ck_assert(survives_sweep());
}
END_TEST

START_TEST(only_the_journal_of_the_active_segment_is_needed)
{
	ck_assert_int_eq(logkit_roll(&kit, NULL, 0, 0), 0);
	journal_close(&journal);
	ck_assert_int_eq(journal_create(&journal, kit.data_fd, &owner, JOURNAL_MIN_BYTES), 0);
	ck_assert(journal_record());
	logkit_remove_index(&kit, 0);
	logkit_segment_path(&kit, END, segment);
	cut_power(0);
	ck_assert_int_eq(replay_judge(kit.data_fd, &set.runs[0].entry), REPLAY_OBSOLETE);
	ck_assert(!survives_sweep() && faccessat(kit.data_fd, journal.name, F_OK, 0) == 0);
	expect_log(END + 1);
}
END_TEST

START_TEST(a_replay_does_not_guess_the_recovery_point_in_a_shortage)
{
	cut_power(FLUSHED * RECORD);
	logkit_set_fault((struct logkit_fault){ .call = CALL_OPEN, .at = 1, .error = EMFILE, .aim = LOGKIT_AT_CACHES });
	ck_assert(replay_judge(kit.data_fd, &set.runs[0].entry) == REPLAY_ERROR && errno == EMFILE);
}
END_TEST

static int
fail_flush(int fd)
{
	(void)fd;
	errno = EIO;
	return -1;
}

/* A full disk can stop a replay at any byte, also just before the part of a record that the power cut has left. */
static const int unwritten_bytes[] = { 2, SIZE / 2 };

START_TEST(a_replay_that_stopped_inside_a_sector_leaves_no_damage)
{
	static const uint8_t zeros[SIZE];

	logkit_change(segment, (END - 1) * RECORD - SIZE / 2, zeros, (size_t)unwritten_bytes[_i]);
	cut_power((int64_t)END * RECORD);
	logkit_set_fault((struct logkit_fault){ .call = CALL_PWRITE, .at = 1, .error = ENOSPC });
	logkit_open(&kit);
	ck_assert_int_eq(kit.opened.outcome, OPEN_AWAITS_SPACE);
	ck_assert_int_eq(partition_visible_end(kit.p), END);
}
END_TEST

START_TEST(a_log_on_a_full_disk_is_not_served_if_its_flush_fails)
{
	int (*flush)(int) = syscalls.fdatasync;

	cut_power(FLUSHED * RECORD);
	logkit_set_fault((struct logkit_fault){ .call = CALL_PWRITE, .at = 1, .error = ENOSPC });
	syscalls.fdatasync = fail_flush;
	logkit_refused(&kit);
	syscalls.fdatasync = flush;
	ck_assert(kit.opened.outcome == OPEN_FAILED && kit.opened.short_of == 0 && survives_sweep());
}
END_TEST

START_TEST(a_log_on_a_full_disk_is_not_served_with_a_gap_in_its_journal)
{
	logkit_flip(file, 2 * BLOCK + 99);
	cut_power(FLUSHED * RECORD);
	logkit_set_fault((struct logkit_fault){ .call = CALL_PWRITE, .at = 1, .error = ENOSPC });
	logkit_refused(&kit);
	ck_assert(logkit_fault_hit() && survives_sweep());
}
END_TEST

START_TEST(a_journal_that_was_cut_from_outside_is_not_reused)
{
	logkit_truncate(file, BLOCK);
	ck_assert_int_eq(journal_reset(&journal), -1);
}
END_TEST

START_TEST(a_frame_makes_nothing_durable_in_a_log_that_failed_meanwhile)
{
	struct journal_entry entry;

	partition_keep_tail(kit.p, true);
	logkit_append(&kit, 1, SIZE);
	ck_assert(partition_fits_journal(kit.p));
	partition_journal_begin(kit.p, &entry);
	logkit_set_fault((struct logkit_fault){ .call = CALL_FDATASYNC, .at = 1, .error = EIO });
	ck_assert_int_eq(logkit_barrier(&kit), -1);
	partition_journal_finish(kit.p, &entry);
	ck_assert_int_eq(partition_durable_end(kit.p), END);
}
END_TEST

static void
expect_bounds(int64_t time_ms, int64_t lower, int64_t upper)
{
	struct search *search = search_begin(kit.p, time_ms);
	struct search_bounds bounds;

	search_run(search);
	ck_assert_int_eq(search_finish(search, &bounds), 0);
	ck_assert_int_eq(bounds.lower, lower);
	ck_assert_int_eq(bounds.upper, upper);
}

/* The records are ten seconds apart, and two of them share an entry. Row 1 is a kill, which also keeps the unjournaled last one. */
START_TEST(journaled_records_keep_their_times)
{
	enum { STEP_MS = 10000, COUNT = 5 };
	const int64_t first_ms = clock_wall_ms();

	for (int i = 1; i <= COUNT; i++) {
		logkit_wall_ms = first_ms + (int64_t)i * STEP_MS;
		logkit_append(&kit, 1, SIZE);
		ck_assert(i == 2 || i == COUNT || journal_tail());
	}
	cut_power((int64_t)(_i == 0 ? FLUSHED : END + COUNT) * RECORD);
	expect_log(END + COUNT - 1 + _i);
	for (int i = 0; i < COUNT - 1; i++)
		expect_bounds(first_ms + (int64_t)i * STEP_MS + STEP_MS / 2, END + i, END + i);
	expect_bounds(logkit_wall_ms - STEP_MS / 2, END + COUNT - 1, END + COUNT - 1 + _i);
}
END_TEST

START_TEST(journaled_records_stay_apart_at_a_whole_second)
{
	const int64_t second_ms = (clock_wall_ms() / 1000 + 10) * 1000;

	for (int i = 0; i < 4; i++) {
		logkit_wall_ms = second_ms - 2 + i;
		logkit_append(&kit, 1, SIZE);
		ck_assert(journal_tail());
	}
	cut_power((int64_t)FLUSHED * RECORD);
	expect_log(END + 4);
	expect_bounds(second_ms - 1, END, END + 2);
	expect_bounds(second_ms, END + 2, END + 4);
}
END_TEST

START_TEST(a_journal_of_the_largest_size_is_read_to_its_end)
{
	journal_close(&journal);
	ck_assert_int_eq(unlink(file), 0);
	ck_assert_int_eq(logkit_barrier(&kit), 0);
	ck_assert_int_eq(journal_create(&journal, kit.data_fd, &owner, JOURNAL_MAX_BYTES), 0);
	journal.position = JOURNAL_MAX_BYTES - BLOCK;
	ck_assert(journal_record());
	cut_power(END * RECORD);
	expect_log(END + 1);
}
END_TEST

static void
add_fault_tests(TCase *tests)
{
	tcase_add_checked_fixture(tests, logkit_file_mode, NULL);
	tcase_add_checked_fixture(tests, set_up, tear_down);
	tcase_add_loop_test(tests, a_failed_creation_leaves_no_file_and_no_descriptor, 0, 2);
	tcase_add_loop_test(tests, a_failed_read_gives_an_error_and_no_part_of_the_records, 0, 2);
	tcase_add_loop_test(tests, no_fault_makes_needed_records_look_obsolete, 0, 2);
	tcase_add_test(tests, a_replay_fails_if_the_disk_does_not_keep_it);
	tcase_add_loop_test(tests, a_replay_after_a_failed_flush_cuts_only_unpublished_records, 0, sizeof(cuts) / sizeof(cuts[0]));
	tcase_add_loop_test(tests, a_run_of_another_format_segment_or_directory_is_foreign, 0, 3);
	tcase_add_test(tests, the_journal_of_a_missing_segment_stays_and_is_reported);
	tcase_add_loop_test(tests, a_failed_removal_is_reported, 0, 2);
	tcase_add_test(tests, a_full_frame_refuses_an_entry_that_the_next_frame_takes);
	tcase_add_loop_test(tests, an_impossible_entry_is_damage_and_spares_the_others, 0,
	    sizeof(impossible) / sizeof(impossible[0]));
	tcase_add_loop_test(tests, a_shortened_journal_is_damage_and_gives_its_whole_frames, 0, 2);
	tcase_add_test(tests, a_journal_of_a_later_version_keeps_the_log_closed);
	tcase_add_test(tests, journaled_records_stay_apart_at_a_whole_second);
	tcase_add_loop_test(tests, journaled_records_keep_their_times, 0, 2);
	tcase_add_test(tests, a_journal_of_the_largest_size_is_read_to_its_end);
	tcase_add_test(tests, only_the_journal_of_the_active_segment_is_needed);
	tcase_add_test(tests, a_replay_does_not_guess_the_recovery_point_in_a_shortage);
	tcase_add_loop_test(tests, a_replay_that_stopped_inside_a_sector_leaves_no_damage, 0,
	    sizeof(unwritten_bytes) / sizeof(unwritten_bytes[0]));
	tcase_add_test(tests, a_log_on_a_full_disk_is_not_served_if_its_flush_fails);
	tcase_add_test(tests, a_log_on_a_full_disk_is_not_served_with_a_gap_in_its_journal);
	tcase_add_test(tests, a_journal_that_was_cut_from_outside_is_not_reused);
	tcase_add_test(tests, a_frame_makes_nothing_durable_in_a_log_that_failed_meanwhile);
}

static int (*real_open)(int dir_fd, const char *name, int flags, mode_t mode);
static int direct_opens;

/* The file "disk" is the journal as a direct read sees it. */
static int
open_disk_or_cache(int dir_fd, const char *name, int flags, mode_t mode)
{
	if ((flags & O_DIRECT) == 0 || strcmp(name, journal.name) != 0)
		return real_open(dir_fd, name, flags, mode);
	direct_opens++;
	return real_open(dir_fd, "disk", flags & ~O_DIRECT, mode);
}

/* The last frame is only in the page cache. With `_i` 1 the log is renamed, and with 2 the cache shows damage. */
START_TEST(the_journal_of_a_peer_is_read_from_the_disk_only_if_the_cache_shows_a_need)
{
	char disk[2 * LOGKIT_PATH_BYTES];
	size_t bytes;
	uint8_t *image = logkit_read_file(file, &bytes);

	snprintf(disk, sizeof(disk), "%s/disk", kit.data_path);
	logkit_write_file(disk, image, bytes);
	free(image);
	ck_assert(journal_record());
	logkit_close(&kit);
	ck_assert(_i != 1 || renameat(kit.data_fd, "t-0", kit.data_fd, "u-0") == 0);
	if (_i == 2)
		logkit_flip(file, BLOCK + JOURNAL_FRAME_HEADER_BYTES);
	real_open = syscalls.open;
	syscalls.open = open_disk_or_cache;
	direct_opens = 0;
	ck_assert_int_eq(journal_set_read_all(&set, kit.data_fd, &(struct journal_owner){ .broker_id = owner.broker_id }), 0);
	syscalls.open = real_open;
	ck_assert_int_eq(direct_opens, _i == 0 ? 0 : 1);
	ck_assert_uint_eq(set.run_count, _i == 1 ? 1 : 0);
	if (_i == 1) {
		ck_assert_int_eq(journal_set_next(&set, "u-0", NULL)->entry.end_offset, END);
		ck_assert_int_eq(renameat(kit.data_fd, "u-0", kit.data_fd, "t-0"), 0);
	}
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("replay");

	for (int mapped = 0; mapped < 2; mapped++) {
		TCase *tests = unit_add_case(suite, mapped ? "mapped" : "file", UNIT_TIMEOUT_S);

		tcase_add_checked_fixture(tests, mapped ? logkit_mapped_mode : logkit_file_mode, NULL);
		tcase_add_checked_fixture(tests, set_up, tear_down);
		tcase_add_loop_test(tests, a_log_gets_its_records_back_or_stays_closed, 0, sizeof(crashes) / sizeof(crashes[0]));
		tcase_add_test(tests, the_recovery_point_and_a_stop_ignore_what_only_the_journal_has);
		tcase_add_loop_test(tests, newer_records_are_not_overwritten, 0, 2);
		tcase_add_loop_test(tests, a_log_without_an_identity_is_restored_and_one_with_another_is_not, 0, 2);
		tcase_add_test(tests, a_log_with_an_outdated_manifest_is_restored_under_any_identity);
		tcase_add_test(tests, a_full_journal_is_reset_and_its_old_frames_do_not_count);
		tcase_add_test(tests, an_entry_needs_all_records_after_the_durable_end);
		tcase_add_loop_test(tests, a_failed_replay_is_repeated, 0, 2);
		tcase_add_loop_test(tests, a_shortage_fails_a_replay_only_in_its_flush, 0,
		    sizeof(shortages) / sizeof(shortages[0]));
		tcase_add_test(tests, a_device_with_large_sectors_gets_a_journal_without_direct_writes);
		tcase_add_test(tests, an_unreadable_journal_keeps_the_log_closed);
		tcase_add_test(tests, the_journal_waits_for_a_directory_that_was_moved_away);
		tcase_add_loop_test(tests, a_worker_skips_only_the_journals_of_peers_with_its_broker_id, 0, 3);
		tcase_add_loop_test(tests, the_journal_of_a_peer_is_read_from_the_disk_only_if_the_cache_shows_a_need, 0, 3);
	}
	add_fault_tests(unit_add_case(suite, "faults", UNIT_TIMEOUT_S));
	return unit_run(suite);
}
