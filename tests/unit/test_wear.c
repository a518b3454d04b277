/* When the tool warns of frequent saves. */
#include "client/tool/wear.h"

#include "tests/kit/unit.h"

static const struct {
	int partitions, pause_ms;
	int warning;	/* the number of the save that warns; 0: none */
} rows[] = { { 1, 0, 1201 }, { 1, 50, 1201 }, { 1, 51, 0 }, { 2000, 1, 3200 } };

START_TEST(only_1200_saves_within_a_minute_warn_and_only_once)
{
	struct wear wear = { .backlogs = rows[_i].partitions };

	for (int64_t save = 1; save < 5000; save++)
		ck_assert_int_eq(wear_count_save(&wear, save * rows[_i].pause_ms * CLOCK_NS_PER_MS), save == rows[_i].warning);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("wear");
	TCase *tests = unit_add_case(suite, "wear", UNIT_TIMEOUT_S);

	tcase_add_loop_test(tests, only_1200_saves_within_a_minute_warn_and_only_once, 0, sizeof(rows) / sizeof(rows[0]));
	return unit_run(suite);
}
