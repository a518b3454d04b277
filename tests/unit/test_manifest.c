/* How rolls and retention change the manifest, and how a start handles a torn or damaged manifest. */
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/bytes.h"
#include "common/crc32c.h"
#include "tests/kit/logkit.h"
#include "tests/kit/unit.h"
#include "worker/storage/partition_state.h"
#include "worker/storage/retention.h"
#include "worker/storage/syscalls.h"

enum { CHANGES = 300 };

static struct logkit kit;
static char path[LOGKIT_PATH_BYTES];
static int dir_fd;
static struct syscalls kernel;

static void
set_up(void)
{
	kernel = syscalls;
	logkit_make_segments(&kit, RECORD_CRC32C);
	kit.settings.retention_bytes = 1;
	logkit_file_path(&kit, MANIFEST_NAME, path);
	dir_fd = open(kit.path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

static void
tear_down(void)
{
	close(dir_fd);
	logkit_end(&kit);
	syscalls = kernel;
}

static struct manifest
read_current(void)
{
	struct manifest manifest;
	enum manifest_state state;

	ck_assert_int_eq(manifest_read(dir_fd, &manifest, &state), 0);
	ck_assert_int_eq(state, MANIFEST_CURRENT);
	return manifest;
}

START_TEST(a_flipped_bit_loses_nothing)
{
	for (int64_t at = unit_sample_start(unit_sample()); at < manifest_bytes(4); at += unit_sample()) {
		logkit_flip(path, at);
		logkit_expect_start(&kit, at < manifest_bytes(3) ? "manifest: it is damaged" : "out of date", 0, 40);
	}
	logkit_expect_start(&kit, NULL, 0, 40);
}
END_TEST

/* A large batch appends three entries with one write. The file ends inside them, or a part of them is missing. */
START_TEST(a_torn_append_is_no_damage_and_keeps_the_identity)
{
	static const uint8_t none[MANIFEST_IDENTITY_BYTES];
	struct manifest before = read_current(), after;
	int every = MIN(unit_sample(), (int)(manifest_bytes(7) - manifest_bytes(4)) / 4);
	uint8_t *whole;
	size_t bytes;

	logkit_open(&kit);
	ck_assert_int_eq(logkit_try_append(&kit, 20, 100), 0);
	whole = logkit_read_file(path, &bytes);
	ck_assert_int_eq(bytes, manifest_bytes(7));
	for (int64_t at = manifest_bytes(4) + INT64_C(4) * unit_sample_start(every); at < (int64_t)bytes;
	    at += INT64_C(4) * every) {
		logkit_write_file(path, whole, (size_t)at);
		logkit_expect_start(&kit, "out of date", 0, 60);
		logkit_write_file(path, whole, bytes);
		logkit_flip(path, at);
		logkit_expect_start(&kit, "out of date", 0, 60);
	}
	after = read_current();
	ck_assert_mem_ne(before.identity, none, sizeof(none));
	ck_assert_mem_eq(before.identity, after.identity, sizeof(none));
	manifest_free(&before);
	manifest_free(&after);
	free(whole);
}
END_TEST

START_TEST(a_manifest_of_a_later_version_closes_the_log)
{
	size_t bytes;
	uint8_t *whole = logkit_read_file(path, &bytes);

	bytes_put_u32(whole + (_i == 0 ? 8 : 12), 3);	/* the version, or the record format */
	bytes_put_u32(whole + MANIFEST_HEADER_BYTES - 4, crc32c(whole, MANIFEST_HEADER_BYTES - 4));
	logkit_write_file(path, whole, bytes);
	free(whole);
	ck_assert_ptr_nonnull(strstr(logkit_refused(&kit), "from a later version"));
}
END_TEST

START_TEST(the_log_start_is_raised_in_place_before_the_first_unlink)
{
	logkit_open(&kit);
	logkit_trace_begin();
	logkit_set_fault((struct logkit_fault){ .call = CALL_UNLINK, .at = 1, .error = EIO });
	ck_assert_int_eq(logkit_retire(&kit), -1);
	ck_assert_str_eq(logkit_trace(), "write manifest;force manifest;");
	ck_assert_int_eq(logkit_file_bytes(path), manifest_bytes(4));
	kit.settings.retention_bytes = 0;
	logkit_expect_start(&kit, NULL, 36, 40);
	ck_assert_int_eq(logkit_retire(&kit), 0);
	ck_assert_int_eq(logkit_count_files(&kit, ".log"), 1);
}
END_TEST

/* A file system that copies on write can refuse even an overwrite. */
START_TEST(only_a_full_disk_lets_retention_go_on_without_the_manifest)
{
	logkit_open(&kit);
	logkit_set_fault((struct logkit_fault){ .call = CALL_FDATASYNC, .at = 1, .error = _i == 0 ? ENOSPC : EIO });
	ck_assert_int_eq(logkit_retire(&kit), _i == 0 ? 0 : -1);
	ck_assert_int_eq(logkit_count_files(&kit, ".log"), _i == 0 ? 1 : 5);
	ck_assert_int_eq(logkit_retire(&kit), 0);
	logkit_expect_start(&kit, NULL, 36, 40);
}
END_TEST

static void
fill_disk(void)
{
	logkit_set_fault((struct logkit_fault){ .call = CALL_PWRITE, .at = 1, .error = ENOSPC, .sticky = true });
}

/* Removes all sealed segments while no write succeeds, and closes the log. */
static void
retire_without_space(void)
{
	fill_disk();
	ck_assert_int_eq(logkit_retire(&kit), 0);
	logkit_close(&kit);
	logkit_clear_fault();
	ck_assert_int_eq(logkit_count_files(&kit, ".log"), 1);
	ck_assert_int_eq(logkit_file_bytes(path), -1);
}

static void
replace_active_segment(const void *content, size_t bytes)
{
	logkit_remove_index(&kit, 36);
	logkit_segment_path(&kit, 36, path);
	logkit_write_file(path, content, bytes);
}

/* A torn crc32c record can read as two plain records (11 bytes), and the start of a third. */
static const uint8_t torn[] = { 0, 0, 0, 1, 'a', 0, 0, 0, 2, 'b', 'c', 0, 0x6d, 0xc0, 0, 'd' };

START_TEST(a_log_keeps_its_format_when_its_manifest_is_torn)
{
	logkit_open(&kit);
	ck_assert_int_eq(logkit_retire(&kit), 0);
	logkit_close(&kit);
	logkit_truncate(path, logkit_file_bytes(path) + 1);
	replace_active_segment(torn, sizeof(torn));
	logkit_open(&kit);
	logkit_expect_start(&kit, NULL, 36, 36);
}
END_TEST

START_TEST(a_log_keeps_its_format_when_a_full_disk_takes_its_manifest)
{
	char *lines;

	logkit_open(&kit);
	retire_without_space();
	replace_active_segment(torn, _i == 0 ? sizeof(torn) : 11);
	lines = logkit_open_with_lines(&kit);
	ck_assert_ptr_null(strstr(lines, "t-0/manifest.outdated"));
	free(lines);
	ck_assert_int_eq(logkit_count_files(&kit, ".outdated"), 0);
	logkit_append(&kit, 2, 100);
	logkit_expect_start(&kit, NULL, 36, 38);
}
END_TEST

START_TEST(without_its_manifest_a_log_changes_its_format_only_if_it_is_empty)
{
	logkit_open(&kit);
	retire_without_space();
	kit.settings.record_format = RECORD_PLAIN;
	ck_assert_ptr_nonnull(strstr(logkit_refused(&kit), "its records are crc32c"));
	replace_active_segment("", 0);
	logkit_open(&kit);
	logkit_append(&kit, 2, 100);
	logkit_expect_start(&kit, NULL, 36, 38);
}
END_TEST

/* Without a new manifest, verify and repair would read new records in the old format. The old one is in place, or set aside. */
START_TEST(a_new_format_waits_for_space_for_its_manifest)
{
	logkit_open(&kit);
	if (_i == 0)
		ck_assert_int_eq(logkit_retire(&kit), 0);
	else
		retire_without_space();
	logkit_close(&kit);
	replace_active_segment("", 0);
	kit.settings.record_format = RECORD_PLAIN;
	fill_disk();
	partition_open(kit.data_fd, "t-0", &kit.settings, &kit.known, &kit.opened);
	kit.p = kit.opened.partition;
	ck_assert(kit.p != NULL && partition_awaits_space(kit.p));
	logkit_clear_fault();
	logkit_reopen(&kit);
	logkit_append(&kit, 2, 100);
	logkit_expect_start(&kit, NULL, 36, 38);
}
END_TEST

START_TEST(setting_the_manifest_aside_is_durable_and_idempotent)
{
	logkit_trace_begin();
	ck_assert_int_eq(manifest_set_aside(dir_fd), 0);
	ck_assert_str_eq(logkit_trace(), "rename manifest.outdated;fsync t-0;");
	ck_assert_int_eq(manifest_set_aside(dir_fd), 0);
	ck_assert_int_eq(logkit_count_files(&kit, ".outdated"), 1);
	logkit_expect_start(&kit, "built it from the directory and manifest.outdated", 0, 40);
}
END_TEST

/* A crash or an older version can leave both manifests. */
START_TEST(a_start_removes_an_outdated_manifest_beside_a_current_one)
{
	ck_assert_int_eq(linkat(dir_fd, MANIFEST_NAME, dir_fd, MANIFEST_OUTDATED_NAME, 0), 0);
	logkit_expect_start(&kit, NULL, 0, 40);
	ck_assert_int_eq(logkit_count_files(&kit, ".outdated"), 0);
}
END_TEST

/* A new log would replace segment 0, or use the offsets again. The active segment is lost, or all segments are. */
START_TEST(an_outdated_manifest_shows_that_the_active_segment_is_missing)
{
	int64_t first_lost = _i == 0 ? 36 : 0;

	ck_assert_int_eq(manifest_set_aside(dir_fd), 0);
	for (int64_t base = first_lost; base <= 36; base += 9) {
		logkit_remove_index(&kit, base);
		logkit_segment_path(&kit, base, path);
		ck_assert_int_eq(unlink(path), 0);
	}
	ck_assert_ptr_nonnull(strstr(logkit_refused(&kit), "00000000000000000036.log"));
	ck_assert_int_eq(logkit_count_files(&kit, ".log"), first_lost / 9);
	ck_assert_int_eq(logkit_count_files(&kit, ".outdated"), 1);
}
END_TEST

START_TEST(an_unreadable_outdated_manifest_stops_a_start_only_in_a_shortage)
{
	struct manifest header;

	ck_assert_int_eq(manifest_set_aside(dir_fd), 0);
	logkit_set_fault((struct logkit_fault){ .call = CALL_OPEN, .at = 1, .error = EMFILE });
	ck_assert_int_eq(manifest_read_outdated(dir_fd, &header), -1);
	logkit_set_fault((struct logkit_fault){ .call = CALL_PREAD, .at = 1, .error = EIO });
	ck_assert_int_eq(manifest_read_outdated(dir_fd, &header), 0);
	ck_assert_int_eq(header.active_base, -1);
}
END_TEST

static int
refuse_rename(int fd, const char *from, const char *to)
{
	(void)fd;
	(void)from;
	(void)to;
	errno = ENOSPC;
	return -1;
}

START_TEST(retention_goes_on_when_even_a_rename_lacks_space)
{
	struct syscalls working = syscalls;

	logkit_open(&kit);
	syscalls.rename = refuse_rename;
	retire_without_space();
	syscalls = working;
	ck_assert_int_eq(logkit_count_files(&kit, ".outdated"), 0);
	logkit_expect_start(&kit, "there was none", 36, 40);
}
END_TEST

static void
trim_below(int64_t offset)
{
	kit.settings.retention_bytes = kit.p->settings.retention_bytes = 0;
	ck_assert_int_gt(partition_trim(kit.p, offset), 0);
	ck_assert_int_eq(logkit_retire(&kit), 0);
}

/* Runs the job that retention starts when the next try is due. */
static void
retry_manifest(void)
{
	ck_assert(partition_lacks_manifest(kit.p));
	kit.p->manifest_retry_ns = 1;
	ck_assert_int_eq(logkit_retire(&kit), 0);
}

/*
 * F: the disk fills    N: renames fail too    R: there is room again    1, 2: a trim to offset 9 or 18
 * c: the same to 9, but it ends before its first unlink    t: the next try    k: a crash    s, w: a clean stop, a replacement
 */
static void
play_event(char event)
{
	struct stop_state state;

	if (event == 'F') {
		fill_disk();
	} else if (event == 'N') {
		syscalls.rename = refuse_rename;
	} else if (event == 'R') {
		logkit_clear_fault();
		syscalls.rename = kernel.rename;
	} else if (event == '1' || event == '2') {
		trim_below(event == '1' ? 9 : 18);
	} else if (event == 'c') {
		ck_assert_int_eq(manifest_writer_raise(&kit.p->manifest, dir_fd, 9), 0);
	} else if (event == 't') {
		retry_manifest();
	} else {
		if (event != 'k')
			ck_assert_int_eq(event == 's' ? partition_leave(kit.p, &state) : partition_release(kit.p, &state), 0);
		logkit_reopen(&kit);
	}
}

static const struct {
	const char *events;
	int64_t log_start;
} full_disks[] = {
	{ "F1Rk", 9 }, { "F12Rk", 18 }, { "F1k2Rk", 18 }, { "F1RkF2Rk", 18 }, { "FcRk", 0 },
	{ "F1tRt", 9 }, { "F1kRt", 9 },
	{ "FN1Rt", 9 }, { "FN1Rs", 9 }, { "FN1Rw", 9 },
};

/* Repair has accepted the loss of the offsets 27 to 35. A backup continues only a log with the same identity. */
START_TEST(a_full_disk_changes_only_the_log_start_in_the_manifest)
{
	struct manifest before = read_current(), after;

	before.count--;
	ck_assert_int_eq(manifest_write(dir_fd, &before), 0);
	logkit_remove_index(&kit, 27);
	logkit_segment_path(&kit, 27, path);
	ck_assert_int_eq(unlink(path), 0);
	logkit_open(&kit);
	for (const char *event = full_disks[_i].events; *event != '\0'; event++)
		play_event(*event);
	after = read_current();
	ck_assert_mem_eq(after.identity, before.identity, MANIFEST_IDENTITY_BYTES);
	ck_assert_int_eq(after.log_start, full_disks[_i].log_start);
	ck_assert_int_eq(after.active_base, 36);
	ck_assert_mem_eq(&after.sealed[after.count - 1], &before.sealed[2], sizeof(*after.sealed));
	ck_assert_int_eq(logkit_count_files(&kit, ".outdated"), 0);
	ck_assert(!partition_lacks_manifest(kit.p));
	manifest_free(&before);
	manifest_free(&after);
}
END_TEST

START_TEST(setting_the_manifest_aside_is_logged_once)
{
	char *lines;

	logkit_open(&kit);
	logkit_catch_lines();
	for (const char *event = _i == 0 ? "F12R" : "FN12R"; *event != '\0'; event++)
		play_event(*event);
	lines = logkit_caught_lines();
	ck_assert_int_eq(logkit_count_lines(lines), 1);
	ck_assert_ptr_nonnull(strstr(lines, _i == 0 ? "t-0/manifest: the disk is full; renamed it to manifest.outdated" :
	    "t-0/manifest: the disk is full; removed it"));
	free(lines);
}
END_TEST

START_TEST(the_manifest_of_a_short_log_stays_within_one_block)
{
	logkit_open(&kit);
	for (int i = 0; i < 100; i++) {
		ck_assert_int_eq(logkit_try_append(&kit, 9, 100), 0);
		ck_assert_int_le(logkit_file_bytes(path), 4096);
		ck_assert_int_eq(logkit_retire(&kit), 0);
	}
	logkit_expect_start(&kit, NULL, 931, 940);
}
END_TEST

/* The loop passes a compaction of the manifest. */
START_TEST(the_last_removed_entry_dates_the_removal_at_each_start)
{
	logkit_open(&kit);
	ck_assert_int_eq(partition_removed_ms(kit.p), 0);
	for (int i = 0; i < 70; i++) {
		struct manifest manifest;
		int64_t last_ms;

		ck_assert_int_eq(logkit_try_append(&kit, 9, 100), 0);
		manifest = read_current();
		last_ms = manifest.sealed[manifest.count - 1].last_append_ms;
		manifest_free(&manifest);
		ck_assert_int_gt(last_ms, 0);
		ck_assert_int_eq(logkit_retire(&kit), 0);
		ck_assert_int_eq(partition_removed_ms(kit.p), last_ms);
		logkit_reopen(&kit);
		ck_assert_int_eq(partition_removed_ms(kit.p), last_ms);
		ck_assert_ptr_null(partition_retire_begin(kit.p));
	}
}
END_TEST

static const struct {
	struct logkit_fault fault;
	bool fails_partition;
	int segments;
} failed_appends[] = {
	{ { .call = CALL_PWRITE, .at = 1, .error = ENOSPC }, false, 5 },
	{ { .call = CALL_FDATASYNC, .at = 3, .error = EIO }, true, 5 },
	{ { .call = CALL_FDATASYNC, .at = 3, .error = EIO, .sticky = true }, true, 6 },
};

START_TEST(a_failed_roll_keeps_its_segment_while_the_manifest_may_list_it)
{
	logkit_open(&kit);
	logkit_set_fault(failed_appends[_i].fault);
	ck_assert_int_eq(logkit_roll(&kit, NULL, 0, 0), -1);
	logkit_clear_fault();
	ck_assert_int_eq(partition_failed(kit.p), failed_appends[_i].fails_partition);
	ck_assert_int_eq(logkit_count_files(&kit, ".log"), failed_appends[_i].segments);
	logkit_expect_start(&kit, failed_appends[_i].segments == 5 ? NULL : "out of date", 0, 40);
}
END_TEST

START_TEST(a_roll_replaces_a_manifest_that_was_removed)
{
	logkit_open(&kit);
	logkit_remove_manifest(&kit);
	logkit_append(&kit, 10, 100);
	logkit_expect_start(&kit, NULL, 0, 50);
}
END_TEST

static int
skip_flush(int fd)
{
	(void)fd;
	return 0;
}

static void *
raise_often(void *writer)
{
	for (int64_t start = 37; start <= 36 + CHANGES; start++) {
		manifest_writer_raise(writer, dir_fd, start);
		manifest_writer_forget(writer, dir_fd, start);
	}
	return NULL;
}

static void
seal_often(struct manifest_writer *writer, int64_t from)
{
	enum manifest_failure failure;

	for (int64_t base = from; base < from + CHANGES; base++)
		ck_assert_int_eq(manifest_writer_seal(writer, dir_fd, &(struct manifest_entry){ base, base + 1, 9, 0, 0 }, 1,
		    &failure), 0);
}

START_TEST(rolls_and_retention_may_run_at_the_same_time)
{
	struct manifest manifest = read_current();
	struct manifest_writer writer;
	pthread_t thread;

	syscalls = kernel;
	syscalls.fsync = syscalls.fdatasync = skip_flush;
	manifest_writer_init(&writer, &manifest, -1);
	seal_often(&writer, 36);
	ck_assert_int_eq(pthread_create(&thread, NULL, raise_often, &writer), 0);
	seal_often(&writer, 36 + CHANGES);
	pthread_join(thread, NULL);
	manifest_writer_free(&writer);
	manifest = read_current();
	ck_assert_int_eq(manifest.log_start, 36 + CHANGES);
	ck_assert_int_eq(manifest.active_base, 36 + 2 * CHANGES);
	manifest_free(&manifest);
}
END_TEST

START_TEST(damage_in_a_copy_is_not_taken_for_a_torn_append)
{
	struct manifest manifest = read_current();
	int fd = open(path, O_WRONLY | O_TRUNC | O_CLOEXEC);

	manifest.log_start = 9;
	ck_assert_int_eq(manifest_write_whole(fd, &manifest, 1), 0);
	close(fd);
	manifest_free(&manifest);
	ck_assert_int_eq(logkit_file_bytes(path), manifest_bytes(3));
	logkit_segment_path(&kit, 0, path);
	ck_assert_int_eq(unlink(path), 0);
	logkit_remove_index(&kit, 0);
	logkit_file_path(&kit, MANIFEST_NAME, path);
	logkit_flip(path, manifest_bytes(1));
	logkit_expect_start(&kit, "manifest: it is damaged", 9, 40);
}
END_TEST

/* The compaction fails before its rename (row 0) or after it (row 1). */
START_TEST(a_failed_compaction_keeps_the_manifest)
{
	struct manifest manifest = read_current();
	struct manifest_writer writer;

	manifest_writer_init(&writer, &manifest, manifest_bytes(4));
	seal_often(&writer, 36);
	ck_assert_int_eq(manifest_writer_raise(&writer, dir_fd, CHANGES), 0);
	logkit_set_fault((struct logkit_fault){ .call = _i == 0 ? CALL_RENAME : CALL_FSYNC, .at = 1, .error = ENOSPC,
	    .sticky = _i == 0 });
	manifest_writer_forget(&writer, dir_fd, CHANGES);
	ck_assert(logkit_fault_hit());
	ck_assert_int_eq(manifest_writer_raise(&writer, dir_fd, CHANGES + 1), 0);
	seal_often(&writer, 36 + CHANGES);
	manifest = read_current();
	ck_assert_int_eq(manifest.log_start, CHANGES + 1);
	ck_assert_mem_eq(manifest.identity, writer.manifest.identity, MANIFEST_IDENTITY_BYTES);
	manifest_writer_free(&writer);
	manifest_free(&manifest);
}
END_TEST

START_TEST(an_accepted_gap_is_reported_once_and_blames_no_file)
{
	struct manifest manifest = read_current();
	char *lines;

	manifest.count--;
	ck_assert_int_eq(manifest_write(dir_fd, &manifest), 0);
	manifest_free(&manifest);
	logkit_segment_path(&kit, 27, path);
	ck_assert_int_eq(unlink(path), 0);
	logkit_open(&kit);
	logkit_catch_lines();
	logkit_expect(&kit, 0, 27, 100);
	logkit_expect_broken(&kit, 27, 36);
	logkit_expect(&kit, 36, 40, 100);
	lines = logkit_caught_lines();
	ck_assert_int_eq(logkit_count_lines(lines), 1);
	ck_assert_ptr_nonnull(strstr(lines, "t-0: offsets 27 to 35 are lost (accepted by repair); "
	    "if no copy of the records exists, set the topic's skippable_gaps = yes; or, "
	    "when a reader waits at offset 27, run logbroker seek --checkpoint PATH t/0 --to 36"));
	free(lines);
}
END_TEST

/* The log start in the header, or a field of the second entry. */
static const struct {
	bool in_header;
	int position, value;
} impossible[] = { { true, 32, -2 }, { true, 32, 4 }, { false, 0, 10 }, { false, 8, 9 }, { false, 8, 19 }, { false, 16, -1 } };

START_TEST(impossible_numbers_with_a_valid_checksum_are_damage)
{
	size_t bytes, summed = (impossible[_i].in_header ? MANIFEST_HEADER_BYTES : MANIFEST_ENTRY_BYTES) - 4;
	uint8_t *whole = logkit_read_file(path, &bytes), *part = impossible[_i].in_header ? whole : whole + manifest_bytes(1);
	struct manifest manifest;
	enum manifest_state state;

	bytes_put_i64(part + impossible[_i].position, impossible[_i].value);
	bytes_put_u32(part + summed, crc32c(part, summed));
	logkit_write_file(path, whole, bytes);
	free(whole);
	ck_assert_int_eq(manifest_read(dir_fd, &manifest, &state), 0);
	ck_assert_int_eq(state, MANIFEST_DAMAGED);
	manifest_free(&manifest);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("manifest");
	TCase *tests = unit_add_case(suite, "manifest", UNIT_TIMEOUT_S);

	tcase_add_checked_fixture(tests, set_up, tear_down);
	tcase_add_test(tests, a_flipped_bit_loses_nothing);
	tcase_add_test(tests, a_torn_append_is_no_damage_and_keeps_the_identity);
	tcase_add_loop_test(tests, a_manifest_of_a_later_version_closes_the_log, 0, 2);
	tcase_add_test(tests, the_log_start_is_raised_in_place_before_the_first_unlink);
	tcase_add_loop_test(tests, only_a_full_disk_lets_retention_go_on_without_the_manifest, 0, 2);
	tcase_add_test(tests, a_log_keeps_its_format_when_its_manifest_is_torn);
	tcase_add_loop_test(tests, a_log_keeps_its_format_when_a_full_disk_takes_its_manifest, 0, 2);
	tcase_add_test(tests, without_its_manifest_a_log_changes_its_format_only_if_it_is_empty);
	tcase_add_loop_test(tests, a_new_format_waits_for_space_for_its_manifest, 0, 2);
	tcase_add_test(tests, setting_the_manifest_aside_is_durable_and_idempotent);
	tcase_add_test(tests, a_start_removes_an_outdated_manifest_beside_a_current_one);
	tcase_add_loop_test(tests, an_outdated_manifest_shows_that_the_active_segment_is_missing, 0, 2);
	tcase_add_test(tests, an_unreadable_outdated_manifest_stops_a_start_only_in_a_shortage);
	tcase_add_test(tests, retention_goes_on_when_even_a_rename_lacks_space);
	tcase_add_loop_test(tests, a_full_disk_changes_only_the_log_start_in_the_manifest, 0,
	    sizeof(full_disks) / sizeof(full_disks[0]));
	tcase_add_loop_test(tests, setting_the_manifest_aside_is_logged_once, 0, 2);
	tcase_add_test(tests, the_manifest_of_a_short_log_stays_within_one_block);
	tcase_add_test(tests, the_last_removed_entry_dates_the_removal_at_each_start);
	tcase_add_loop_test(tests, a_failed_roll_keeps_its_segment_while_the_manifest_may_list_it, 0,
	    sizeof(failed_appends) / sizeof(failed_appends[0]));
	tcase_add_test(tests, a_roll_replaces_a_manifest_that_was_removed);
	tcase_add_test(tests, rolls_and_retention_may_run_at_the_same_time);
	tcase_add_test(tests, damage_in_a_copy_is_not_taken_for_a_torn_append);
	tcase_add_loop_test(tests, a_failed_compaction_keeps_the_manifest, 0, 2);
	tcase_add_test(tests, an_accepted_gap_is_reported_once_and_blames_no_file);
	tcase_add_loop_test(tests, impossible_numbers_with_a_valid_checksum_are_damage, 0,
	    sizeof(impossible) / sizeof(impossible[0]));
	return unit_run(suite);
}
