/* Directories of format 1 and of bare segments get a manifest; one that an older version outdated is built again. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/bytes.h"
#include "common/crc32c.h"
#include "tests/kit/logkit.h"
#include "tests/kit/unit.h"
#include "worker/recovery/sealed_list.h"
#include "worker/storage/manifest.h"

static struct logkit kit;
static char path[LOGKIT_PATH_BYTES];

static void
set_up(void)
{
	logkit_make_segments(&kit, RECORD_CRC32C);
}

static void
tear_down(void)
{
	logkit_end(&kit);
}

/* Writes a sealed.list of the segments below `end`, all with that size and a time in 1970. */
static void
put_list(int64_t end, int64_t bytes)
{
	uint8_t list[1024] = "lbsealed\0\0\0\1";
	uint8_t *p = bytes_put_u32(list + 12, crc32c(list, 12));

	for (int64_t base = 0; base < end; base += 9) {
		p = bytes_put_i64(bytes_put_i64(bytes_put_i64(bytes_put_i64(p, base), base + 9), bytes), 1);
		p = bytes_put_u32(p, crc32c(p - 32, 32));
	}
	logkit_file_path(&kit, SEALED_LIST_NAME, path);
	logkit_write_file(path, list, (size_t)(p - list));
}

static void
remove_segments(int64_t from, int64_t to)
{
	for (int64_t base = from; base < to; base += 9) {
		logkit_segment_path(&kit, base, path);
		ck_assert_int_eq(unlink(path), 0);
		logkit_remove_index(&kit, base);
	}
}

static const struct {
	int listed_end, listed_bytes, expired_end;
} lists[] = { { 36, 972, 36 }, { 18, 972, 18 }, { 36, 500, 0 } };

START_TEST(the_list_gives_the_times_where_it_fits)
{
	logkit_remove_manifest(&kit);
	put_list(lists[_i].listed_end, lists[_i].listed_bytes);
	kit.settings.retention_age_ms = 86400000;
	logkit_expect_start(&kit, "there was none", 0, 40);
	ck_assert_int_eq(logkit_count_files(&kit, SEALED_LIST_NAME), 0);
	logkit_expect_start(&kit, NULL, 0, 40);
	ck_assert_int_eq(logkit_retire(&kit), 0);
	ck_assert_int_eq(partition_log_start(kit.p), lists[_i].expired_end);
}
END_TEST

START_TEST(the_list_shows_that_the_active_segment_is_lost)
{
	logkit_remove_manifest(&kit);
	put_list(36, 972);
	remove_segments(_i * 9, 40);
	ck_assert_ptr_nonnull(strstr(logkit_refused(&kit), "0036.log is missing"));
}
END_TEST

START_TEST(the_list_shows_that_a_sealed_segment_was_cut)
{
	char *lines;

	logkit_remove_manifest(&kit);
	put_list(36, 972);
	logkit_segment_path(&kit, 9, path);
	logkit_truncate(path, 500);
	lines = logkit_open_with_lines(&kit);
	ck_assert_ptr_nonnull(strstr(lines, "0009.log: it has 500 bytes, but was sealed with 972"));
	free(lines);
}
END_TEST

START_TEST(bare_segments_open_with_and_without_padding)
{
	logkit_end(&kit);
	logkit_make_segments(&kit, _i % 2 == 0 ? RECORD_PLAIN : RECORD_CRC32C);
	logkit_remove_manifest(&kit);
	remove_segments(0, 9);
	for (int64_t base = 9; base < 40; base += 9) {
		logkit_remove_index(&kit, base);
		logkit_segment_path(&kit, base, path);
		if (_i >= 2)
			logkit_truncate(path, 1000);
	}
	logkit_expect_start(&kit, "there was none", 9, 40);
	logkit_append(&kit, 10, 100);
	logkit_expect_start(&kit, NULL, 9, 50);
}
END_TEST

START_TEST(an_interrupted_conversion_starts_again)
{
	bool hit = true;

	for (int at = 1; hit; at++) {
		logkit_remove_manifest(&kit);
		put_list(18, 972);
		logkit_set_fault((struct logkit_fault){ .call = LOGKIT_ANY, .at = at, .error = EIO, .sticky = true });
		partition_open(kit.data_fd, "t-0", &kit.settings, &kit.known, &kit.opened);
		partition_close(kit.opened.partition);
		hit = logkit_fault_hit();
		logkit_clear_fault();
		logkit_reopen(&kit);
		logkit_expect_start(&kit, NULL, 0, 40);
	}
}
END_TEST

START_TEST(a_disk_too_full_to_convert_can_be_read_and_freed)
{
	logkit_remove_manifest(&kit);
	put_list(36, 972);
	kit.settings.retention_bytes = 1;
	logkit_set_fault((struct logkit_fault){ .call = CALL_PWRITE, .at = 1, .error = ENOSPC, .sticky = true });
	logkit_open(&kit);
	logkit_expect(&kit, 0, 40, 100);
	ck_assert_int_eq(logkit_roll(&kit, NULL, 0, 0), 0);
	ck_assert_int_eq(logkit_retire(&kit), 0);
	ck_assert_int_eq(logkit_count_files(&kit, ".log"), 1);
	ck_assert_int_eq(logkit_count_files(&kit, MANIFEST_NAME), 0);
	if (_i == 1)
		logkit_reopen(&kit);
	logkit_clear_fault();
	logkit_append(&kit, 10, 100);
	logkit_expect_start(&kit, NULL, 40, 50);
}
END_TEST

