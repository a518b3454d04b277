/* The search by time against an oracle that knows the time of every record. The clocks are simulated. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "common/clock.h"
#include "tests/kit/logkit.h"
#include "tests/kit/unit.h"
#include "worker/search/search.h"
#include "worker/search/timeline.h"
#include "worker/storage/index_writer.h"
#include "worker/storage/partition_state.h"
#include "worker/storage/retention.h"
#include "worker/storage/steps.h"
#include "worker/storage/syscalls.h"

enum { EVENTS = 400, RECORDS_MAX = EVENTS * 50, PAYLOAD_BYTES = 192, SEGMENT_BYTES = 4096, HOUR_MS = 3600000 };

static const int64_t DAY_MS = 24 * HOUR_MS;
static struct logkit kit;
static struct timeline_cache cache;
static int64_t appended_ms[RECORDS_MAX];
static uint32_t seed;

static int64_t
pick_below(int64_t limit)
{
	return unit_random(&seed) % limit;
}

static void
pass_time(int64_t ms)
{
	logkit_wall_ms += ms;
	logkit_now_ns += ms * CLOCK_NS_PER_MS;
}

static void
open_log(int64_t segment_bytes)
{
	logkit_wall_ms = INT64_C(1700000000000);
	logkit_begin(&kit, RECORD_CRC32C, segment_bytes);
	kit.settings.retention_bytes = 8 * segment_bytes;
	logkit_catch_lines();
	steps_load(kit.data_fd, ++logkit_now_ns, logkit_wall_ms);
	logkit_open(&kit);
}

static void
close_log(void)
{
	free(logkit_caught_lines());
	timeline_free_cache(&cache);
	logkit_end(&kit);
}

static void
append_records(int count)
{
	for (int i = 0; i < count; i++)
		appended_ms[partition_log_end(kit.p) + i] = logkit_wall_ms;
	ck_assert_int_eq(logkit_try_append(&kit, count, PAYLOAD_BYTES), 0);
}

/* Gives the active file the modification time that the simulated clock would. */
static void
date_active_file(void)
{
	const struct timespec moment = { .tv_sec = appended_ms[MAX(partition_log_end(kit.p) - 1, 0)] / 1000 };

	ck_assert_int_eq(futimens(kit.p->active->fd, (struct timespec[]){ moment, moment }), 0);
}

/* s: clean stop    w: worker replacement    k: crash */
static void
restart_log(char how)
{
	struct stop_state state;

	date_active_file();
	if (how == 's')
		ck_assert(logkit_barrier(&kit) == 0 && partition_leave(kit.p, &state) == 0);
	if (how == 'w') {
		const struct times *marks = partition_unstored_marks(kit.p);

		ck_assert_int_eq(partition_release(kit.p, &state), 0);
		for (size_t i = 0; i < marks->count; i++)
			ck_assert_int_eq(times_add(&kit.known.marks, marks->marks[i].offset, marks->marks[i].ms), 0);
	}
	kit.known.stopped = how == 'k' ? NULL : &state;
	kit.known.start = how == 'w' ? START_RELEASED : START_STOPPED;
	kit.known.durable_end = partition_durable_end(kit.p);
	logkit_reopen(&kit);
	kit.known.stopped = NULL;
	times_free(&kit.known.marks);
}

static void
run_retention(void)
{
	struct partition_retire *retire;
	bool failed;

	ck_assert_int_ge(partition_retire(kit.p, logkit_now_ns), 0);
	if ((retire = partition_retire_begin(kit.p)) == NULL)
		return;
	partition_retire_run(retire);
	ck_assert_int_eq(partition_retire_finish(kit.p, retire, &failed), 0);
}

static int64_t
pick_offset(void)
{
	return partition_log_start(kit.p) + pick_below(partition_log_end(kit.p) - partition_log_start(kit.p));
}

