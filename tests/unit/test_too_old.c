/* How the tool recognizes a broker that lacks a command. */
#include "client/tool/control.h"

#include "tests/kit/unit.h"

static const struct {
	struct control_answer answer;
	bool too_old;
} rows[] = {
	{ { .status = 404, .body = "no such page\n" }, true },
	{ { .status = 404, .body = "unknown topic\n" }, false },
	{ { .status = 200, .body = "no such page\n" }, false },
	{ { .status = 0, .body = NULL }, false },	/* interrupted by a signal */
};

START_TEST(only_an_unknown_page_means_an_old_broker)
{
	ck_assert_int_eq(control_is_too_old(&rows[_i].answer), rows[_i].too_old);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("too_old");
	TCase *tests = unit_add_case(suite, "too_old", UNIT_TIMEOUT_S);

	tcase_add_loop_test(tests, only_an_unknown_page_means_an_old_broker, 0, sizeof(rows) / sizeof(rows[0]));
	return unit_run(suite);
}
