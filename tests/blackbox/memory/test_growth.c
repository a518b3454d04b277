/* A worker's memory must not grow with the size or age of its logs. Each test compares a log with one ten times as large. */
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/kit/session.h"
#include "tests/blackbox/memory/generate.h"

enum {
	FACTOR = 10,
	PARTITIONS = 10,
	DENSE_BYTES = 64,	/* the smallest index_interval_bytes */
	QUIET_SECONDS = 20000,
	FIND_API = 4,
	/* Threads and the allocator differ between runs. Memory that grows with the log would be several times this slack. */
	SLACK_KIB = 768,
	TOUCHED_SLACK_KIB = 384,
};

static void
format_path(char *to, int partition, int64_t base, const char *suffix)
{
	snprintf(to, PATH_MAX, "%s/t-%d/%020" PRId64 ".%s", broker.data_dir, partition, base, suffix);
}

static void
link_file(int partition, int64_t base, int64_t original_base, const char *suffix)
{
	char original[PATH_MAX], path[PATH_MAX];

	format_path(original, 0, original_base, suffix);
	format_path(path, partition, base, suffix);
	ck_assert_int_eq(link(original, path), 0);
}

/* Prepares a broker with one worker. The partitions share their files, so only a single one may get appends. */
static void
prepare_logs(int partitions, int segments, const struct generate_shape *shape)
{
	static char topics[32], log[64];
	char directory[BROKER_PATH_BYTES * 2];

	snprintf(topics, sizeof(topics), "t = %d\n", partitions);
	snprintf(log, sizeof(log), "index_interval_bytes = %" PRId64 "\n", shape->interval_bytes);
	broker_prepare(&broker, &(struct broker_config){ .topics = topics, .log = log, .workers = 1 });
	ck_assert_int_eq(mkdir(broker.data_dir, 0700), 0);
	for (int partition = 0; partition < partitions; partition++) {
		broker_partition_path(&broker, "t", partition, -1, directory, sizeof(directory));
		ck_assert_int_eq(mkdir(directory, 0700), 0);
		for (int64_t base = 0; base < segments * shape->records; base += shape->records) {
			if (partition == 0) {
				generate_segment(directory, base, shape);
			} else {
				link_file(partition, base, base, "log");
				link_file(partition, base, base, "index");
			}
		}
	}
}

static FILE *
open_worker_file(const char *name, const char *mode)
{
	char path[64];
	FILE *file;

	snprintf(path, sizeof(path), "/proc/%d/%s", (int)broker.workers[0], name);
	file = fopen(path, mode);
	ck_assert_ptr_nonnull(file);
	return file;
}

static long
read_worker_kib(const char *name, const char *key)
{
	FILE *file = open_worker_file(name, "r");
	char line[256];
	long kib = -1;

	while (fgets(line, sizeof(line), file) != NULL)
		if (strncmp(line, key, strlen(key)) == 0)
			kib = strtol(line + strlen(key), NULL, 10);
	fclose(file);
	ck_assert_int_ge(kib, 0);
	return kib;
}

static long
read_heap_kib(void)
{
	return read_worker_kib("smaps_rollup", "Anonymous:");
}

static long
read_peak_kib(void)
{
	return read_worker_kib("status", "VmHWM:") - read_worker_kib("status", "RssFile:");
}

/* See proc(5). The second command flushes the TLB; without that, the processor would not mark the pages again. */
static void
forget_touched_pages(void)
{
	FILE *file = open_worker_file("clear_refs", "w");

	ck_assert_int_eq(write(fileno(file), "1", 1), 1);
	ck_assert_int_eq(write(fileno(file), "4", 1), 1);
	fclose(file);
}