static void
remove_an_index(void)
{
	size_t i = (size_t)pick_below((int64_t)kit.p->sealed_count + 1);

	ck_assert_int_eq(index_file_remove(kit.p->dir_fd,
	    i < kit.p->sealed_count ? kit.p->sealed[i].base : kit.p->active->base), 0);
}

/*
 * a: append    b: a batch larger than a segment    t, T: time passes    c: the clock steps    f: flush    u: upkeep
 * r: retention    x: an index is lost    l: a read, which rebuilds it    others: see restart_log
 */
static void
play_event(char event)
{
	if (event == 'a' || event == 'b')
		append_records(event == 'a' ? 1 + (int)pick_below(3) : 45);
	else if (event == 't' || event == 'T')
		pass_time(pick_below(event == 't' ? 1500 : HOUR_MS));
	else if (event == 'c')
		logkit_wall_ms += (pick_below(2) ? 1 : -1) * pick_below(pick_below(2) ? 5000 : 24 * HOUR_MS);
	else if (event == 'f')
		ck_assert_int_eq(logkit_barrier(&kit), 0);
	else if (event == 'u')
		ck_assert_int_eq(logkit_upkeep_at(&kit, 0, logkit_now_ns), 0);
	else if (event == 'r')
		run_retention();
	else if (event == 'x')
		remove_an_index();
	else if (event == 'l')
		ck_assert_int_eq(logkit_find(&kit, pick_offset(), &(struct partition_place){ 0 }), PARTITION_FOUND);
	else
		restart_log(event);
	steps_check();
}

static struct search_bounds
ask_oracle(int64_t since_ms, int64_t until_ms)
{
	struct search_bounds exact = { partition_log_end(kit.p), partition_log_start(kit.p) };

	for (int64_t offset = exact.upper; offset < partition_log_end(kit.p); offset++) {
		if (appended_ms[offset] >= since_ms)
			exact.lower = MIN(exact.lower, offset);
		if (appended_ms[offset] <= until_ms)
			exact.upper = offset + 1;
	}
	return exact;
}

static struct search_bounds
run_search(int64_t time_ms)
{
	struct search *search = search_begin(kit.p, time_ms);
	struct search_bounds found;

	search_run(search);
	search_note_spans(search, kit.p);
	ck_assert_int_eq(search_finish(search, &found), 0);
	return found;
}

/* The bounds miss no record, and include none that is more than excess_ms away. */
static void
check_search(int64_t time_ms, int64_t excess_ms)
{
	struct search_bounds least = ask_oracle(time_ms, time_ms),
	    most = ask_oracle(time_ms - excess_ms, time_ms + excess_ms), found = run_search(time_ms);

	ck_assert_msg(most.lower <= found.lower && found.lower <= least.lower && least.upper <= found.upper &&
	    found.upper <= most.upper, "found %" PRId64 " to %" PRId64 ", exact is %" PRId64 " to %" PRId64, found.lower,
	    found.upper, least.lower, least.upper);
}

/* If all records have marks, a period that ends at a whole second and one that begins there are exact. */
static void
check_second(int64_t second_ms)
{
	struct search_bounds exact = ask_oracle(second_ms, second_ms - 1);

	ck_assert_int_eq(run_search(second_ms).lower, exact.lower);
	ck_assert_int_eq(run_search(second_ms - 1).upper, exact.upper);
}

/* Returns the end of the listing. The caller frees the marks. */
static int64_t
list_marks(int64_t offset, size_t max_marks, struct times *marks)
{
	struct timeline *timeline = timeline_begin(kit.p, offset, max_marks, &cache);
	int64_t begin, end;

	timeline_run(timeline);
	ck_assert_int_eq(timeline_finish(timeline, &begin, &end, marks), 0);
	ck_assert(marks->count >= 1 && marks->count <= max_marks &&
	    marks->marks[0].offset == MAX(offset, partition_log_start(kit.p)));
	return end;
}

