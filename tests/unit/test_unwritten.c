/* Recovery cuts blocks that never reached the disk, and cuts nothing because of any other read error. */
#include <errno.h>
#include <fcntl.h>
#include <linux/fiemap.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/tool/offline/examine.h"
#include "tests/kit/logkit.h"
#include "tests/kit/unit.h"
#include "worker/storage/direct.h"
#include "worker/storage/syscalls.h"

enum { BLOCK_BYTES = 4096, RECORD_BYTES = 1536, RECORDS = 60 };

enum block_state {
	HEALTHY,
	UNWRITTEN,	/* its write failed; it has no place on the disk */
	BAD_SECTOR,	/* it is on the disk */
	DIRTY,		/* it has no place on the disk until write-back */
	NO_MAP,		/* the file system has no extent map */
};

static struct logkit kit;
static struct syscalls real;
static char path[LOGKIT_PATH_BYTES];
static size_t payload_bytes;

/* The injected fault: O_DIRECT reads that cover this block fail, cached reads succeed. */
static enum block_state state;
static int64_t block_position;

static ssize_t
fake_pread(int fd, void *to, size_t size, off_t position)
{
	if (state == HEALTHY || (fcntl(fd, F_GETFL) & O_DIRECT) == 0 || position >= block_position + BLOCK_BYTES
	    || position + (off_t)size <= block_position)
		return real.pread(fd, to, size, position);
	errno = EIO;
	return -1;
}

static int
fake_ftruncate(int fd, off_t size)
{
	if (size <= block_position)
		state = HEALTHY;
	return real.ftruncate(fd, size);
}

/* Each block is one extent. */
static int
fake_fiemap(int fd, struct fiemap *map)
{
	int64_t position = (int64_t)map->fm_start / BLOCK_BYTES * BLOCK_BYTES;
	bool delayed = state == UNWRITTEN || (state == DIRTY && (map->fm_flags & FIEMAP_FLAG_SYNC) == 0);
	struct stat st;

	ck_assert_int_eq(fstat(fd, &st), 0);
	map->fm_mapped_extents = position < st.st_size;
	map->fm_extents[0] = (struct fiemap_extent){ .fe_logical = (uint64_t)position, .fe_length = BLOCK_BYTES,
		.fe_flags = delayed && position == block_position ? FIEMAP_EXTENT_DELALLOC : 0 };
	errno = EOPNOTSUPP;
	return state == NO_MAP ? -1 : 0;
}

static bool
has_direct_reads(void)
{
	int fd = direct_open(AT_FDCWD, path);

	return fd != -1 && close(fd) == 0;
}

/* Makes a closed log of RECORDS records with its recovery point at offset `point`. Returns false to skip the test. */
static bool
make_log(enum record_format format, int point)
{
	payload_bytes = RECORD_BYTES - record_header_bytes(format);
	logkit_begin(&kit, format, 256 * 1024);
	logkit_open(&kit);
	logkit_append(&kit, point, payload_bytes);
	logkit_reopen(&kit);
	logkit_append(&kit, RECORDS - point, payload_bytes);
	logkit_close(&kit);
	logkit_segment_path(&kit, 0, path);
	kit.known = (struct partition_known){ .start = START_COLD };
	if (has_direct_reads())
		return true;
	unit_skip("no O_DIRECT below TMPDIR");
	logkit_end(&kit);
	return false;
}

static void
inject_fault(enum block_state new_state, int64_t block)
{
	state = new_state;
	block_position = block * BLOCK_BYTES;
	real = syscalls;
	syscalls.pread = fake_pread;
	syscalls.ftruncate = fake_ftruncate;
	syscalls.fiemap = fake_fiemap;
}

static const struct {
	int point, block;
	int durable_end;	/* on the board; -1 after a restart of the broker */
	int end;
} losses[] = {
	{ 2, 3, 8, 8 },		/* the block begins with a record */
	{ 2, 3, -1, 8 },
	{ 10, 4, 10, 10 },	/* within a record */
	{ 0, 4, -1, 10 },
	{ 0, 0, 0, 0 },		/* nothing reached the disk */
	{ 0, 0, -1, 0 },
	{ 2, 16, -1, 42 },	/* where an aligned read begins */
	{ 50, 22, -1, 58 },	/* the last block */
};

START_TEST(the_log_ends_before_an_unwritten_block)
{
	int row = _i / 2, end = losses[row].end;
	char *lines;

	if (!make_log(_i % 2 == 0 ? RECORD_CRC32C : RECORD_PLAIN, losses[row].point))
		return;
	inject_fault(UNWRITTEN, losses[row].block);
	if (losses[row].durable_end != -1)
		kit.known = (struct partition_known){ .start = START_FAILED, .durable_end = losses[row].durable_end };
	lines = logkit_open_with_lines(&kit);
	ck_assert_ptr_nonnull(strstr(lines, "never reached the disk"));
	free(lines);
	ck_assert_int_eq(partition_log_end(kit.p), end);
	logkit_append(&kit, 10, payload_bytes);
	logkit_reopen(&kit);
	ck_assert_int_eq(partition_log_end(kit.p), end + 10);
	logkit_expect(&kit, 0, end + 10, payload_bytes);
	syscalls = real;
	logkit_end(&kit);
}
END_TEST

