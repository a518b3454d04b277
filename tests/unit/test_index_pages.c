/* A log keeps pages in place of its stored marks, and a worker keeps few segments open. The clocks are simulated. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

#include "common/clock.h"
#include "tests/kit/logkit.h"
#include "tests/kit/unit.h"
#include "worker/storage/index_layout.h"
#include "worker/storage/retention.h"
#include "worker/storage/segments.h"

enum {
	PAYLOAD_BYTES = 192,
	RECORD_BYTES = 200,
	PER_MARK = 5,
	PER_PAGE = PER_MARK * INDEX_PAGE_MARKS,
	RECORDS = 4 * PER_PAGE + 1000,
	SEGMENT_BYTES = 8 << 20,
};

static const char index_name[] = "00000000000000000000.index";
static struct logkit kit;

static void
pass_time(int64_t ms)
{
	logkit_now_ns += ms * CLOCK_NS_PER_MS;
	logkit_wall_ms = INT64_C(1700000000000) + logkit_now_ns / CLOCK_NS_PER_MS;
}

static void
open_log(struct logkit *log, int64_t segment_bytes)
{
	pass_time(1000);
	logkit_begin(log, RECORD_CRC32C, segment_bytes);
	log->settings.index_interval_bytes = (int64_t)PER_MARK * RECORD_BYTES;
	logkit_open(log);
}

static void
set_up(void)
{
	logkit_catch_lines();
	open_log(&kit, SEGMENT_BYTES);
}

static void
tear_down(void)
{
	free(logkit_caught_lines());
	logkit_end(&kit);
}

static void
store_point(void)
{
	pass_time(6000);
	ck_assert_int_eq(logkit_barrier(&kit), 0);
	ck_assert_int_eq(logkit_upkeep_at(&kit, 0, logkit_now_ns), 0);
}

static void
append_chunks(int records, int per_chunk)
{
	for (int done = 0; done < records; done += per_chunk) {
		ck_assert_int_eq(logkit_try_append(&kit, per_chunk, PAYLOAD_BYTES), 0);
		store_point();
	}
}

static void
expect_found(int64_t offset)
{
	struct partition_place place;

	ck_assert_int_eq(logkit_find(&kit, offset, &place), PARTITION_FOUND);
	ck_assert_int_eq(place.position, (offset - place.segment->base) * RECORD_BYTES);
}

static void
expect_all_found(void)
{
	for (int64_t offset = partition_log_end(kit.p) - 1; offset >= 0; offset -= 97)
		expect_found(offset);
	for (int64_t offset = PER_PAGE - 400; offset < PER_PAGE + 10; offset++)
		expect_found(offset);
}

static void
expect_dense_file(void)
{
	struct index_file file;
	struct index index;

	index_init(&index, 1);
	ck_assert_int_eq(index_file_read(kit.p->dir_fd, 0, RECORD_CRC32C, &index, &file, NULL), 0);
	ck_assert_int_eq(index.count * PER_MARK, partition_log_end(kit.p));
	for (size_t i = 0; i < index.count; i++)
		ck_assert(index.marks[i].offset == (int64_t)i * PER_MARK &&
		    index.marks[i].position == index.marks[i].offset * RECORD_BYTES);
	index_free(&index);
}

static void
flip_index(int64_t position)
{
	char path[LOGKIT_PATH_BYTES];

	logkit_file_path(&kit, index_name, path);
	logkit_flip(path, position);
}

/* The rows give chunks without a mark (which are compacted), pages that span chunks, and chunks that span pages. */
static const int chunk_records[] = { 4, 40, RECORDS / 2 };

START_TEST(stored_marks_leave_memory_and_are_still_found)
{
	append_chunks(RECORDS, chunk_records[_i]);
	for (int round = 0; round < 2; round++) {
		ck_assert_uint_le(kit.p->active->index.capacity, 2 * (size_t)INDEX_KEPT_MARKS);
		ck_assert_uint_le(kit.p->active->index.pages.capacity, 16);
		expect_dense_file();
		expect_all_found();
		ck_assert(kit.p->active->source.is_open);
		logkit_reopen(&kit);
	}
}
END_TEST

START_TEST(only_a_load_reads_an_uncached_page)
{
	struct partition_place place;

	append_chunks(RECORDS, 40);
	expect_found(0);
	ck_assert_int_eq(partition_find(kit.p, PER_PAGE, &place), PARTITION_FOUND);
	logkit_set_memory(LOGKIT_FROZEN);
	pass_time(1000);
	ck_assert(segment_find_missing_page(kit.p->active, 7) != NULL);
	ck_assert_int_eq(partition_find(kit.p, 7, &place), PARTITION_COLD);
	ck_assert(segment_find_missing_page(kit.p->active, 7) != NULL);
	expect_found(7);
}
END_TEST