static void
check_listing(int64_t offset, bool may_be_undated)
{
	struct times marks;
	int64_t end = list_marks(offset, 1 + (size_t)pick_below(8), &marks);

	for (size_t i = 0; i < marks.count; i++) {
		int64_t ms = marks.marks[i].ms, next = i + 1 < marks.count ? marks.marks[i + 1].offset : end;

		ck_assert(marks.marks[i].offset < next && next <= partition_log_end(kit.p));
		for (offset = marks.marks[i].offset; offset < next; offset++)
			ck_assert_msg(ms >= 0 ? ms <= appended_ms[offset] && appended_ms[offset] < ms + 1000 :
			    may_be_undated && appended_ms[offset] <= ~ms, "%" PRId64 " for %" PRId64, ms, appended_ms[offset]);
	}
	times_free(&marks);
}

static const struct {
	const char *events;
	int64_t excess_ms;
} mixes[] = {
	{ "aaaaaaaabttttttTffuurlswc", 999 },
	{ "aaaaaaaabttttttTffuurlswkx", INT64_MAX / 2 },
	{ "aaaaaaaabttttttTffuurlswkxc", INT64_MAX / 2 },
};

START_TEST(bounds_enclose_the_time_in_a_random_history)
{
	const char *events = mixes[_i % 3].events;

	seed = unit_seed() + (uint32_t)_i;
	if (seed % 2 == 1)
		logkit_mapped_mode();
	open_log(SEGMENT_BYTES);
	append_records(1);
	for (int i = 0; i < EVENTS; i++) {
		play_event(events[pick_below((int64_t)strlen(events))]);
		check_search(appended_ms[pick_offset()], mixes[_i % 3].excess_ms);
		check_search(appended_ms[pick_offset()] + pick_below(4000) - 2000, mixes[_i % 3].excess_ms);
		if (_i % 3 == 0)
			check_second(appended_ms[pick_offset()] / 1000 * 1000);
		check_listing(pick_offset(), _i % 3 > 0);
		check_listing(0, _i % 3 > 0);
		check_listing(partition_log_end(kit.p) - 1, _i % 3 > 0);
	}
	close_log();
	logkit_file_mode();
}
END_TEST

START_TEST(lost_marks_widen_only_the_bounds_near_them)
{
	open_log(SEGMENT_BYTES);
	for (int i = 0; i < 100; i++) {
		append_records(1);
		pass_time(HOUR_MS);
		if (i == 45)
			play_event('k');
	}
	logkit_remove_index(&kit, 0);
	for (int i = 20; i < 100; i++)
		check_search(appended_ms[i], i >= 39 && i <= 46 ? 6 * HOUR_MS : 0);
	close_log();
}
END_TEST

/* Both clocks go back, so the step is not recorded. Only the sealed segment's last mark reveals it. */
START_TEST(undated_records_after_an_unrecorded_step_back_are_found)
{
	open_log(SEGMENT_BYTES);
	pass_time(2 * HOUR_MS);
	append_records(1);
	pass_time(10 * HOUR_MS);
	append_records(1);
	ck_assert_int_eq(logkit_roll(&kit, NULL, 0, 0), 0);
	pass_time(-11 * HOUR_MS);
	append_records(1);
	pass_time(2 * HOUR_MS);
	append_records(1);
	logkit_remove_index(&kit, 2);
	restart_log('k');
	check_search(appended_ms[2], DAY_MS);
	close_log();
}
END_TEST

START_TEST(a_slow_log_keeps_its_marks_on_disk_and_not_in_memory)
{
	open_log(1 << 20);
	for (int i = 0; i < 1400; i++) {
		append_records(1);
		pass_time(6000);
		play_event('f');
		play_event('u');
	}
	ck_assert_uint_lt(kit.p->stored.chunks, 200);
	ck_assert_uint_eq(kit.p->active->index.times.count, 1);
	for (int i = 0; i < 1400; i += 99)
		check_search(appended_ms[i], 0);
	close_log();
}
END_TEST

