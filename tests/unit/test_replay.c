/* A log and a journal after a crash: what replay restores, what it leaves alone, and when the file may go. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/kit/logkit.h"
#include "tests/kit/unit.h"
#include "worker/recovery/replay.h"
#include "worker/storage/tail.h"

enum { SIZE = 100, RECORD = 8 + SIZE, FLUSHED = 2, END = 5, BLOCK = JOURNAL_BLOCK_BYTES, NONE = -1 };

static const struct journal_owner owner = { .broker_id = 7, .worker = 1 };
static struct logkit kit;
static struct journal journal;
static struct journal_set set;
static char segment[LOGKIT_PATH_BYTES], file[2 * LOGKIT_PATH_BYTES];

static bool
journal_record(void)
{
	struct journal_entry entry;

	partition_keep_tail(kit.p, true);
	logkit_append(&kit, 1, SIZE);
	if (!partition_journal_begin(kit.p, &entry) || !journal_add(&journal, &entry))
		return false;
	ck_assert_int_eq(journal_commit(&journal), 0);
	partition_journal_finish(kit.p, &entry);
	return true;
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
	kit.known.from_disk = true;
}

static bool
survives_sweep(void)
{
	replay_sweep(kit.data_fd, &set, false);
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
	logkit_append(&kit, 1, SIZE);
	ck_assert(!journal_record());
}
END_TEST

START_TEST(a_failed_replay_is_repeated)
{
	cut_power(FLUSHED * RECORD);
	logkit_set_fault((struct logkit_fault){ .call = _i == 0 ? CALL_PWRITE : CALL_FDATASYNC, .at = 1, .error = EIO });
	logkit_refused(&kit);
	ck_assert(kit.opened.failed && survives_sweep());
	kit.known.failed = true;
	expect_log(END);
}
END_TEST

static const struct {
	int call, error;
	bool served, failed;
} shortages[] = {
	{ CALL_PWRITE,    ENOSPC, true,  false },
	{ CALL_PWRITE,    EDQUOT, true,  false },
	{ CALL_OPEN,      EMFILE, false, false },
	{ CALL_FDATASYNC, ENOSPC, false, true },
};

START_TEST(a_shortage_fails_a_replay_only_in_its_flush)
{
	cut_power(FLUSHED * RECORD);
	logkit_set_fault((struct logkit_fault){ .call = shortages[_i].call, .at = 1, .error = shortages[_i].error });
	partition_open(kit.data_fd, "t-0", &kit.settings, &kit.known, &kit.opened);
	kit.p = kit.opened.partition;
	ck_assert(kit.opened.failed == shortages[_i].failed && survives_sweep());
	ck_assert(shortages[_i].served ? kit.p != NULL && partition_visible_end(kit.p) == END : kit.p == NULL);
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
	}
	return unit_run(suite);
}
