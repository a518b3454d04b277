/* The names of partitions' directories. */
#include "common/topics.h"

#include "tests/kit/unit.h"

static const struct {
	const char *name;
	int32_t partition;
} rows[] = {
	{ "a-0", 0 }, { "a-10", 10 }, { "a-1-2", 2 }, { "a--3", 3 }, { "a-99998", 99998 }, { "a-99999", -1 }, { "a-01", -1 },
	{ "a-00", -1 }, { "a-", -1 }, { "a", -1 }, { "-1", -1 }, { "a b-1", -1 }, { "a-+1", -1 }, { "a-1.tmp", -1 },
};

START_TEST(only_a_name_that_the_broker_writes_has_a_partition)
{
	ck_assert_int_eq(topics_parse_directory(rows[_i].name), rows[_i].partition);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("directory_names");
	TCase *tests = unit_add_case(suite, "directory_names", UNIT_TIMEOUT_S);

	tcase_add_loop_test(tests, only_a_name_that_the_broker_writes_has_a_partition, 0, sizeof(rows) / sizeof(rows[0]));
	return unit_run(suite);
}