START_TEST(fetches_in_sequence_read_a_page_seldom)
{
	int misses = 0;

	append_chunks(RECORDS, RECORDS);
	for (int64_t offset = 0; offset < PER_PAGE; offset += PER_MARK) {
		misses += segment_find_missing_page(kit.p->active, offset) != NULL;
		expect_found(offset);
	}
	ck_assert_int_eq(misses, INDEX_PAGE_MARKS / (INDEX_WINDOW_MARKS - 1) + 1);
}
END_TEST

/* Bit 0: sealed; bit 1: nothing is cached; bit 2: after a restart. */
START_TEST(a_damaged_length_costs_only_the_records_up_to_the_next_mark)
{
	enum { DAMAGED = PER_PAGE + 1002, NEXT_MARK = DAMAGED + 3 };
	char path[LOGKIT_PATH_BYTES], *lines;

	append_chunks(RECORDS, 40);
	if ((_i & 1) != 0)
		ck_assert_int_eq(logkit_roll(&kit, NULL, 0, 0), 0);
	logkit_segment_path(&kit, 0, path);
	logkit_change(path, (int64_t)DAMAGED * RECORD_BYTES, "\xff\xff\xff\xff", 4);
	if ((_i & 4) != 0)
		logkit_reopen(&kit);
	logkit_set_memory((_i & 2) != 0 ? LOGKIT_FROZEN : LOGKIT_WARM);
	expect_found(0);
	logkit_expect_broken(&kit, DAMAGED, NEXT_MARK);
	for (int64_t offset = DAMAGED - 20; offset < DAMAGED + 400; offset++)
		if (offset < DAMAGED || offset >= NEXT_MARK)
			expect_found(offset);
	lines = logkit_caught_lines();
	ck_assert_ptr_nonnull(strstr(lines, "offsets 3562 to 3564 cannot be read"));
	free(lines);
	logkit_catch_lines();
}
END_TEST

START_TEST(a_damaged_page_gives_no_wrong_position)
{
	append_chunks(RECORDS, 40);
	expect_found(RECORDS / 2);
	for (int64_t position = HEADER_BYTES + HEAD_BYTES; position < 600; position += 3) {
		flip_index(position);
		expect_found(12);
		expect_found(PER_PAGE + 12);
		flip_index(position);
	}
}
END_TEST

START_TEST(a_torn_chunk_leaves_no_marks_in_the_pages)
{
	struct index_pages pages = { 0 };
	struct index_file valid;
	size_t marks = 0;

	append_chunks(RECORDS, 40);
	valid = kit.p->stored;
	append_chunks(40, 40);
	flip_index(kit.p->stored.bytes - 1);
	index_file_follow(kit.p->dir_fd, kit.p->active, &(struct index_file){ 0 }, &valid, &pages);
	for (size_t i = 0; i < pages.count; i++)
		marks += pages.items[i].count;
	ck_assert_uint_eq(marks, valid.marks);
	free(pages.items);
}
END_TEST

START_TEST(a_removed_index_is_written_anew_with_all_marks)
{
	append_chunks(RECORDS, 40);
	logkit_remove_index(&kit, 0);
	expect_all_found();
	append_chunks(40, 40);
	expect_dense_file();
	expect_all_found();
	ck_assert(kit.p->active->source.is_open);
}
END_TEST

static void
refuse_index_writes(void)
{
	logkit_set_fault((struct logkit_fault){ CALL_PWRITE, 1, ENOSPC, true, LOGKIT_AT_CACHES });
}

START_TEST(an_index_that_cannot_be_written_stays_small_and_catches_up)
{
	append_chunks(1000, 40);
	refuse_index_writes();
	append_chunks(RECORDS, 8);
	ck_assert_int_eq(kit.p->stored.point.end, 1000);
	ck_assert_uint_le(kit.p->active->index.count, INDEX_PAGE_MARKS + INDEX_KEPT_MARKS);
	ck_assert_uint_le(kit.p->active->index.times.count, 1024);
	expect_all_found();
	logkit_clear_fault();
	append_chunks(40, 40);
	expect_dense_file();
	expect_all_found();
}
END_TEST

/* Bit 0: sealed; bit 1: the index cannot be written. */
START_TEST(a_segment_without_an_index_gets_pages)
{
	append_chunks(RECORDS, RECORDS);
	if ((_i & 1) != 0)
		ck_assert_int_eq(logkit_roll(&kit, NULL, 0, 0), 0);
	logkit_close(&kit);
	logkit_remove_index(&kit, 0);
	if ((_i & 2) != 0)
		refuse_index_writes();
	logkit_open(&kit);
	expect_all_found();
	ck_assert_uint_le(((_i & 1) != 0 ? kit.p->sealed[0].segment : kit.p->active)->index.capacity,
	    INDEX_PAGE_MARKS + INDEX_KEPT_MARKS);
}
END_TEST

