/* The two paths of an append in write_mode = mapped: which one it takes, and what a kill or a full disk leaves on each. */
#include <check.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/clock.h"
#include "tests/kit/logkit.h"
#include "tests/kit/unit.h"
#include "worker/storage/syscalls.h"

enum { FORMATS = 2, SEGMENT_BYTES = 1024 * 1024, PAGE_BYTES = 4096, LIMIT = MAPPING_STORE_MAX_BYTES, KILLED = 77 };

/* An append of `bytes` at `position`, and the calls that write it. */
static const struct append {
	size_t position, bytes;
	int body, length;
} appends[] = {
	{ 100, 100, CALL_STORE, CALL_STORE_LENGTH },
	{ PAGE_BYTES - 2, LIMIT, CALL_STORE, CALL_STORE_LENGTH },
	{ 100, LIMIT + 1, CALL_PWRITE, CALL_PWRITE },
	{ PAGE_BYTES - 4, 10000, CALL_PWRITE, CALL_PWRITE },
	{ PAGE_BYTES - 3, 10000, CALL_PWRITE, CALL_STORE_LENGTH },
	{ PAGE_BYTES - 2, 100000, CALL_PWRITE, CALL_STORE_LENGTH },
	{ PAGE_BYTES - 1, 10000, CALL_PWRITE, CALL_STORE_LENGTH },
	{ PAGE_BYTES, 10000, CALL_PWRITE, CALL_PWRITE },
};
enum { CASES = sizeof(appends) / sizeof(appends[0]) * FORMATS };

static struct logkit kit;
static const struct append *append;

static size_t
size_payload(int64_t offset)
{
	return (offset == 0 ? append->position : append->bytes) - record_header_bytes(kit.settings.record_format);
}

/* Opens a log with one record, and with room for the append of this case. */
static void
begin_case(int number)
{
	append = &appends[number / FORMATS];
	logkit_begin(&kit, number % FORMATS == 0 ? RECORD_PLAIN : RECORD_CRC32C, SEGMENT_BYTES);
	kit.size_of = size_payload;
	logkit_open(&kit);
	logkit_append(&kit, 1, 0);
	ck_assert_int_eq(logkit_upkeep(&kit, (int64_t)append->bytes), 0);
}

/* Returns a fault in the append's write of its body or of its length. */
static struct logkit_fault
aim_fault(bool at_length, int error)
{
	return (struct logkit_fault){ .call = at_length ? append->length : append->body,
		.at = at_length && append->length == append->body ? 2 : 1, .error = error };
}

/* The log has only its first record, and takes the second. */
static void
end_without_append(void)
{
	ck_assert_int_eq(partition_log_end(kit.p), 1);
	ck_assert_int_eq(logkit_count_files(&kit, ".cut"), 0);
	logkit_append(&kit, 1, 0);
	logkit_reopen(&kit);
	ck_assert_int_eq(kit.opened.truncated_bytes, 0);
	ck_assert_int_eq(partition_log_end(kit.p), 2);
	logkit_expect(&kit, 0, 2, 0);
	logkit_end(&kit);
}

START_TEST(size_and_position_choose_the_path)
{
	static const int writes[] = { CALL_STORE, CALL_STORE_LENGTH, CALL_PWRITE };

	begin_case(_i);
	logkit_set_fault((struct logkit_fault){ 0 });
	logkit_append(&kit, 1, 0);
	for (size_t i = 0; i < sizeof(writes) / sizeof(writes[0]); i++)
		ck_assert_int_eq(logkit_calls(writes[i]), (append->body == writes[i]) + (append->length == writes[i]));
	logkit_expect(&kit, 0, 2, 0);
	logkit_end(&kit);
}
END_TEST

static ssize_t
write_half_and_die(int fd, const void *from, size_t size, off_t position)
{
	_exit(pwrite(fd, from, size / 2, position) > 0 ? KILLED : 1);
}

START_TEST(a_kill_in_an_append_leaves_nothing_of_it)
{
	int status;
	pid_t child;

	begin_case(_i / 2);
	child = unit_fork();
	if (child == 0) {
		logkit_set_fault(aim_fault(_i % 2 == 1, LOGKIT_EXIT));
		if (_i % 2 == 0)
			syscalls.pwrite = write_half_and_die;
		logkit_append(&kit, 1, 0);
		_exit(0);
	}
	ck_assert_int_eq(waitpid(child, &status, 0), child);
	ck_assert_int_eq(WEXITSTATUS(status), KILLED);
	kit.known = (struct partition_known){ .start = START_KILLED, .shown_end = 1 };
	logkit_reopen(&kit);
	ck_assert_int_gt(kit.opened.truncated_bytes, 0);
	end_without_append();
}
END_TEST

