/* The notation of sizes and times. */
#include "common/units.h"

#include "tests/kit/unit.h"

#define ROWS(table) ((int)(sizeof(table) / sizeof((table)[0])))
#define GIB (INT64_C(1) << 30)
#define S INT64_C(1000000)

enum { REFUSED = -1 };

struct row {
	const char *text;
	int64_t value;
};

static const struct row sizes[] = {
	{ "0", 0 }, { "007", 7 }, { "12B", 12 }, { "12 bytes", 12 }, { "4k", 4096 }, { "4KB", 4000 }, { "2Mi", 2 << 20 },
	{ "2mb", 2000000 }, { "10GB", 10000000000 }, { "10G", 10 * GIB }, { "10 GiB", 10 * GIB }, { "1.5GiB", 3 * GIB / 2 },
	{ ".5g", GIB / 2 }, { "1T", 1024 * GIB }, { "1.1TB", 1100000000000 }, { "0.1K", 103 },
	{ "0.99999999999999999999999999T", 1024 * GIB }, { "18446744073709551617", INT64_MAX }, { "8388608T", INT64_MAX },
	{ "", REFUSED }, { "G", REFUSED }, { "-1", REFUSED }, { "+1", REFUSED }, { "0x10", REFUSED }, { "1e3", REFUSED },
	{ "1.000", REFUSED }, { "1,5G", REFUSED }, { "1 000", REFUSED }, { "1.G", REFUSED }, { "1.2.3G", REFUSED },
	{ "1G1M", REFUSED }, { "5s", REFUSED },
};

static const struct row times[] = {
	{ "0s", 0 }, { "3us", 3 }, { "0.1us", 1 }, { "250 MS", 250000 }, { "0.29s", 290000 }, { "30m", 1800 * S },
	{ "30MIN", 1800 * S }, { "1.5h", 5400 * S }, { "1h30min", 5400 * S }, { "1 hour 30 minutes", 5400 * S },
	{ "7 days", 604800 * S }, { "2w", 1209600 * S }, { "99999999999w 1s", INT64_MAX },
	{ "", REFUSED }, { "5", REFUSED }, { "h", REFUSED }, { "-1s", REFUSED }, { "6M", REFUSED }, { "6 months", REFUSED },
	{ "1m 2d", REFUSED }, { "1s1s", REFUSED }, { "1:30", REFUSED }, { "1s x", REFUSED }, { "5KiB", REFUSED },
};

static const struct row seconds[] = {
	{ "5", 5 * S }, { "0.5", S / 2 }, { "5ms", 5000 }, { "1h30", REFUSED }, { "1 500ms", REFUSED }, { "", REFUSED },
};

static void
expect_row(const struct row *row, int result, const int64_t *value)
{
	int64_t found = result == 0 ? *value : REFUSED;

	ck_assert_msg(found == row->value, "'%s' gives %lld", row->text, (long long)found);
}

START_TEST(a_size_is_read_as_bytes_or_refused)
{
	int64_t bytes;

	for (int i = 0; i < ROWS(sizes); i++)
		expect_row(&sizes[i], units_parse_size(sizes[i].text, &bytes), &bytes);
}
END_TEST

START_TEST(a_time_is_read_as_microseconds_or_refused)
{
	int64_t us;

	for (int i = 0; i < ROWS(times); i++)
		expect_row(&times[i], units_parse_time(times[i].text, UNITS_REQUIRED, &us), &us);
}
END_TEST

START_TEST(only_a_single_number_takes_the_default_unit)
{
	int64_t us;

	for (int i = 0; i < ROWS(seconds); i++)
		expect_row(&seconds[i], units_parse_time(seconds[i].text, UNITS_SECONDS, &us), &us);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("units");
	TCase *tests = unit_add_case(suite, "units", UNIT_TIMEOUT_S);

	tcase_add_test(tests, a_size_is_read_as_bytes_or_refused);
	tcase_add_test(tests, a_time_is_read_as_microseconds_or_refused);
	tcase_add_test(tests, only_a_single_number_takes_the_default_unit);
	return unit_run(suite);
}