START_TEST(an_append_in_flight_keeps_its_marks)
{
	struct segment_append append = { .count = 1000 };
	uint8_t *records = logkit_batch(RECORD_CRC32C, RECORDS, 1000, PAYLOAD_BYTES, &append.bytes);

	ck_assert_int_eq(logkit_try_append(&kit, RECORDS, PAYLOAD_BYTES), 0);
	append.records = records;
	partition_append_begin(kit.p, &append);
	store_point();
	ck_assert_uint_eq(kit.p->active->index.count, INDEX_KEPT_MARKS);
	segment_append_run(&append);
	ck_assert_int_eq(partition_append_finish(kit.p, &append), 0);
	expect_all_found();
	store_point();
	expect_dense_file();
	free(records);
}
END_TEST

START_TEST(unstored_time_marks_call_for_a_flush)
{
	int appends = 0;

	for (; appends < 1000 && !partition_wants_point(kit.p); appends++, pass_time(1000))
		logkit_append(&kit, 1, PAYLOAD_BYTES);
	ck_assert_int_eq(appends, 256);
	store_point();
	ck_assert(!partition_wants_point(kit.p));
}
END_TEST

START_TEST(a_reader_resumes_at_any_part_of_the_file)
{
	struct index_cursor cursor;
	struct index_reader reader;
	struct index_run run;
	size_t counts[INDEX_CHUNK + 1] = { 0 };
	int part = -1;

	append_chunks(RECORDS, RECORDS / 2);
	while (part != INDEX_END) {
		ck_assert_int_eq(index_file_begin(&reader, kit.p->dir_fd, 0, RECORD_CRC32C, part == -1 ? NULL : &cursor), 0);
		part = index_file_finish(&reader, index_file_next(&reader, &run));
		ck_assert_int_ne(part, -1);
		counts[part] += part == INDEX_MARKS || part == INDEX_TIMES ? run.count : 1;
		cursor = reader.at;
	}
	ck_assert(counts[INDEX_MARKS] == RECORDS / PER_MARK && counts[INDEX_TIMES] == 2 && counts[INDEX_CHUNK] == 2);
	ck_assert(index_file_is_same(&cursor.file, &kit.p->stored));
}
END_TEST

static void
limit_descriptors(rlim_t count)
{
	struct rlimit limit;

	ck_assert_int_eq(getrlimit(RLIMIT_NOFILE, &limit), 0);
	if (limit.rlim_max < count)
		unit_skip("the limit on open files is too low");
	limit.rlim_cur = count;
	ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &limit), 0);
}

START_TEST(a_closed_segment_closes_its_index)
{
	int before = unit_open_descriptors();

	append_chunks(RECORDS, RECORDS);
	expect_found(0);
	ck_assert(kit.p->active->source.is_open);
	logkit_reopen(&kit);
	ck_assert_int_eq(unit_open_descriptors(), before);
}
END_TEST

START_TEST(an_index_takes_no_scarce_descriptor)
{
	int before;

	append_chunks(RECORDS, RECORDS);
	before = unit_open_descriptors();
	limit_descriptors(16);
	expect_all_found();
	limit_descriptors(1024);
	ck_assert_int_eq(unit_open_descriptors(), before);
}
END_TEST

/* Gives each record a sealed segment. */
static void
make_segments(struct logkit *log, int count)
{
	open_log(log, RECORD_BYTES);
	ck_assert_int_eq(logkit_try_append(log, count + 1, PAYLOAD_BYTES), 0);
}

static int
count_loads(struct logkit *log, int count)
{
	struct partition_place place;
	int loads = 0;

	for (int i = 0; i < count; i++, pass_time(1)) {
		loads += log->p->sealed[i].segment == NULL;
		ck_assert_int_eq(logkit_find(log, i, &place), PARTITION_FOUND);
	}
	return loads;
}

START_TEST(a_worker_keeps_a_segment_for_each_partition_and_few_more)
{
	struct logkit first, second;

	limit_descriptors(_i == 0 ? 4096 : 256);
	make_segments(&first, 20);
	make_segments(&second, 300);
	count_loads(&first, 20);
	count_loads(&second, 300);
	ck_assert_uint_eq(first.p->loaded_count, 1);
	ck_assert_uint_eq(second.p->loaded_count, 1 + (_i == 0 ? LOADED_EXTRA_MAX : 256 / 8));
	logkit_end(&first);
	logkit_end(&second);
	limit_descriptors(1024);
}
END_TEST