START_TEST(an_index_without_time_marks_is_continued)
{
	struct index_point point = { .end = 2, .position = 2 * (PAYLOAD_BYTES + 8) };

	open_log(SEGMENT_BYTES);
	append_records(2);
	point.first_append_ms = point.last_append_ms = logkit_wall_ms;
	ck_assert_int_eq(index_writer_store(kit.p->dir_fd, kit.p->active, &kit.p->active->index, &kit.p->stored, &point, NULL), 0);
	pass_time(HOUR_MS);
	restart_log('k');
	append_records(2);
	restart_log('s');
	ck_assert_uint_eq(kit.p->stored.chunks, 2);
	check_search(appended_ms[0], 0);
	check_search(appended_ms[2], 0);
	close_log();
}
END_TEST

static int64_t read_bytes;
static ssize_t (*real_pread)(int fd, void *to, size_t size, off_t position);

static ssize_t
count_pread(int fd, void *to, size_t size, off_t position)
{
	read_bytes += (int64_t)size;
	return real_pread(fd, to, size, position);
}

/* Opens a log whose first segment has one chunk with `count` marks. Record N has the time N seconds. */
static void
open_quiet_log(int count)
{
	open_log(1 << 26);
	for (int i = 0; i < count; i += 10000)
		ck_assert_int_eq(logkit_try_append(&kit, 10000, 16), 0);
	times_free(&kit.p->active->index.times);
	for (int64_t i = 0; i < count; i++)
		times_note(&kit.p->active->index.times, i, i * 1000);
	ck_assert_int_eq(logkit_roll(&kit, NULL, 0, 0), 0);
}

static void
check_quiet_marks(int64_t offset, size_t count)
{
	struct times marks;
	size_t i = 0;

	ck_assert_int_eq(list_marks(offset, count, &marks), offset + (int64_t)count);
	while (i < marks.count && marks.marks[i].offset == offset + (int64_t)i && marks.marks[i].ms == marks.marks[i].offset * 1000)
		i++;
	ck_assert_uint_eq(i, count);
	times_free(&marks);
}

/* Returns the bytes that two readers at different places need for the whole segment. */
static int64_t
measure_readers(int count)
{
	open_quiet_log(count);
	real_pread = syscalls.pread;
	syscalls.pread = count_pread;
	read_bytes = 0;
	check_quiet_marks(count - 1, 1);
	ck_assert_int_lt(read_bytes, 100);
	for (int offset = 0; offset < count; offset += 10000) {
		check_quiet_marks(offset, 10000);
		check_quiet_marks((offset + count / 2) % count, 10000);
	}
	syscalls.pread = real_pread;
	close_log();
	return read_bytes;
}

START_TEST(ten_times_the_marks_cost_readers_ten_times_the_bytes)
{
	int64_t few = measure_readers(100000), many = measure_readers(1000000);

	ck_assert_int_lt(many, 12 * few);
}
END_TEST

/* A listing resumes at a place in the index that an earlier one has noted. One such place is near mark 16,000. */
START_TEST(a_resumed_listing_loses_no_mark)
{
	open_quiet_log(20000);
	for (int offset = 14000; offset <= 17000; offset++)
		check_quiet_marks(offset, 1);
	close_log();
}
END_TEST

/* Returns the opens and reads of a search for the time of the record at `offset`. */
static int
count_search(int64_t offset, int64_t excess_ms)
{
	logkit_set_fault((struct logkit_fault){ .aim = LOGKIT_AT_ALL });
	check_search(appended_ms[offset], excess_ms);
	return logkit_calls(CALL_OPEN) + logkit_calls(CALL_PREAD);
}

static const struct {
	int step_ms;		/* between two appends */
	int batch;		/* each record fills a segment */
	char event;		/* after a third of the log. k: a crash    B: the clock goes back */
	char last_event;	/* see play_event */
} long_logs[] = {
	{ 2000, 1, 0, 'f' }, { 2000, 1, 'k', 'k' }, { 2000, 1, 'B', 'w' }, { 0, 1, 0, 's' },
	{ 2000, 100, 0, 'f' }, { 2000, 100, 0, 's' },
};

