/* When a log reserves disk space, and when it gives space back. The clock and the kind of file system are simulated. */
#include <errno.h>
#include <linux/magic.h>
#include <string.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "common/clock.h"
#include "tests/kit/logkit.h"
#include "tests/kit/unit.h"
#include "worker/storage/retention.h"
#include "worker/storage/segments.h"

enum { SIZE = 100, RECORD = 8 + SIZE, SEGMENT_BYTES = 32 << 20 };

static const struct row {
	int type, free_gib, filled_in_s;
	bool reserves;
	const char *mounts;
} rows[] = {
	{ EXT4_SUPER_MAGIC, 17, 0, true,  "a / ext4 rw 0 0\n" },
	{ EXT4_SUPER_MAGIC, 17, 0, true,  "1 0 8:1 / / rw - ext4 a rw\n2 1 8:2 / /b rw - xfs b rw,noquota\n" },
	{ EXT4_SUPER_MAGIC, 17, 0, false,
	    "1 0 8:1 / / rw - ext4 a rw\n2 1 8:2 / /b rw - ext4 b rw,usrquota\n3 1 8:3 / /c rw - ext4 c rw\n" },
	{ EXT4_SUPER_MAGIC, 17, 0, false, NULL },
	{ EXT4_SUPER_MAGIC, 16, 0, false, "a / ext4 rw 0 0\n" },
	{ EXT4_SUPER_MAGIC, 17, 2, false, "a / ext4 rw 0 0\n" },
	{ TMPFS_MAGIC,      17, 0, false, "a / tmpfs rw 0 0\n" },
}, *row = rows;

static struct logkit kit;

FILE *real_fopen(const char *path, const char *mode) __asm__("__real_fopen");
FILE *fake_fopen(const char *path, const char *mode) __asm__("__wrap_fopen");
FILE *fake_fopen64(const char *path, const char *mode) __asm__("__wrap_fopen64");

FILE *
fake_fopen(const char *path, const char *mode)
{
	static char text[128];

	if (strcmp(path, "/proc/self/mountinfo") != 0)
		return real_fopen(path, mode);
	return row->mounts == NULL ? NULL : fmemopen(text, (size_t)snprintf(text, sizeof(text), "%s", row->mounts), "r");
}

FILE *
fake_fopen64(const char *path, const char *mode)
{
	return fake_fopen(path, mode);
}

int
fstatfs(int fildes, struct statfs *buf)
{
	(void)fildes;
	*buf = (struct statfs){ .f_type = row->type, .f_bsize = 1 << 30, .f_bavail = (fsblkcnt_t)row->free_gib };
	return 0;
}

static void
tear_down(void)
{
	logkit_end(&kit);
}

/* A hole replaces the records, because no test reads them. The roll then warns that it cannot index them. */
static void
roll_half_full_segment(const struct row *chosen)
{
	row = chosen;
	logkit_begin(&kit, RECORD_CRC32C, SEGMENT_BYTES);
	logkit_open(&kit);
	logkit_append(&kit, 1, SIZE);
	kit.p->active->bytes = SEGMENT_BYTES / 2;
	ck_assert_int_eq(ftruncate(kit.p->active->fd, kit.p->active->bytes), 0);
	logkit_now_ns += (int64_t)row->filled_in_s * CLOCK_NS_PER_S;
	logkit_set_fault((struct logkit_fault){ 0 });
	ck_assert_int_eq(logkit_roll(&kit, NULL, 0, 0), 0);
}

START_TEST(only_a_busy_log_on_ext4_with_ample_space_and_no_quota_reserves_blocks)
{
	roll_half_full_segment(&rows[_i]);
	ck_assert((logkit_calls(CALL_FALLOCATE) > 0) == row->reserves);
	ck_assert((partition_roll_due_ns(kit.p) != INT64_MAX) == row->reserves);
}
END_TEST

