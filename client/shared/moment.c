/* See moment.h. Each take_ function moves *text over what it accepts. */
#include "client/shared/moment.h"

#include <ctype.h>
#include <stdbool.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

#include "common/units.h"

enum { DAY_S = 86400 };

static bool
take_one_of(const char **text, const char *characters)
{
	if (**text == '\0' || strchr(characters, **text) == NULL)
		return false;
	++*text;
	return true;
}

static bool
take_number(const char **text, int digits, int max, int *number)
{
	for (*number = 0; digits > 0 && isdigit((unsigned char)**text); digits--)
		*number = *number * 10 + *(*text)++ - '0';
	return digits == 0 && *number <= max;
}

static bool
take_date(const char **text, struct tm *tm)
{
	int year, month, day;

	if (!take_number(text, 4, 9999, &year) || !take_one_of(text, "-") || !take_number(text, 2, 12, &month) ||
	    !take_one_of(text, "-") || !take_number(text, 2, 31, &day))
		return false;
	*tm = (struct tm){ .tm_year = year - 1900, .tm_mon = month - 1, .tm_mday = day };
	/* timegm moves a day that does not exist into another month. */
	return timegm(tm) != -1 && tm->tm_mon == month - 1;
}

static bool
take_time_of_day(const char **text, struct tm *tm, int *ms)
{
	int digit, weight = 100;

	tm->tm_sec = 0;
	if (!take_number(text, strcspn(*text, ":") == 1 ? 1 : 2, 23, &tm->tm_hour) || !take_one_of(text, ":") ||
	    !take_number(text, 2, 59, &tm->tm_min))
		return false;
	if (!take_one_of(text, ":"))
		return true;
	if (!take_number(text, 2, 60, &tm->tm_sec))
		return false;
	if (!take_one_of(text, ".,"))
		return true;
	for (; take_number(text, 1, 9, &digit); weight /= 10)
		*ms += digit * weight;
	return weight < 100;
}

static bool
take_zone(const char **text, long *east_s)
{
	int sign, hours, minutes = 0;

	*east_s = 0;
	take_one_of(text, " ");
	if (take_one_of(text, "Zz"))
		return true;
	sign = **text == '-' ? -1 : 1;
	if (!take_one_of(text, "+-") || !take_number(text, 2, 23, &hours))
		return false;
	if ((take_one_of(text, ":") || **text != '\0') && !take_number(text, 2, 59, &minutes))
		return false;
	*east_s = sign * (hours * 3600 + minutes * 60);
	return true;
}

static long
get_east_s(time_t moment)
{
	struct tm tm;

	return localtime_r(&moment, &tm) != NULL ? tm.tm_gmtoff : 0;
}

/* The zone's offset at a local time. mktime would choose either meaning of an ambiguous one. */
static long
choose_east_s(time_t local, enum moment_side side)
{
	long before = get_east_s(local - DAY_S), after = get_east_s(local + DAY_S);
	bool before_fits = get_east_s(local - before) == before, after_fits = get_east_s(local - after) == after;

	if (before_fits != after_fits)
		return before_fits ? before : after;
	return side == MOMENT_EARLIER ? MAX(before, after) : MIN(before, after);
}

static int64_t
parse_calendar_time(const char *text, time_t now, enum moment_side side)
{
	bool dated = strcspn(text, "-") == 4 && text[1] != ':';
	struct tm tm;
	time_t local;
	long east_s;
	int ms = 0;

	tzset();
	if (dated ? !take_date(&text, &tm) : localtime_r(&now, &tm) == NULL)
		return -1;
	if (!dated || take_one_of(&text, "Tt ") ? !take_time_of_day(&text, &tm, &ms) : *text != '\0')
		return -1;
	local = timegm(&tm);
	if (*text == '\0')
		east_s = choose_east_s(local, side);
	else if (!dated || !take_zone(&text, &east_s) || *text != '\0')
		return -1;
	return MAX(((int64_t)local - east_s) * 1000 + ms, 0);
}

int64_t
moment_parse(const char *text, int64_t now_ms, enum moment_side side)
{
	int64_t ago_us;

	if (strcmp(text, "now") == 0)
		return now_ms;
	if (units_parse_time(text, UNITS_REQUIRED, &ago_us) == 0)
		return MAX(now_ms - ago_us / 1000, 0);
	return parse_calendar_time(text, (time_t)(now_ms / 1000), side);
}