/* Leaves out the pages of files, which other processes touch too. */
static long
read_touched_kib(void)
{
	FILE *file = open_worker_file("smaps", "r");
	long sum = 0, referenced = 0;
	char line[PATH_MAX];

	while (fgets(line, sizeof(line), file) != NULL) {
		long kib = strtol(line + strcspn(line, " "), NULL, 10);

		if (strstr(line, "Referenced:") == line)
			referenced = kib;
		else if (strstr(line, "Anonymous:") == line)
			sum += MIN(referenced, kib);
	}
	fclose(file);
	return sum;
}

/* Fetches a record from the middle of each segment. */
static void
read_segments(int fd, int partitions, int segments, const struct generate_shape *shape)
{
	struct wire_fetched fetched;

	for (int partition = 0; partition < partitions; partition++)
		for (int segment = 0; segment < segments; segment++) {
			int64_t offset = segment * shape->records + shape->records / 2;

			ck_assert_int_eq(wire_fetch(fd, "t", partition, offset, (int32_t)shape->record_bytes, 0, 0, &fetched),
			    WIRE_OK);
			ck_assert_int_eq(wire_count_records(fetched.payload, fetched.length, true), 1);
			wire_fetched_free(&fetched);
		}
}

/* Only the time marks give this answer, so it also shows that the broker has accepted the generated index. */
static void
check_find(int fd, int64_t offset)
{
	struct wire_bytes request = { 0 };
	struct wire_answer answer;

	wire_begin(&request, FIND_API, 1, 1);
	wire_put_name(&request, "t");
	wire_put_i32(&request, 0);
	wire_put_i64(&request, (GENERATE_FIRST_SECOND + offset) * 1000);
	wire_end(&request, 0);
	ck_assert_int_eq(wire_ask(fd, &request, &answer), WIRE_OK);
	ck_assert_int_eq(wire_get_i64(answer.body), offset);
	wire_answer_free(&answer);
	wire_bytes_free(&request);
}

/* ---- The measurements. Each starts the broker and returns KiB. ---- */

static long
measure_idle_partitions(int scale)
{
	prepare_logs(PARTITIONS, 1, &(struct generate_shape){ INT64_C(8000) * scale, DENSE_BYTES, DENSE_BYTES, 0 });
	session_launch();
	return read_heap_kib();
}

/* `small_part` is the fraction of the index that has not been compacted. */
static void
start_quiet_log(int scale, int segments, double small_part)
{
	int64_t records = (int64_t)QUIET_SECONDS * scale;

	prepare_logs(1, segments,
	    &(struct generate_shape){ records, 16, 4096, (int64_t)((double)records * small_part) / GENERATE_CHUNK_RECORDS });
	session_launch();
}

static long
measure_start(int scale)
{
	start_quiet_log(scale, 1, 0.01);
	return read_peak_kib();
}

/* Searches in a sealed segment and in the active one. */
static long
measure_find(int scale)
{
	int fd;

	start_quiet_log(scale, 2, 0.01);
	fd = session_connect();
	check_find(fd, (int64_t)QUIET_SECONDS * scale - 7);
	check_find(fd, (int64_t)QUIET_SECONDS * scale * 3 / 2);
	close(fd);
	return read_peak_kib();
}

static bool
has_index_shrunk(void *old_bytes)
{
	char path[PATH_MAX];

	format_path(path, 0, 0, "index");
	return procs_file_size(path) < *(int64_t *)old_bytes;
}

static long
measure_compaction(int scale)
{
	char path[PATH_MAX];
	int64_t old_bytes;
	int fd;

	start_quiet_log(scale, 1, 0.6);
	format_path(path, 0, 0, "index");
	old_bytes = procs_file_size(path);
	fd = session_connect();
	ck_assert_int_eq(wire_produce_one(fd, "t", 0, WIRE_FORCED, "x", 1, NULL), WIRE_OK);
	ck_assert(broker_wait(has_index_shrunk, &old_bytes, WIRE_DEADLINE_MS));
	check_find(fd, QUIET_SECONDS / 2);
	close(fd);
	return read_peak_kib();
}