/* Bit 0: the segment has a record; bit 1: the worker has died meanwhile. */
START_TEST(a_roll_frees_unused_blocks_within_seconds)
{
	roll_half_full_segment(rows);
	logkit_append(&kit, _i & 1, SIZE);
	if ((_i & 2) != 0)
		logkit_reopen(&kit);
	logkit_now_ns += INT64_C(10) * CLOCK_NS_PER_S;
	ck_assert_int_le(partition_roll_due_ns(kit.p), logkit_now_ns);
	logkit_set_fault((struct logkit_fault){ 0 });
	ck_assert_int_eq(logkit_roll(&kit, NULL, 0, 0), 0);
	ck_assert((_i & 1) == 0 || logkit_calls(CALL_FTRUNCATE) > 0);
	ck_assert_int_eq(partition_roll_due_ns(kit.p), INT64_MAX);
	logkit_expect(&kit, 1, 1 + (_i & 1), SIZE);
}
END_TEST

START_TEST(a_stop_frees_unused_blocks)
{
	struct stop_state state;

	roll_half_full_segment(rows);
	logkit_set_fault((struct logkit_fault){ 0 });
	ck_assert_int_eq(partition_leave(kit.p, &state), 0);
	ck_assert_int_eq(logkit_calls(CALL_FTRUNCATE), 1);
}
END_TEST

START_TEST(trimmed_files_count_until_they_are_unlinked)
{
	logkit_make_segments(&kit, RECORD_CRC32C);
	logkit_open(&kit);
	ck_assert_int_eq(partition_trim(kit.p, 20), 2);
	ck_assert_int_eq(partition_plan_trim(kit.p, 18).segments, 0);
	ck_assert(!partition_has_files_below(kit.p, 0) && partition_has_files_below(kit.p, 9));
	logkit_set_fault((struct logkit_fault){ .call = CALL_UNLINK, .at = 1, .error = EIO, .sticky = true });
	ck_assert_int_eq(logkit_retire(&kit), -1);
	ck_assert(partition_has_files_below(kit.p, 9));
	logkit_clear_fault();
	ck_assert_int_eq(logkit_retire(&kit), 0);
	ck_assert(!partition_has_files_below(kit.p, 18));
}
END_TEST

START_TEST(lowered_limits_roll_a_segment_and_spare_it_until_it_is_replaced)
{
	logkit_begin(&kit, RECORD_CRC32C, SEGMENT_BYTES);
	logkit_open(&kit);
	logkit_append(&kit, 20, SIZE);
	kit.settings.segment_bytes = kit.settings.retention_bytes = INT64_C(10) * RECORD;
	logkit_reopen(&kit);
	ck_assert_int_le(partition_roll_due_ns(kit.p), logkit_now_ns);
	ck_assert_int_eq(logkit_roll(&kit, NULL, 0, 0), 0);
	logkit_append(&kit, 9, SIZE);
	ck_assert_int_eq(partition_excess(kit.p), PARTITION_SPARED);
	logkit_append(&kit, 1, SIZE);
	ck_assert_int_eq(partition_excess(kit.p), PARTITION_REMOVABLE);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("space");
	TCase *tests = unit_add_case(suite, "space", UNIT_TIMEOUT_S);

	tcase_add_checked_fixture(tests, NULL, tear_down);
	tcase_add_loop_test(tests, only_a_busy_log_on_ext4_with_ample_space_and_no_quota_reserves_blocks, 0,
	    sizeof(rows) / sizeof(rows[0]));
	tcase_add_loop_test(tests, a_roll_frees_unused_blocks_within_seconds, 0, 4);
	tcase_add_test(tests, a_stop_frees_unused_blocks);
	tcase_add_test(tests, trimmed_files_count_until_they_are_unlinked);
	tcase_add_test(tests, lowered_limits_roll_a_segment_and_spare_it_until_it_is_replaced);
	return unit_run(suite);
}
