/* The gateway's list of skipped offsets, and its headers. */
#include <check.h>
#include <stdio.h>

#include "client/gateway/site.h"
#include "client/gateway/skips.h"
#include "tests/kit/unit.h"

static struct gateway_board board;
static struct skips skips;

static void
set_up(void)
{
	site.board = &board;
}

static void
tear_down(void)
{
	skips_clear(&skips);
}

static void
expect_headers(const char *count, const char *ranges)
{
	struct output head;
	char expected[512];

	snprintf(expected, sizeof(expected), "Logbroker-Skipped: %s\r\nLogbroker-Skipped-Offsets: %s\r\n", count, ranges);
	ck_assert_int_eq(output_open(&head, -1), 0);
	skips_put_headers(&skips, &head);
	output_put(&head, "", 1);
	ck_assert_str_eq((const char *)head.buffer, expected);
	output_free(&head);
}

/* Each row is added to 1:10-19 and 1:30-39. */
static const struct {
	struct skip added;
	bool is_held;
	const char *count, *ranges;
} rows[] = {
	{ { 0, 10, 20 }, false, "30", "0:10-19,1:10-19,1:30-39" },
	{ { 2, 0, 1 }, false, "21", "1:10-19,1:30-39,2:0-0" },
	{ { 1, 21, 29 }, false, "28", "1:10-19,1:21-28,1:30-39" },
	{ { 1, 20, 30 }, false, "30", "1:10-39" },
	{ { 1, 9, 20 }, false, "21", "1:9-19,1:30-39" },
	{ { 1, 30, 41 }, false, "21", "1:10-19,1:30-40" },
	{ { 1, 0, 50 }, false, "50", "1:0-49" },
	{ { 1, 10, 20 }, true, "20", "1:10-19,1:30-39" },
	{ { 1, 32, 35 }, true, "20", "1:10-19,1:30-39" },
};

START_TEST(each_offset_counts_once)
{
	skips_add(&skips, (struct skip){ 1, 30, 40 });
	skips_add(&skips, (struct skip){ 1, 10, 20 });
	ck_assert_int_eq(skips_hold(&skips, rows[_i].added), rows[_i].is_held);
	skips_add(&skips, rows[_i].added);
	expect_headers(rows[_i].count, rows[_i].ranges);
}
END_TEST

#define SIXTEEN "0:0-0,1:0-0,2:0-0,3:0-0,4:0-0,5:0-0,6:0-0,7:0-0,8:0-0,9:0-0,10:0-0,11:0-0,12:0-0,13:0-0,14:0-0,15:0-0"

START_TEST(the_list_is_cut_after_sixteen_ranges)
{
	for (int32_t partition = 0; partition < 16; partition++)
		skips_add(&skips, (struct skip){ partition, 0, 1 });
	expect_headers("16", SIXTEEN);
	skips_add(&skips, (struct skip){ 16, 0, 1 });
	expect_headers("17", SIXTEEN ",...");
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("skips");
	TCase *list = unit_add_case(suite, "list", UNIT_TIMEOUT_S);

	tcase_add_checked_fixture(list, set_up, tear_down);
	tcase_add_loop_test(list, each_offset_counts_once, 0, sizeof(rows) / sizeof(rows[0]));
	tcase_add_test(list, the_list_is_cut_after_sixteen_ranges);
	return unit_run(suite);
}
