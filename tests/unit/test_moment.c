/* The values of --since and --until, in Central European Time at 00:30 on 1 February 2026. */
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "client/shared/moment.h"
#include "tests/kit/unit.h"

static const int64_t NOW_MS = INT64_C(1769902200000);

static const struct {
	const char *text, *utc;
	int ms, later_by_s;
} valid[] = {
	{ "now", "2026-01-31 23:30:00", 0, 0 },
	{ "10m", "2026-01-31 23:20:00", 0, 0 },
	{ "1h30min", "2026-01-31 22:00:00", 0, 0 },
	{ "99999d", "1970-01-01 00:00:00", 0, 0 },
	{ "14:05", "2026-02-01 13:05:00", 0, 0 },
	{ "0:05", "2026-01-31 23:05:00", 0, 0 },
	{ "14:05:09", "2026-02-01 13:05:09", 0, 0 },
	{ "2024-02-29", "2024-02-28 23:00:00", 0, 0 },
	{ "2026-01-31 14:05", "2026-01-31 13:05:00", 0, 0 },
	{ "2026-07-31T14:05", "2026-07-31 12:05:00", 0, 0 },
	{ "2026-03-29 02:30", "2026-03-29 00:30:00", 0, 3600 },
	{ "2026-03-29 03:00", "2026-03-29 01:00:00", 0, 0 },
	{ "2026-10-25 01:59", "2026-10-24 23:59:00", 0, 0 },
	{ "2026-10-25 02:30", "2026-10-25 00:30:00", 0, 3600 },
	{ "2026-01-31T14:05Z", "2026-01-31 14:05:00", 0, 0 },
	{ "2026-01-31T14:05:09.5+05:30", "2026-01-31 08:35:09", 500, 0 },
	{ "2026-01-31 14:05:09,123456 -0330", "2026-01-31 17:35:09", 123, 0 },
	{ "2026-01-31T14:05-08", "2026-01-31 22:05:00", 0, 0 },
	{ "5 minutes ago", "2026-01-31 23:25:00", 0, 0 },
	{ " -5m ", "2026-01-31 23:25:00", 0, 0 },
	{ "+1.5h", "2026-02-01 01:00:00", 0, 0 },
	{ "30s 1 min left", "2026-01-31 23:31:30", 0, 0 },
	{ "1 year 2 months ago", "2024-12-01 20:30:00", 0, 0 },
	{ "today", "2026-01-31 23:00:00", 0, 0 },
	{ "today UTC", "2026-01-31 00:00:00", 0, 0 },
	{ "Yesterday", "2026-01-30 23:00:00", 0, 0 },
	{ "yesterday 14:05", "2026-01-31 13:05:00", 0, 0 },
	{ "tomorrow", "2026-02-01 23:00:00", 0, 0 },
	{ "14:05Z", "2026-01-31 14:05:00", 0, 0 },
	{ "2026-12-25 20:00:00 UTC", "2026-12-25 20:00:00", 0, 0 },
	{ "Fri 2026-12-25 20:00:00 CET", "2026-12-25 19:00:00", 0, 0 },
	{ "2026-10-25 02:30 CEST", "2026-10-25 00:30:00", 0, 0 },
	{ "2026-10-25 02:30 CET", "2026-10-25 01:30:00", 0, 0 },
	{ "2026-01-31Z", "2026-01-31 00:00:00", 0, 0 },
	{ "2026-01-31T14", "2026-01-31 13:00:00", 0, 0 },
	{ "@1798228800", "2026-12-25 20:00:00", 0, 0 },
	{ "1798228800.250000000", "2026-12-25 20:00:00", 250, 0 },
	{ "@1798228800250", "2026-12-25 20:00:00", 250, 0 },
	{ "s@1798228800250", "2026-12-25 20:00:00", 250, 0 },
	{ "1798228800250999", "2026-12-25 20:00:00", 250, 0 },
	{ "Fri Dec 25 20:00:00 UTC 2026", "2026-12-25 20:00:00", 0, 0 },
	{ "Sun Jul  5 08:00:00 PM CEST 2026", "2026-07-05 18:00:00", 0, 0 },
	{ "Fri 25 Dec 2026 12:30:00 AM CET", "2026-12-24 23:30:00", 0, 0 },
	{ "Fri 25 Dec 20:00:00 GMT 2026", "2026-12-25 20:00:00", 0, 0 },
	{ "Fri 25 Dec 2026 20:00:00 -03", "2026-12-25 23:00:00", 0, 0 },
	{ "Fri Dec 25 20:00:00 +0545 2026", "2026-12-25 14:15:00", 0, 0 },
	{ "Fri, 25 Dec 2026 20:00:00 -0800", "2026-12-26 04:00:00", 0, 0 },
	{ "1969-01-01", "1970-01-01 00:00:00", 0, 0 },
};

