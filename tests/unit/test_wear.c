/* When the tool warns of frequent saves. */
#include "client/tool/wear.h"

#include "tests/kit/unit.h"

static const struct {
	int partitions, linger_ms, pause_ms;
	int warning;	/* the number of the save that warns; 0: none */
} rows[] = {
	{ 1, -1, 0, 1201 }, { 1, -1, 500, 1201 }, { 1, -1, 501, 0 }, { 2000, -1, 1, 3200 },
	{ 1, 0, 1, 0 }, { 8, 5, 66, 1208 }, { 64, 5000, 5000 / 64, 0 }, { 2, 5000, 1, 2402 },
};

START_TEST(only_1200_saves_within_ten_minutes_warn_and_only_once)
{
	struct wear wear = { .partitions = rows[_i].partitions };

	for (int64_t save = 1; save < 5000; save++)
		ck_assert_int_eq(wear_count_save(&wear, rows[_i].linger_ms, save * rows[_i].pause_ms * CLOCK_NS_PER_MS),
		    save == rows[_i].warning);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("wear");
	TCase *tests = unit_add_case(suite, "wear", UNIT_TIMEOUT_S);

	tcase_add_loop_test(tests, only_1200_saves_within_ten_minutes_warn_and_only_once, 0, sizeof(rows) / sizeof(rows[0]));
	return unit_run(suite);
}
