/* The lists of broker.ini. */
#include "common/config/values.h"

#include <string.h>

#include "tests/kit/unit.h"

static const struct {
	const char *list, *words;
} rows[] = {
	{ "", "" }, { " ,\t,", "" }, { "a", "<a>" }, { "a,bc", "<a><bc>" }, { "a b\tc", "<a><b><c>" },
	{ ", a ,, b, ", "<a><b>" }, { "[::1]:1;x", "<[::1]:1;x>" },
};

START_TEST(commas_and_blanks_separate_words)
{
	const char *list = rows[_i].list;
	char words[64] = "";

	for (size_t length; (length = value_find_word(&list)) > 0; list += length)
		snprintf(words + strlen(words), sizeof(words) - strlen(words), "<%.*s>", (int)length, list);
	ck_assert_str_eq(words, rows[_i].words);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("lists");
	TCase *tests = unit_add_case(suite, "lists", UNIT_TIMEOUT_S);

	tcase_add_loop_test(tests, commas_and_blanks_separate_words, 0, sizeof(rows) / sizeof(rows[0]));
	return unit_run(suite);
}