static const struct {
	enum block_state state;
	int point, durable_end;
} unproven[] = {
	{ BAD_SECTOR, 2, -1 },
	{ DIRTY, 2, -1 },
	{ NO_MAP, 2, -1 },
	{ UNWRITTEN, 20, -1 },	/* the recovery point contradicts the extent map */
	{ UNWRITTEN, 2, 20 },	/* the board contradicts it */
};

START_TEST(a_lasting_read_error_without_proof_cuts_nothing)
{
	if (!make_log(RECORD_CRC32C, unproven[_i].point))
		return;
	inject_fault(unproven[_i].state, 3);
	if (unproven[_i].durable_end != -1)
		kit.known = (struct partition_known){ .start = START_FLUSHING, .durable_end = unproven[_i].durable_end };
	partition_open(kit.data_fd, "t-0", &kit.settings, &kit.known, &kit.opened);
	ck_assert(kit.opened.partition == NULL || partition_failed(kit.opened.partition));
	partition_close(kit.opened.partition);
	syscalls = real;
	logkit_open(&kit);
	logkit_expect(&kit, 0, RECORDS, payload_bytes);
	logkit_end(&kit);
}
END_TEST

/* Read number _i fails once. Only the recovery point protects the records after the damaged one. */
START_TEST(a_passing_read_error_does_not_discard_the_recovery_point)
{
	if (!make_log(RECORD_CRC32C, 20))
		return;
	logkit_flip(path, RECORD_BYTES + 100);
	logkit_set_fault((struct logkit_fault){ .call = CALL_PREAD, .at = _i, .error = EIO });
	partition_open(kit.data_fd, "t-0", &kit.settings, &kit.known, &kit.opened);
	ck_assert(logkit_fault_hit());
	ck_assert(kit.opened.partition != NULL || kit.opened.outcome == OPEN_FAILED);
	partition_close(kit.opened.partition);
	logkit_clear_fault();
	logkit_open(&kit);
	ck_assert_int_eq(partition_log_end(kit.p), RECORDS);
	logkit_end(&kit);
}
END_TEST

static bool
is_running(void *unused)
{
	(void)unused;
	return false;
}

static void
ignore_finding(void *unused, const struct finding *finding)
{
	(void)unused;
	(void)finding;
}

/* The damaged last record is flushed: the recovery point shows it (_i = 0), or the empty segment after it (1). */
START_TEST(a_passing_read_error_does_not_let_repair_cut)
{
	int dir_fd, at = 0;

	logkit_begin(&kit, RECORD_CRC32C, BLOCK_BYTES);
	logkit_open(&kit);
	logkit_append(&kit, 1, 100);
	logkit_reopen(&kit);
	if (_i == 1) {
		ck_assert_int_eq(logkit_roll(&kit, NULL, 0, 0), 0);
		logkit_remove_index(&kit, 0);
		logkit_remove_manifest(&kit);
	}
	logkit_segment_path(&kit, 0, path);
	logkit_flip(path, 50);
	dir_fd = open(kit.path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	do {
		struct examine e = { .dir_fd = dir_fd, .format = RECORD_CRC32C, .only = -1, .running = is_running,
			.found = ignore_finding };

		logkit_set_fault((struct logkit_fault){ .call = CALL_PREAD, .at = ++at, .error = EIO });
		ck_assert_msg(examine_log(&e) == -1 || e.last.base == -1 || e.last.torn_bytes == 0, "read %d", at);
	} while (logkit_fault_hit());
	close(dir_fd);
	logkit_end(&kit);
}
END_TEST

static void
add_case(Suite *suite, const char *name, void (*set_mode)(void))
{
	TCase *tests = unit_add_case(suite, name, UNIT_TIMEOUT_S);

	tcase_add_checked_fixture(tests, set_mode, NULL);
	tcase_add_loop_test(tests, the_log_ends_before_an_unwritten_block, 0, 2 * (sizeof(losses) / sizeof(losses[0])));
	tcase_add_loop_test(tests, a_lasting_read_error_without_proof_cuts_nothing, 0, sizeof(unproven) / sizeof(unproven[0]));
	tcase_add_loop_test(tests, a_passing_read_error_does_not_discard_the_recovery_point, 1, 6);
	tcase_add_loop_test(tests, a_passing_read_error_does_not_let_repair_cut, 0, 2);
}

int
main(void)
{
	Suite *suite = suite_create("unwritten");

	add_case(suite, "file", logkit_file_mode);
	add_case(suite, "mapped", logkit_mapped_mode);
	return unit_run(suite);
}