/* On btrfs and ZFS, even an allocated block can fail. A store can report only EIO. */
START_TEST(a_full_disk_in_an_append_refuses_it)
{
	struct logkit_fault fault;

	begin_case(_i / 2);
	fault = aim_fault(_i % 2 == 1, ENOSPC);
	if (fault.call != CALL_PWRITE)
		fault.error = EIO;
	logkit_set_fault(fault);
	ck_assert_int_eq(logkit_try_append(&kit, 1, size_payload(1)), -1);
	ck_assert_int_eq(errno, fault.error);
	ck_assert(!partition_failed(kit.p));
	logkit_clear_fault();
	end_without_append();
}
END_TEST

/* Returns the line of /proc/self/smaps that starts with `key`, for the log's writable mapping. */
static const char *
read_mapping_line(const char *key)
{
	static char line[2 * LOGKIT_PATH_BYTES];
	FILE *maps = fopen("/proc/self/smaps", "re");
	bool is_ours = false, found = false;

	ck_assert_ptr_nonnull(maps);
	while (!found && fgets(line, sizeof(line), maps) != NULL) {
		if (strstr(line, kit.path) != NULL && strstr(line, " rw-s ") != NULL)
			is_ours = true;
		found = is_ours && strncmp(line, key, strlen(key)) == 0;
	}
	fclose(maps);
	ck_assert(found);
	return line;
}

/* The disk would get each page that is written, touched or read ahead here. */
START_TEST(making_room_dirties_no_page)
{
	logkit_begin(&kit, RECORD_CRC32C, SEGMENT_BYTES);
	logkit_open(&kit);
	logkit_set_fault((struct logkit_fault){ 0 });
	ck_assert_int_eq(logkit_upkeep(&kit, 100), 0);
	ck_assert_int_gt(partition_room(kit.p), 0);
	ck_assert_int_eq(logkit_calls(CALL_PWRITE), 0);
	ck_assert_ptr_nonnull(strstr(read_mapping_line("Rss:"), " 0 kB"));
	ck_assert_ptr_nonnull(strstr(read_mapping_line("VmFlags:"), " rr"));
	logkit_end(&kit);
}
END_TEST

static off_t evicted_from;

static int
note_eviction(int fd, off_t position, off_t size, int advice)
{
	(void)fd;
	if (advice == POSIX_FADV_DONTNEED && size == 0)
		evicted_from = position;
	return 0;
}

/* `_i` is 1 for a mapped log. The page with the end stays, because the next append needs it. */
START_TEST(a_recovery_point_evicts_the_zeros_after_a_mapped_log)
{
	logkit_begin(&kit, RECORD_CRC32C, SEGMENT_BYTES);
	kit.settings.mapped = _i == 1;
	logkit_open(&kit);
	logkit_append(&kit, 1, PAGE_BYTES);
	ck_assert_int_eq(logkit_barrier(&kit), 0);
	logkit_append(&kit, 1, PAGE_BYTES);
	evicted_from = -1;
	syscalls.fadvise = note_eviction;
	ck_assert_int_eq(logkit_upkeep_at(&kit, 0, logkit_now_ns + INT64_C(6) * CLOCK_NS_PER_S), 0);
	ck_assert_int_eq(evicted_from, _i == 1 ? 3 * PAGE_BYTES : -1);
	logkit_end(&kit);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("mapping");
	TCase *tests = unit_add_case(suite, "mapping", UNIT_TIMEOUT_S);

	tcase_add_checked_fixture(tests, logkit_mapped_mode, NULL);
	tcase_add_loop_test(tests, size_and_position_choose_the_path, 0, CASES);
	tcase_add_loop_test(tests, a_kill_in_an_append_leaves_nothing_of_it, 0, 2 * CASES);
	tcase_add_loop_test(tests, a_full_disk_in_an_append_refuses_it, 0, 2 * CASES);
	tcase_add_test(tests, making_room_dirties_no_page);
	tcase_add_loop_test(tests, a_recovery_point_evicts_the_zeros_after_a_mapped_log, 0, 2);
	return unit_run(suite);
}