START_TEST(a_segment_that_is_being_sent_stays_open)
{
	struct partition_place place;
	struct slice slice;
	struct logkit log;

	limit_descriptors(256);
	make_segments(&log, 100);
	ck_assert_int_eq(logkit_find(&log, 0, &place), PARTITION_FOUND);
	partition_slice(&place, RECORD_BYTES, &slice);
	count_loads(&log, 100);
	ck_assert_ptr_null(log.p->sealed[1].segment);
	ck_assert_ptr_eq(log.p->sealed[0].segment, slice.segment);
	slice_release(&slice);
	logkit_end(&log);
	limit_descriptors(1024);
}
END_TEST

START_TEST(idle_segments_do_not_take_the_descriptors_of_readers)
{
	enum { LIMIT = 256, CONNECTIONS = LIMIT / 2 };
	int connections[CONNECTIONS];
	struct logkit log;

	limit_descriptors(LIMIT);
	make_segments(&log, 100);
	count_loads(&log, 50);
	for (int i = 0; i < CONNECTIONS; i++)
		connections[i] = dup(log.data_fd);
	count_loads(&log, 100);
	for (int i = 0; i < CONNECTIONS; i++)
		ck_assert_int_eq(close(connections[i]), 0);
	logkit_end(&log);
	limit_descriptors(1024);
}
END_TEST

START_TEST(a_crowd_of_readers_does_not_load_for_each_fetch)
{
	struct logkit log, other;

	limit_descriptors(4096);
	make_segments(&log, 400);
	make_segments(&other, 1);
	count_loads(&log, 400);
	count_loads(&log, 400);
	count_loads(&log, 400);
	ck_assert_int_eq(count_loads(&log, 400), 0);
	pass_time(60000);
	count_loads(&other, 1);
	ck_assert_uint_eq(log.p->loaded_count, 1 + LOADED_EXTRA_MAX);
	logkit_end(&log);
	logkit_end(&other);
}
END_TEST

START_TEST(a_replaced_log_leaves_the_list_before_a_job_closes_it)
{
	struct logkit failed;

	make_segments(&failed, 3);
	count_loads(&failed, 3);
	partition_take_lingering(kit.p, failed.p);
	for (int i = 0; i < 3; i++)
		ck_assert_ptr_null(failed.p->sealed[i].segment->loaded_by);
	logkit_end(&failed);
}
END_TEST

START_TEST(a_removed_index_is_written_anew_despite_a_damaged_record)
{
	char path[LOGKIT_PATH_BYTES];

	append_chunks(RECORDS, RECORDS);
	logkit_segment_path(&kit, 0, path);
	logkit_change(path, INT64_C(100) * RECORD_BYTES, "\xff\xff\xff\xff", 4);
	logkit_remove_index(&kit, 0);
	append_chunks(40, 40);
	logkit_reopen(&kit);
	expect_found(99);
	expect_found(PER_PAGE);
	expect_found(RECORDS + 39);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("index_pages");
	TCase *tests = unit_add_case(suite, "index_pages", UNIT_TIMEOUT_S);

	tcase_add_checked_fixture(tests, set_up, tear_down);
	tcase_add_loop_test(tests, stored_marks_leave_memory_and_are_still_found, 0, 3);
	tcase_add_test(tests, only_a_load_reads_an_uncached_page);
	tcase_add_test(tests, fetches_in_sequence_read_a_page_seldom);
	tcase_add_loop_test(tests, a_damaged_length_costs_only_the_records_up_to_the_next_mark, 0, 8);
	tcase_add_test(tests, a_damaged_page_gives_no_wrong_position);
	tcase_add_test(tests, a_torn_chunk_leaves_no_marks_in_the_pages);
	tcase_add_test(tests, a_removed_index_is_written_anew_with_all_marks);
	tcase_add_test(tests, an_index_that_cannot_be_written_stays_small_and_catches_up);
	tcase_add_loop_test(tests, a_segment_without_an_index_gets_pages, 0, 4);
	tcase_add_test(tests, an_append_in_flight_keeps_its_marks);
	tcase_add_test(tests, unstored_time_marks_call_for_a_flush);
	tcase_add_test(tests, a_reader_resumes_at_any_part_of_the_file);
	tcase_add_test(tests, a_closed_segment_closes_its_index);
	tcase_add_test(tests, an_index_takes_no_scarce_descriptor);
	tcase_add_loop_test(tests, a_worker_keeps_a_segment_for_each_partition_and_few_more, 0, 2);
	tcase_add_test(tests, a_segment_that_is_being_sent_stays_open);
	tcase_add_test(tests, idle_segments_do_not_take_the_descriptors_of_readers);
	tcase_add_test(tests, a_crowd_of_readers_does_not_load_for_each_fetch);
	tcase_add_test(tests, a_replaced_log_leaves_the_list_before_a_job_closes_it);
	tcase_add_test(tests, a_removed_index_is_written_anew_despite_a_damaged_record);
	return unit_run(suite);
}