/* The log after the older version has run. */
static const struct {
	int start, end;
	bool has_list;
} interludes[] = {
	{ 0, 40, true }, { 0, 70, true }, { 18, 40, true }, { 36, 40, true }, { 18, 70, true }, { 54, 70, true },
	{ 45, 70, false }, { 63, 70, false }, { 54, 54, false },
};

START_TEST(an_older_version_may_roll_and_remove_segments)
{
	int start = interludes[_i].start, end = interludes[_i].end;
	uint8_t *stale, *rebuilt;
	size_t bytes;

	logkit_file_path(&kit, MANIFEST_NAME, path);
	stale = logkit_read_file(path, &bytes);
	logkit_open(&kit);
	logkit_append(&kit, end - 40, 100);
	if (start == end)
		ck_assert_int_eq(logkit_roll(&kit, NULL, 0, 0), 0);
	logkit_write_file(path, stale, bytes);
	remove_segments(0, start);
	if (interludes[_i].has_list)
		put_list(end - end % 9, 972);
	logkit_expect_start(&kit, interludes[_i].has_list ? "out of date" : "none of its segments exists", start, end);
	logkit_file_path(&kit, MANIFEST_NAME, path);
	rebuilt = logkit_read_file(path, &bytes);
	ck_assert_msg((memcmp(rebuilt + 16, stale + 16, 16) == 0) == interludes[_i].has_list, "the identity in the header");
	free(rebuilt);
	free(stale);
	logkit_expect_start(&kit, NULL, start, end);
}
END_TEST

START_TEST(an_empty_log_may_change_its_format)
{
	kit.settings.retention_bytes = 1;
	logkit_open(&kit);
	ck_assert_int_eq(logkit_roll(&kit, NULL, 0, 0), 0);
	ck_assert_int_eq(logkit_retire(&kit), 0);
	kit.settings.record_format = RECORD_PLAIN;
	logkit_expect_start(&kit, "out of date", 40, 40);
	logkit_append(&kit, 10, 100);
	logkit_expect_start(&kit, NULL, 40, 50);
}
END_TEST

START_TEST(a_restart_finishes_a_conversion_that_had_no_room)
{
	char *lines;

	logkit_remove_manifest(&kit);
	logkit_set_fault((struct logkit_fault){ .call = CALL_PWRITE, .at = 1, .error = ENOSPC, .sticky = true });
	lines = logkit_open_with_lines(&kit);
	ck_assert_ptr_nonnull(strstr(lines, "logbroker restart-worker --all"));
	free(lines);
	logkit_clear_fault();
	logkit_reopen(&kit);
	ck_assert_int_eq(logkit_count_files(&kit, MANIFEST_NAME), 1);
}
END_TEST

/* An entry after those of the segments 0, 9 and 18: a replacement, two log starts, and three impossible ones. */
static const struct {
	int base, end, bytes;
	int count, active_base;
} later_entries[] = {
	{ 9,  12, 324, 2, 12 },
	{ 9,  9,  0,   3, 27 },
	{ 36, 36, 0,   3, 36 },
	{ -1, 9,  972, 3, 27 },
	{ 36, 30, 972, 3, 27 },
	{ 27, 36, 9,   3, 27 },
};

START_TEST(a_later_entry_of_the_list_counts_if_it_is_possible)
{
	struct manifest list = { .active_base = -1 };
	uint8_t entry[36] = { 0 };
	int dir_fd = open(kit.path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	put_list(27, 972);
	bytes_put_i64(bytes_put_i64(bytes_put_i64(entry, later_entries[_i].base), later_entries[_i].end), later_entries[_i].bytes);
	bytes_put_u32(entry + 32, crc32c(entry, 32));
	logkit_change(path, logkit_file_bytes(path), entry, sizeof(entry));
	ck_assert_int_eq(sealed_list_read(dir_fd, &list), 0);
	ck_assert_int_eq(list.count, later_entries[_i].count);
	ck_assert_int_eq(list.active_base, later_entries[_i].active_base);
	manifest_free(&list);
	close(dir_fd);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("conversion");
	TCase *tests = unit_add_case(suite, "conversion", UNIT_TIMEOUT_S);

	tcase_add_checked_fixture(tests, set_up, tear_down);
	tcase_add_loop_test(tests, the_list_gives_the_times_where_it_fits, 0,
	    sizeof(lists) / sizeof(lists[0]));
	tcase_add_loop_test(tests, the_list_shows_that_the_active_segment_is_lost, 0, 5);
	tcase_add_loop_test(tests, bare_segments_open_with_and_without_padding, 0, 4);
	tcase_add_test(tests, an_interrupted_conversion_starts_again);
	tcase_add_loop_test(tests, a_disk_too_full_to_convert_can_be_read_and_freed, 0, 2);
	tcase_add_loop_test(tests, an_older_version_may_roll_and_remove_segments, 0,
	    sizeof(interludes) / sizeof(interludes[0]));
	tcase_add_test(tests, an_empty_log_may_change_its_format);
	tcase_add_test(tests, the_list_shows_that_a_sealed_segment_was_cut);
	tcase_add_test(tests, a_restart_finishes_a_conversion_that_had_no_room);
	tcase_add_loop_test(tests, a_later_entry_of_the_list_counts_if_it_is_possible, 0,
	    sizeof(later_entries) / sizeof(later_entries[0]));
	return unit_run(suite);
}