static void
open_long_log(int row, int count)
{
	open_log(PAYLOAD_BYTES + 8);
	for (int i = 0; i < count; i += long_logs[row].batch) {
		pass_time(long_logs[row].step_ms);
		append_records(long_logs[row].batch);
		if (i == count / 3 && long_logs[row].event == 'k')
			play_event('k');
		if (i == count / 3 && long_logs[row].event == 'B')
			logkit_wall_ms -= 60000;
	}
	play_event(long_logs[row].last_event);
}

/* The test counts the calls of a first search for the newest, the middle and the oldest record. */
START_TEST(a_search_reads_no_more_in_ten_times_the_segments)
{
	int64_t excess_ms = long_logs[_i].event == 'k' ? 120000 : 999;
	int calls[2][3];

	for (int i = 0, count = 300; i < 2; i++, count *= 10) {
		open_long_log(_i, count);
		for (int place = 0; place < 3; place++)
			calls[i][place] = count_search((count - 1) * (2 - place) / 2, excess_ms);
		check_search(appended_ms[count / 3 + 1], excess_ms);
		logkit_clear_fault();
		close_log();
	}
	for (int place = 0; place < 3; place++)
		ck_assert_int_le(calls[1][place], calls[0][place] + 10);
}
END_TEST

/* Earlier releases stored no spans. */
START_TEST(only_the_first_search_reads_every_index_of_an_older_log)
{
	struct manifest *manifest;

	open_long_log(0, 300);
	manifest = &kit.p->manifest.manifest;
	for (size_t i = 0; i < manifest->count; i++)
		manifest->sealed[i].span_ms = 0;
	ck_assert_int_eq(manifest_write(kit.p->dir_fd, manifest), 0);
	restart_log('s');
	ck_assert_int_gt(count_search(299, 0), 300);
	ck_assert_int_lt(count_search(150, 0), 20);
	logkit_clear_fault();
	close_log();
}
END_TEST

START_TEST(a_damaged_index_gives_no_time_even_after_it_was_listed)
{
	struct times marks;
	int fd;

	open_quiet_log(100000);
	check_quiet_marks(50000, 10);
	fd = index_file_open(kit.p->dir_fd, 0, O_WRONLY);
	ck_assert_int_eq(pwrite(fd, "damaged mark 123", 16, segment_file_bytes(fd) - 50000 * 16), 16);
	close(fd);
	ck_assert_int_eq(list_marks(49990, 20, &marks), 100000);
	ck_assert(marks.count == 1 && marks.marks[0].ms < 0);
	times_free(&marks);
	close_log();
}
END_TEST

START_TEST(a_listing_ends_at_the_last_visible_record)
{
	struct times marks;

	open_log(SEGMENT_BYTES);
	kit.settings.durable_only = true;
	restart_log('s');
	append_records(3);
	ck_assert_int_eq(logkit_barrier(&kit), 0);
	pass_time(HOUR_MS);
	append_records(2);
	ck_assert_int_eq(list_marks(0, 8, &marks), 3);
	ck_assert_uint_eq(marks.count, 1);
	times_free(&marks);
	close_log();
}
END_TEST

START_TEST(a_search_without_descriptors_fails)
{
	struct search *search;

	open_log(SEGMENT_BYTES);
	append_records(45);
	logkit_set_fault((struct logkit_fault){ .call = CALL_OPEN, .at = 1, .error = EMFILE, .sticky = true,
	    .aim = LOGKIT_AT_ALL });
	search = search_begin(kit.p, logkit_wall_ms);
	ck_assert(!logkit_fault_hit());
	search_run(search);
	ck_assert_int_eq(search_finish(search, &(struct search_bounds){ 0 }), EMFILE);
	logkit_clear_fault();
	close_log();
}
END_TEST

