/* Accepting a loss keeps the remaining records and reuses no offset, whichever system call fails. */
#include <check.h>
#include <fcntl.h>

#include "client/tool/offline/loss.h"
#include "tests/kit/logkit.h"
#include "tests/kit/unit.h"

enum { SIZE = 56, WHOLE = SIZE + 8, PER_SEGMENT = 4, END = 12, REMOVED = -1 };

static const struct row {
	int64_t base, bytes;	/* the segment, and what is left of it */
} rows[] = { { 4, REMOVED }, { 4, WHOLE + 10 }, { 8, REMOVED }, { 8, 0 }, { 8, 10 }, { 8, WHOLE + 10 } };

static struct logkit kit;
static char path[LOGKIT_PATH_BYTES];

static void
ignore_finding(void *with, const struct finding *finding)
{
	(void)with;
	(void)finding;
}

static void
make_loss(const struct row *row)
{
	logkit_begin(&kit, RECORD_CRC32C, PER_SEGMENT * WHOLE);
	logkit_open(&kit);
	logkit_append(&kit, END, SIZE);
	logkit_reopen(&kit);
	logkit_close(&kit);
	logkit_segment_path(&kit, row->base, path);
	ck_assert_int_eq(row->bytes == REMOVED ? unlink(path) : truncate(path, row->bytes), 0);
}

/* Returns 1 if it accepted a loss, 0 if there is none, or -1. */
static int
repair_log(void)
{
	struct examine e = { .dir_fd = open(kit.path, O_RDONLY), .format = -1, .only = -1, .found = ignore_finding };
	struct survey survey = { 0 };
	int done = examine_survey(&e, &survey);

	if (done == 0 && loss_exists(&e, &survey))
		done = loss_accept(&e, &survey) == 0 ? 1 : -1;
	survey_free(&survey);
	return file_close(e.dir_fd, done);
}

START_TEST(a_failed_repair_can_be_repeated_and_reuses_no_offset)
{
	const struct row *row = &rows[_i];
	bool hit = true;

	logkit_catch_lines();
	for (int at = 1; hit; at++) {
		make_loss(row);
		logkit_set_fault((struct logkit_fault){ .call = LOGKIT_ANY, .at = at, .error = EIO, .aim = LOGKIT_AT_ALL });
		repair_log();
		hit = logkit_fault_hit();
		logkit_clear_fault();
		ck_assert_int_ge(repair_log(), 0);
		ck_assert_int_eq(repair_log(), 0);
		logkit_open(&kit);
		ck_assert_int_eq(partition_log_end(kit.p), END);
		logkit_expect(&kit, 0, row->base + row->bytes / WHOLE, SIZE);
		logkit_expect(&kit, row->base + PER_SEGMENT, END, SIZE);
		logkit_end(&kit);
	}
}
END_TEST

START_TEST(a_rebuilt_manifest_keeps_the_gap)
{
	make_loss(&rows[_i]);
	ck_assert_int_eq(repair_log(), 1);
	logkit_open(&kit);
	logkit_close(&kit);
	logkit_remove_manifest(&kit);
	logkit_open(&kit);
	ck_assert_int_eq(partition_log_end(kit.p), END);
	logkit_end(&kit);
}
END_TEST

START_TEST(valid_records_after_damage_are_not_cut)
{
	make_loss(&(struct row){ 8, 3 * WHOLE });
	logkit_flip(path, WHOLE + 20);
	ck_assert_int_eq(repair_log(), 1);
	logkit_open(&kit);
	ck_assert_int_ge(partition_log_end(kit.p), END);
	logkit_expect(&kit, 10, 11, SIZE);
	logkit_end(&kit);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("loss");
	TCase *tests = unit_add_case(suite, "loss", 120);

	tcase_add_loop_test(tests, a_failed_repair_can_be_repeated_and_reuses_no_offset, 0, sizeof(rows) / sizeof(rows[0]));
	tcase_add_loop_test(tests, a_rebuilt_manifest_keeps_the_gap, 0, sizeof(rows) / sizeof(rows[0]));
	tcase_add_test(tests, valid_records_after_damage_are_not_cut);
	return unit_run(suite);
}
