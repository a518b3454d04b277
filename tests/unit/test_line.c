/* What the text of a command says: client/tool/consume/delivery/line.c. */
#include <stdlib.h>

#include "client/tool/consume/delivery/line.h"
#include "tests/kit/unit.h"

static const struct {
	const char *line;
	bool is_plain, hides_failure, needs_bash;
} rows[] = {
	{ " ./job  a=b -n 1,2", true, false, false },
	{ "A=1 ./job", false, false, false },
	{ "./job *", false, false, false },
	{ "a | b", false, true, false },
	{ "a|", false, true, false },
	{ "a || b", false, false, false },
	{ "a || b | c", false, true, false },
	{ "a >|file", false, false, false },
	{ "x=$(a | b)", false, true, false },
	{ "jq '.a | .b'", false, false, false },
	{ "grep -E \"a|b\"", false, false, false },
	{ "grep a\\|b", false, false, false },
	{ "echo \"\\\"|\"", false, false, false },
	{ "echo '\\' | b", false, true, false },
	{ "echo \"it's\" | b", false, true, false },
	{ "echo \\", false, false, false },
	{ "# it's a job\na | b", false, true, false },
	{ "a;# it's a job\na | b", false, true, false },
	{ "a # b | c", false, false, false },
	{ "a $# ${#x} b#c ''# | d", false, true, false },
	{ "a ' #' \\ # | b", false, true, false },
	{ "case $(cat) in a|b) x;; c | 'd)') y;; esac", false, false, false },
	{ "while read n; do case $n in\n\t1|2) x ;;\n\t3|4) y ;;\n\tesac; done", false, false, false },
	{ "case $n in a|b) x | y;; esac", false, true, false },
	{ "case $(x | y) in a) z;; esac", false, true, false },
	{ "(case $n in a) x;; esac | y)", false, true, false },
	{ "(grep in | y)", false, true, false },
	{ "for n in $(x | y); do case $n in a) z;; esac; done", false, true, false },
	{ "set -o pipefail; a | b", false, false, true },
	{ "\n\tset -euo pipefail\n\ta | b", false, false, true },
	{ "# ship it\nset -eu\nset -o pipefail\na | b", false, false, true },
	{ "cd /srv && set -o pipefail; a | b", false, false, true },
	{ "bash -c 'a; set -o pipefail; b | c'", false, false, false },
	{ "bash -eo pipefail -c 'a | b'", false, false, false },
	{ "set -u; echo pipefail", false, false, false },
	{ "setup pipefail", true, false, false },
	{ "bash -o pipefail -c a | b", false, true, false },
	{ "a | b # needs no pipefail", false, true, false },
	{ "./pipefail.sh | b", false, true, false },
	{ "a \"$(tr -d '\"')\" | b", false, true, false },
	{ "a <<END\nit's\nEND\nb | c", false, true, false },
	{ "a <<END\nit's\nEND\nb | c 'd e'", false, true, false },
	{ "a <<END\nit's\nEND\nb", false, false, false },
	/* Users have copied this from "Rotating the output" in logbroker(1). With pipefail, it fails after each rotation. */
	{ "end=\"$(tail -c 1 $f 2>/dev/null | head -c 1 | cat -v)\"", false, false, false },
	{ "set -o pipefail; a \"$(tr -d '\"')\" | b", false, false, true },
};

START_TEST(a_line_is_judged_by_its_text)
{
	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		const char *line = rows[i].line;

		ck_assert_msg(line_is_plain(line) == rows[i].is_plain, "plain: %s", line);
		ck_assert_msg(line_hides_failure(line) == rows[i].hides_failure, "hides a failure: %s", line);
		ck_assert_msg(line_needs_bash(line) == rows[i].needs_bash, "needs bash: %s", line);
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