static long
measure_departed_reader(int scale)
{
	enum { SEGMENTS = 18 };
	struct generate_shape shape = { INT64_C(600) * scale, DENSE_BYTES, DENSE_BYTES, 0 };
	int fd;

	prepare_logs(PARTITIONS, SEGMENTS, &shape);
	session_launch();
	fd = session_connect();
	read_segments(fd, PARTITIONS, SEGMENTS, &shape);
	close(fd);
	return read_heap_kib();
}

/* A walk over all segments makes no system call, but it touches their memory. The kernel counts those pages. */
static long
measure_touched_memory(int scale)
{
	enum { SEGMENTS = 1000, READ_SEGMENTS = 400 };
	struct generate_shape shape = { 1, 16, DENSE_BYTES, 0 };
	int fd;

	prepare_logs(1, READ_SEGMENTS, &shape);
	for (int base = READ_SEGMENTS; base < SEGMENTS * scale; base++)
		link_file(0, base, base % READ_SEGMENTS, "log");
	session_launch();
	fd = session_connect();
	read_segments(fd, 1, READ_SEGMENTS / 2, &shape);
	forget_touched_pages();
	read_segments(fd, 1, READ_SEGMENTS, &shape);
	close(fd);
	return read_touched_kib();
}

static void
expect_no_growth(long (*measure)(int scale), long slack_kib)
{
	long small_kib, large_kib;

	if (broker_is_asan()) {
		unit_skip("AddressSanitizer keeps freed memory: growth is not checked");
		return;
	}
	/* The broker inherits this setting. A single huge page is larger than the slack. */
	ck_assert_int_eq(prctl(PR_SET_THP_DISABLE, 1, 0, 0, 0), 0);
	small_kib = measure(1);
	session_end();
	large_kib = measure(FACTOR);
	session_end();
	printf("%s: %ld KiB, and %ld KiB with ten times the log\n", tcase_name(), small_kib, large_kib);
	ck_assert_int_le(large_kib, small_kib + slack_kib);
}

START_TEST(the_heap_of_idle_partitions_does_not_follow_their_bytes)
{
	expect_no_growth(measure_idle_partitions, SLACK_KIB);
}
END_TEST

START_TEST(the_peak_of_a_start_does_not_follow_the_age_of_a_log)
{
	expect_no_growth(measure_start, SLACK_KIB);
}
END_TEST

START_TEST(the_peak_of_a_find_does_not_follow_the_age_of_a_log)
{
	expect_no_growth(measure_find, SLACK_KIB);
}
END_TEST

START_TEST(the_peak_of_a_compaction_does_not_follow_the_age_of_a_log)
{
	expect_no_growth(measure_compaction, SLACK_KIB);
}
END_TEST

START_TEST(the_heap_after_a_reader_does_not_follow_the_bytes_that_it_passed)
{
	expect_no_growth(measure_departed_reader, SLACK_KIB);
}
END_TEST

START_TEST(a_reader_does_not_touch_the_memory_of_other_segments)
{
	expect_no_growth(measure_touched_memory, TOUCHED_SLACK_KIB);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("growth");
	TCase *tests = unit_add_case(suite, "growth", 240);

	setlinebuf(stdout);
	tcase_add_test(tests, the_heap_of_idle_partitions_does_not_follow_their_bytes);
	tcase_add_test(tests, the_peak_of_a_start_does_not_follow_the_age_of_a_log);
	tcase_add_test(tests, the_peak_of_a_find_does_not_follow_the_age_of_a_log);
	tcase_add_test(tests, the_peak_of_a_compaction_does_not_follow_the_age_of_a_log);
	tcase_add_test(tests, the_heap_after_a_reader_does_not_follow_the_bytes_that_it_passed);
	tcase_add_test(tests, a_reader_does_not_touch_the_memory_of_other_segments);
	return broker_main(suite);
}
