/* The verdicts on files that differ from the manifest, and how a start reacts to each. */
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/kit/logkit.h"
#include "tests/kit/unit.h"
#include "worker/recovery/survey.h"
#include "worker/storage/syscalls.h"

enum { REMOVED = -1 };

static struct logkit kit;
static struct survey survey;
static char path[LOGKIT_PATH_BYTES];

static void
set_up(void)
{
	logkit_make_segments(&kit, RECORD_CRC32C);
}

static void
tear_down(void)
{
	survey_free(&survey);
	logkit_end(&kit);
}

static void
take_survey(void)
{
	int dir_fd = open(kit.path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	ck_assert_int_eq(survey_take(&survey, dir_fd, &(struct survey_options){ .format = RECORD_PLAIN }), 0);
	ck_assert_int_eq(survey.manifest.format, RECORD_CRC32C);
	close(dir_fd);
}

static void
put_segment(int64_t base, int records)
{
	size_t bytes;
	uint8_t *batch = logkit_batch(RECORD_CRC32C, base, 10, 100, &bytes);

	logkit_segment_path(&kit, base, path);
	if (records == REMOVED)
		ck_assert_int_eq(unlink(path), 0);
	else
		logkit_write_file(path, batch, bytes / 10 * (size_t)records);
	free(batch);
}

static const struct {
	int base, records;
	enum survey_sealed verdict;
	bool bare;
	const char *line;
} damages[] = {
	{ 0, REMOVED, SURVEY_MISSING, false, "0000.log is missing: offsets 0 to 8 " },
	{ 27, REMOVED, SURVEY_MISSING, false, "0027.log is missing: offsets 27 to 35 " },
	{ 9, REMOVED, SURVEY_MISSING, true, "0009.log is missing: offsets 9 to 17 " },
	{ 9, 0, SURVEY_RESIZED, false, "0009.log: it has 0 bytes, but was sealed with 972" },
	{ 9, 4, SURVEY_RESIZED, false, "0009.log: it has 432 bytes" },
	{ 9, 10, SURVEY_RESIZED, false, "0009.log: it has 1080 bytes" },
};

START_TEST(a_damaged_range_is_named_until_its_file_is_restored)
{
	int base = damages[_i].base, records = damages[_i].records;

	put_segment(base, records);
	if (damages[_i].bare)
		logkit_remove_manifest(&kit);
	take_survey();
	ck_assert_int_eq(survey.sealed[base / 9], damages[_i].verdict);
	for (int start = 0; start < 2; start++) {
		char *lines = logkit_open_with_lines(&kit);

		ck_assert_msg(strstr(lines, damages[_i].line) != NULL && strstr(lines, "logbroker repair --apply") != NULL,
		    "%s", lines);
		free(lines);
		logkit_expect(&kit, 0, base, 100);
		logkit_expect_broken(&kit, base + (records > 0 ? records : 0), base + 9);
		logkit_expect(&kit, base + 9, 40, 100);
		logkit_close(&kit);
	}
	put_segment(base, 9);
	logkit_expect_start(&kit, damages[_i].bare ? "out of date" : NULL, 0, 40);
}
END_TEST

static const struct {
	int base, records;
	enum survey_verdict verdict;
	bool bare;
} losses[] = {
	{ 36, REMOVED, SURVEY_ACTIVE_MISSING, false },
	{ 36, REMOVED, SURVEY_ACTIVE_MISSING, true },
	{ 36, 3, SURVEY_ACTIVE_SHORT, false },
	{ 36, 0, SURVEY_ACTIVE_SHORT, true },
	{ 41, 1, SURVEY_BEYOND_END, false },
};

START_TEST(a_log_with_an_unknown_end_stays_closed_and_unchanged)
{
	put_segment(losses[_i].base, losses[_i].records);
	if (losses[_i].bare)
		logkit_remove_manifest(&kit);
	logkit_trace_caches();
	take_survey();
	ck_assert_int_eq(survey.verdict, losses[_i].verdict);
	ck_assert_ptr_nonnull(strstr(logkit_refused(&kit), path + strlen(kit.path)));
	ck_assert_str_eq(logkit_trace(), "");
	if (survey.verdict != SURVEY_BEYOND_END) {
		ck_assert_int_eq(survey.flushed_end, 40);
		ck_assert_ptr_nonnull(strstr(kit.opened.why, "logbroker repair --apply"));
	}
}
END_TEST

static const struct {
	int base, records, end;
	const char *line;
} unlisted[] = {
	{ 40, 0, 40, "out of date" },
	{ 40, 3, 43, "out of date" },
	{ 12, 3, 40, "0012.log does not belong" },
	{ 38, 3, 40, "0038.log does not belong" },
	{ 50, 0, 40, "0050.log does not belong" },
};

START_TEST(an_unlisted_segment_counts_only_if_it_continues_the_log)
{
	put_segment(unlisted[_i].base, unlisted[_i].records);
	logkit_expect_start(&kit, unlisted[_i].line, 0, unlisted[_i].end);
}
END_TEST

START_TEST(files_that_were_damaged_before_the_conversion_can_be_restored)
{
	put_segment(9, 1);
	logkit_truncate(path, 20);
	put_segment(18, REMOVED);
	logkit_remove_manifest(&kit);
	logkit_open(&kit);
	logkit_expect_broken(&kit, 9, 27);
	put_segment(9, 9);
	put_segment(18, 9);
	logkit_expect_start(&kit, "out of date", 0, 40);
}
END_TEST

START_TEST(zeros_after_a_sealed_segment_are_no_damage)
{
	logkit_segment_path(&kit, 9, path);
	logkit_truncate(path, 5000);
	logkit_expect_start(&kit, NULL, 0, 40);
}
END_TEST

static int (*real_open)(int dir_fd, const char *name, int flags, mode_t mode);
static int records_meanwhile;

/* Rolls and removes segments after the survey has read the manifest, and before it reads the directory. */
static int
open_after_broker(int dir_fd, const char *name, int flags, mode_t mode)
{
	if (strcmp(name, ".") == 0) {
		syscalls.open = real_open;
		logkit_append(&kit, records_meanwhile, 100);
		ck_assert_int_eq(logkit_retire(&kit), 0);
	}
	return real_open(dir_fd, name, flags, mode);
}

START_TEST(a_running_broker_causes_no_finding)
{
	kit.settings.retention_bytes = 3000;
	logkit_open(&kit);
	records_meanwhile = _i == 0 ? 10 : 50;
	real_open = syscalls.open;
	syscalls.open = open_after_broker;
	take_survey();
	ck_assert_int_eq(survey.verdict, SURVEY_OPEN);
	ck_assert_int_eq(survey.state, MANIFEST_CURRENT);
	ck_assert_int_eq(survey.manifest.log_start, partition_log_start(kit.p));
	ck_assert_int_ge(survey.manifest.active_base, 36);
	/* The first entry dates the removed records. */
	ck_assert_int_eq(survey.sealed[0], SURVEY_RETIRED);
	for (size_t i = 1; i < survey.manifest.count; i++)
		ck_assert_int_eq(survey.sealed[i], SURVEY_INTACT);
}
END_TEST

START_TEST(a_file_inside_the_lost_active_segment_does_not_open_the_log)
{
	for (int base = 0; base < 40; base += 9)
		put_segment(base, REMOVED);
	put_segment(38, 4);
	ck_assert_ptr_nonnull(strstr(logkit_refused(&kit), "0036.log is missing"));
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("survey");
	TCase *tests = unit_add_case(suite, "survey", UNIT_TIMEOUT_S);

	tcase_add_checked_fixture(tests, set_up, tear_down);
	tcase_add_loop_test(tests, a_damaged_range_is_named_until_its_file_is_restored, 0,
	    sizeof(damages) / sizeof(damages[0]));
	tcase_add_loop_test(tests, a_log_with_an_unknown_end_stays_closed_and_unchanged, 0,
	    sizeof(losses) / sizeof(losses[0]));
	tcase_add_loop_test(tests, an_unlisted_segment_counts_only_if_it_continues_the_log, 0,
	    sizeof(unlisted) / sizeof(unlisted[0]));
	tcase_add_test(tests, zeros_after_a_sealed_segment_are_no_damage);
	tcase_add_loop_test(tests, a_running_broker_causes_no_finding, 0, 2);
	tcase_add_test(tests, files_that_were_damaged_before_the_conversion_can_be_restored);
	tcase_add_test(tests, a_file_inside_the_lost_active_segment_does_not_open_the_log);
	return unit_run(suite);
}
