/* What the text of a command says: client/tool/delivery/line.c. */
#include <stdlib.h>
#include <string.h>

#include "client/tool/delivery/line.h"
#include "tests/kit/unit.h"

static const struct {
	const char *line;
	bool is_plain, hides_failure;
	const char *shell;
} rows[] = {
	{ " ./job  a=b -n 1,2", true, false, "/bin/sh" },
	{ "A=1 ./job", false, false, "/bin/sh" },
	{ "./job *", false, false, "/bin/sh" },
	{ "a | b", false, true, "/bin/sh" },
	{ "a|", false, true, "/bin/sh" },
	{ "a || b", false, false, "/bin/sh" },
	{ "a || b | c", false, true, "/bin/sh" },
	{ "a >|file", false, false, "/bin/sh" },
	{ "x=$(a | b)", false, true, "/bin/sh" },
	{ "jq '.a | .b'", false, false, "/bin/sh" },
	{ "grep -E \"a|b\"", false, false, "/bin/sh" },
	{ "grep a\\|b", false, false, "/bin/sh" },
	{ "echo \"\\\"|\"", false, false, "/bin/sh" },
	{ "echo '\\' | b", false, true, "/bin/sh" },
	{ "echo \"it's\" | b", false, true, "/bin/sh" },
	{ "echo \\", false, false, "/bin/sh" },
	{ "# it's a job\na | b", false, true, "/bin/sh" },
	{ "a;# it's a job\na | b", false, true, "/bin/sh" },
	{ "a # b | c", false, false, "/bin/sh" },
	{ "a $# ${#x} b#c ''# | d", false, true, "/bin/sh" },
	{ "a ' #' \\ # | b", false, true, "/bin/sh" },
	{ "case $(cat) in a|b) x;; c | 'd)') y;; esac", false, false, "/bin/sh" },
	{ "while read n; do case $n in\n\t1|2) x ;;\n\t3|4) y ;;\n\tesac; done", false, false, "/bin/sh" },
	{ "case $n in a|b) x | y;; esac", false, true, "/bin/sh" },
	{ "case $(x | y) in a) z;; esac", false, true, "/bin/sh" },
	{ "(case $n in a) x;; esac | y)", false, true, "/bin/sh" },
	{ "(grep in | y)", false, true, "/bin/sh" },
	{ "for n in $(x | y); do case $n in a) z;; esac; done", false, true, "/bin/sh" },
	{ "set -o pipefail; a | b", false, false, "bash" },
	{ "\n\tset -euo pipefail\n\ta | b", false, false, "bash" },
	{ "# ship it\nset -eu\nset -o pipefail\na | b", false, false, "bash" },
	{ "cd /srv && set -o pipefail; a | b", false, false, "bash" },
	{ "bash -c 'a; set -o pipefail; b | c'", false, false, "/bin/sh" },
	{ "bash -eo pipefail -c 'a | b'", false, false, "/bin/sh" },
	{ "set -u; echo pipefail", false, false, "/bin/sh" },
	{ "setup pipefail", true, false, "/bin/sh" },
};

START_TEST(a_line_is_judged_by_its_text)
{
	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		const char *line = rows[i].line;

		ck_assert_msg(line_is_plain(line) == rows[i].is_plain, "plain: %s", line);
		ck_assert_msg(line_hides_failure(line) == rows[i].hides_failure, "hides a failure: %s", line);
		ck_assert_msg(strcmp(line_choose_shell(line), rows[i].shell) == 0, "shell: %s", line);
	}
}
END_TEST

/* The first line has the most words for its length. */
START_TEST(blanks_separate_the_words)
{
	char **words = line_split(_i == 0 ? "a b c" : "  a   b c ");

	ck_assert_str_eq(words[0], "a");
	ck_assert_str_eq(words[1], "b");
	ck_assert_str_eq(words[2], "c");
	ck_assert_ptr_null(words[3]);
	free(words);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("line");
	TCase *tests = unit_add_case(suite, "line", UNIT_TIMEOUT_S);

	tcase_add_test(tests, a_line_is_judged_by_its_text);
	tcase_add_loop_test(tests, blanks_separate_the_words, 0, 2);
	return unit_run(suite);
}