/* A, B: the clock goes 30 days ahead or back    d: a day passes    o: a roll    S, K: a new boot after s or k */
static void
play_clock_event(char event)
{
	if (event == 'A' || event == 'B') {
		logkit_wall_ms += (event == 'A' ? 30 : -30) * DAY_MS;
	} else if (event == 'd') {
		pass_time(DAY_MS);
		steps_save(kit.data_fd, 0);
	} else if (event == 'o') {
		ck_assert_int_eq(logkit_roll(&kit, NULL, 0, 0), 0);
	} else if (event == 'S' || event == 'K') {
		steps_load(kit.data_fd, ++logkit_now_ns, logkit_wall_ms);
		restart_log(event == 'S' ? 's' : 'k');
	} else {
		play_event(event);
		steps_save(kit.data_fd, 0);
	}
}

/* With clock.seen, a boot 30 days later is a step. A record whose time lies within that step counts its age from the boot. */
static const struct {
	const char *events;
	int64_t age_days[2];	/* of the segment with the last record: without clock.seen, and with it */
} boots[] = {
	{ "aBSaodAS", { 1, 0 } },
	{ "aBSdddaodAS", { 1, 0 } },
	{ "aBSadASo", { 1, 0 } },
	{ "aBSaSdaodAS", { 1, 0 } },
	{ "afuBSadAKo", { 1, 0 } },	/* a crash leaves only the late modification time */
	{ "adBaodAS", { 1, 1 } },	/* the broker saw the step back */
	{ "adBaodS", { 1, 1 } },	/* the clock stays back */
	{ "adBaAfdaodS", { 1, 1 } },
	{ "aBfdAfBfBfAfdaodS", { 1, 1 } },
	{ "ASaoBSaoddS", { 2, 2 } },	/* a clock that was ahead spoils no later segment */
};

START_TEST(a_wrong_clock_makes_no_segment_older)
{
	bool has_seen = _i % 2 == 1;

	open_log(SEGMENT_BYTES);
	for (const char *event = boots[_i / 2].events; *event != '\0'; event++) {
		if (!has_seen)
			unlinkat(kit.data_fd, "clock.seen", 0);
		play_clock_event(*event);
	}
	ck_assert_int_eq((logkit_now_ns - kit.p->sealed[kit.p->sealed_count - 1].last_append_ns) / CLOCK_NS_PER_MS / DAY_MS,
	    boots[_i / 2].age_days[has_seen]);
	close_log();
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("search");
	TCase *tests = unit_add_case(suite, "search", UNIT_TIMEOUT_S);

	tcase_add_loop_test(tests, bounds_enclose_the_time_in_a_random_history, 0, MAX(6 / unit_sample(), 3));
	tcase_add_test(tests, lost_marks_widen_only_the_bounds_near_them);
	tcase_add_test(tests, undated_records_after_an_unrecorded_step_back_are_found);
	tcase_add_test(tests, ten_times_the_marks_cost_readers_ten_times_the_bytes);
	tcase_add_loop_test(tests, a_search_reads_no_more_in_ten_times_the_segments, 0, sizeof(long_logs) / sizeof(long_logs[0]));
	tcase_add_test(tests, only_the_first_search_reads_every_index_of_an_older_log);
	tcase_add_test(tests, a_resumed_listing_loses_no_mark);
	tcase_add_test(tests, a_damaged_index_gives_no_time_even_after_it_was_listed);
	tcase_add_test(tests, a_slow_log_keeps_its_marks_on_disk_and_not_in_memory);
	tcase_add_test(tests, an_index_without_time_marks_is_continued);
	tcase_add_test(tests, a_listing_ends_at_the_last_visible_record);
	tcase_add_test(tests, a_search_without_descriptors_fails);
	tcase_add_loop_test(tests, a_wrong_clock_makes_no_segment_older, 0, 2 * sizeof(boots) / sizeof(boots[0]));
	return unit_run(suite);
}
