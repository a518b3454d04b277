/* The names of partitions' directories and of the segments in them. */
#include "common/topics.h"

#include "tests/kit/unit.h"
#include "worker/storage/segment.h"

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

START_TEST(a_segment_has_twenty_digits_and_its_suffix)
{
	static const struct {
		const char *name;
		int64_t base;
		bool is_segment;
	} files[] = {
		{ "00000000000000000012.log", 12, true }, { "09223372036854775807.log", INT64_MAX, true },
		{ "09223372036854775808.log", -1, false }, { "00000000000000000012.log.tmp", 12, false },
		{ "000000000000000000123.log", 12, false }, { "0000000000000000012.log", -1, false }, { "12", -1, false },
	};

	for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++)
		ck_assert_msg(segment_parse_base(files[i].name) == files[i].base &&
		    segment_is_name(files[i].name) == files[i].is_segment, "%s", files[i].name);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("directory_names");
	TCase *tests = unit_add_case(suite, "directory_names", UNIT_TIMEOUT_S);

	tcase_add_loop_test(tests, only_a_name_that_the_broker_writes_has_a_partition, 0, sizeof(rows) / sizeof(rows[0]));
	tcase_add_test(tests, a_segment_has_twenty_digits_and_its_suffix);
	return unit_run(suite);
}