static const char *const invalid[] = { "", "10", "2026", "-10", "24:00", "14:60", "14:5", "14:05:", "14:05:09.", "14:05-15:00",
	"2026-02-29", "2026-00-10", "2026-13-01", "2026-01-00", "2026-01-31T", "2026-01-31-08:00", "2026-01-31 14",
	"2026-01-31 14:05 CEST", "2026-01-31T14:05+1", "2026-01-31T14:05+01:", "2026-01-31T14:05Zx", "20260131", "202601311405",
	"s@1798228800", "@17982288002", "5M ago", "-5m ago", "1m30", "Thu 2026-12-25", "14:05 UTC+2", "14:05 IST", "2:05 PM",
	"14:05 Europe/Nowhere", "14:05 Europe", "today-1", "Mon Feb 30 20:00:00 UTC 2026", "Fri Dec 25 20:00:00 UTC 26",
	"Fri Dec 25 20:00:00 IST 2026", "Fri 25 Dec 2026 08:00:00 PM" };

START_TEST(a_time_has_its_meaning)
{
	int64_t ms = moment_parse(valid[_i].text, NOW_MS, MOMENT_EARLIER);
	char utc[32];

	strftime(utc, sizeof(utc), "%F %T", gmtime(&(time_t){ ms / 1000 }));
	ck_assert_str_eq(utc, valid[_i].utc);
	ck_assert_int_eq(ms - ms / 1000 * 1000, valid[_i].ms);
	ck_assert_int_eq(moment_parse(valid[_i].text, NOW_MS, MOMENT_LATER), ms + valid[_i].later_by_s * 1000);
}
END_TEST

START_TEST(only_a_time_with_its_date_is_fixed)
{
	static const char *const fixed[] = { "@0", "1798228800250", "2026-01-31", "Fri 2026-12-25 20:00:00 CET",
		"Fri Dec 25 20:00:00 UTC 2026" };
	static const char *const others[] = { " NOW ", "0s", "10m", "99999d", "99999 years ago", "+1.5h", "0:00", "14:05Z",
		"14:05 CEST", "yesterday", "today UTC", "tomorrow 14:05", "nonsense" };

	for (size_t i = 0; i < sizeof(fixed) / sizeof(fixed[0]); i++)
		ck_assert_msg(moment_is_fixed(fixed[i]), "'%s' is not fixed", fixed[i]);
	for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++)
		ck_assert_msg(!moment_is_fixed(others[i]), "'%s' is fixed", others[i]);
}
END_TEST

START_TEST(other_text_is_refused)
{
	for (size_t i = 0; i < sizeof(invalid) / sizeof(invalid[0]); i++)
		ck_assert_msg(moment_parse(invalid[i], NOW_MS, MOMENT_EARLIER) < 0, "'%s' is accepted", invalid[i]);
}
END_TEST

START_TEST(a_named_zone_applies_to_one_time_only)
{
	if (access("/usr/share/zoneinfo/Asia/Tokyo", R_OK) != 0) {
		ck_assert_int_eq(moment_parse("8:30 Asia/Tokyo", NOW_MS, MOMENT_EARLIER), MOMENT_UNKNOWN_ZONE);
		return;
	}
	ck_assert_int_eq(moment_parse("8:30 Asia/Tokyo", NOW_MS, MOMENT_EARLIER), NOW_MS);
	ck_assert_int_eq(moment_parse("0:30", NOW_MS, MOMENT_EARLIER), NOW_MS);
}
END_TEST

START_TEST(a_mark_is_rounded_up_and_shown_in_utc)
{
	static const struct {
		int64_t ms;
		const char *text;
	} marks[] = {
		{ 0, "1970-01-01T00:00:00Z" }, { 1769868309000, "2026-01-31T14:05:09Z" }, { 1769868309001, "2026-01-31T14:05:10Z" },
		{ 1769903999001, "2026-02-01T00:00:00Z" }, { 1769903999000, "2026-01-31T23:59:59Z" },
		{ 253402300799000, "9999-12-31T23:59:59Z" }, { 253402300799001, "-" }, { INT64_MAX, "-" }, { -1, "-" },
	};
	char text[MOMENT_MARK_BYTES];

	for (size_t i = 0; i < sizeof(marks) / sizeof(marks[0]); i++) {
		ck_assert_int_eq(moment_format_mark(text, marks[i].ms), marks[i].text[0] != '-');
		ck_assert_str_eq(text, marks[i].text);
	}
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("moment");
	TCase *tests = unit_add_case(suite, "moment", UNIT_TIMEOUT_S);

	setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3", 1);
	tcase_add_loop_test(tests, a_time_has_its_meaning, 0, sizeof(valid) / sizeof(valid[0]));
	tcase_add_test(tests, only_a_time_with_its_date_is_fixed);
	tcase_add_test(tests, other_text_is_refused);
	tcase_add_test(tests, a_named_zone_applies_to_one_time_only);
	tcase_add_test(tests, a_mark_is_rounded_up_and_shown_in_utc);
	return unit_run(suite);
}
