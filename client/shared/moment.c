/* See moment.h. Each take_ function moves *text over what it accepts. */

/* Dates after 2038 also parse on 32-bit systems. No time_t leaves this file. */
#define _FILE_OFFSET_BITS 64	/* NOLINT(bugprone-reserved-identifier) */
#define _TIME_BITS 64		/* NOLINT(bugprone-reserved-identifier) */

#include "client/shared/moment.h"

#include <ctype.h>
#include <langinfo.h>
#include <limits.h>
#include <locale.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <time.h>

#include "common/units.h"

#define DIGITS "0123456789"
#define CAPITALS "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define SPAN_MAX_MS 1e15	/* 30,000 years */
#define LAST_FORMATTED_MS INT64_C(253402300799000)	/* the last second of 9999 */

enum { DAY_S = 86400, TEXT_BYTES = 128 };

/* A date and a time of day, before their zone is known. */
struct calendar {
	struct tm tm;
	int ms;
	bool dated;
	int days_ahead;		/* days after today, if not dated */
};

static bool
take_one_of(const char **text, const char *characters)
{
	if (**text == '\0' || strchr(characters, **text) == NULL)
		return false;
	++*text;
	return true;
}

/* Takes a whole word in any case, and the blanks after it. */
static bool
take_word(const char **text, const char *word)
{
	size_t length = strlen(word);

	if (strncasecmp(*text, word, length) != 0 || isalpha((unsigned char)(*text)[length]))
		return false;
	*text += length + strspn(*text + length, " ");
	return true;
}

static bool
take_number(const char **text, int digits, int max, int *number)
{
	for (*number = 0; digits > 0 && isdigit((unsigned char)**text); digits--)
		*number = *number * 10 + *(*text)++ - '0';
	return digits == 0 && *number <= max;
}

/* Takes the digits after a decimal point. */
static bool
take_fraction(const char **text, int *ms)
{
	int digit, weight = 100;

	for (; take_number(text, 1, 9, &digit); weight /= 10)
		*ms += digit * weight;
	return weight < 100;
}

/* ---- spans, such as "5 minutes ago" ---- */

/* Takes a number and its unit. Months and years have systemd's average lengths. */
static bool
take_term(const char **text, double *ms)
{
	static const struct {
		const char *name;
		double ms;
	} more_units[] = { { "ns", 1e-6 }, { "\xc2\xb5s", 1e-3 }, { "month", 2629800e3 }, { "months", 2629800e3 },
		{ "y", 31557600e3 }, { "year", 31557600e3 }, { "years", 31557600e3 } };
	size_t digits = strspn(*text, DIGITS ".");
	const char *unit = *text + digits + strspn(*text + digits, " "), *end = unit + strcspn(unit, DIGITS " ");
	char term[TEXT_BYTES];
	double factor = 0;
	int64_t us;

	for (size_t i = 0; i < sizeof(more_units) / sizeof(more_units[0]) && factor == 0; i++)
		if (take_word(&(const char *){ unit }, more_units[i].name) && strlen(more_units[i].name) == (size_t)(end - unit))
			factor = more_units[i].ms;
	if (factor > 0)		/* read the number alone, as seconds */
		snprintf(term, sizeof(term), "%.*ss", (int)digits, *text);
	else
		snprintf(term, sizeof(term), "%.*s", (int)(end - *text), *text);
	if (units_parse_time(term, UNITS_REQUIRED, &us) != 0)
		return false;
	*ms += factor > 0 ? (double)us / UNITS_SECONDS * factor : (double)us / UNITS_MILLISECONDS;
	*text = end + strspn(end, " ");
	return true;
}

static int64_t
parse_span(const char *text, int64_t now_ms)
{
	bool ahead = *text == '+', has_sign = take_one_of(&text, "+-");
	double ms = 0;

	do {
		if (!take_term(&text, &ms))
			return MOMENT_INVALID;
	} while (isdigit((unsigned char)*text));
	if (!has_sign && !take_word(&text, "ago"))
		ahead = take_word(&text, "left");
	if (*text != '\0')
		return MOMENT_INVALID;
	ms = MIN(ms, SPAN_MAX_MS);
	return MAX(now_ms + (int64_t)(ahead ? ms : -ms), 0);
}

/* ---- time since 1970 ---- */

/*
 * journalctl and docker count seconds, and kcat ("s@", "e@") milliseconds. The number of digits shows the unit of any time since
 * 2001. Other lengths are refused, because "10" or "20260131" means something else.
 */
static int64_t
parse_epoch(const char *text)
{
	bool kcat = take_one_of(&text, "se"), marked = take_one_of(&text, "@");
	size_t digits = strspn(text, DIGITS);
	const char *rest = text + digits;
	int64_t number = 0;
	int ms = 0;

	if (digits == 0 || (kcat && !marked))
		return MOMENT_INVALID;
	for (size_t i = 0; i < MIN(digits, 13); i++)
		number = number * 10 + text[i] - '0';
	if (*rest == '\0' && (digits == 13 || digits == 16 || digits == 19 || number == 0))
		return number;
	if (kcat || digits > 10 || (digits < 10 && !marked) || (take_one_of(&rest, ".") && !take_fraction(&rest, &ms)))
		return MOMENT_INVALID;
	return *rest == '\0' ? number * 1000 + ms : MOMENT_INVALID;
}

/* ---- dates and times of day ---- */

/* Returns the day as in tm_wday, or -1 if the text begins with none. */
static int
take_weekday(const char **text)
{
	static const char *const names[] = { "Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday" };

	for (int day = 0; day < 7; day++)
		if (take_word(text, names[day]) || take_word(text, (char[]){ names[day][0], names[day][1], names[day][2], '\0' }))
			return day;
	return -1;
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
	if (!take_number(text, strcspn(*text, ":") == 1 ? 1 : 2, 23, &tm->tm_hour) || !take_one_of(text, ":") ||
	    !take_number(text, 2, 59, &tm->tm_min))
		return false;
	if (!take_one_of(text, ":"))
		return true;
	if (!take_number(text, 2, 60, &tm->tm_sec))
		return false;
	return !take_one_of(text, ".,") || take_fraction(text, ms);
}

/* Takes all but the zone. "14:05-15:00" and "2026-01-31-08:00" are refused: they are unlikely to mean an offset from UTC. */
static bool
take_calendar(const char **text, struct calendar *calendar)
{
	static const char *const days[] = { "yesterday", "today", "tomorrow" };
	int weekday = take_weekday(text);

	calendar->dated = weekday >= 0 || (strspn(*text, DIGITS) == 4 && (*text)[4] == '-');
	if (calendar->dated) {
		if (!take_date(text, &calendar->tm) || (weekday >= 0 && weekday != calendar->tm.tm_wday))
			return false;
		if (take_one_of(text, "Tt"))
			return strcspn(*text, "Zz+-") == 2 ? take_number(text, 2, 23, &calendar->tm.tm_hour) :
			    take_time_of_day(text, &calendar->tm, &calendar->ms);
		if (!take_one_of(text, " ") || !isdigit((unsigned char)**text))
			return **text != '-';
		return take_time_of_day(text, &calendar->tm, &calendar->ms);
	}
	for (int i = 0; i < 3; i++) {
		if (!take_word(text, days[i]))
			continue;
		calendar->days_ahead = i - 1;
		if (!isdigit((unsigned char)**text))
			return **text != '-' && **text != '+';
		break;
	}
	return take_time_of_day(text, &calendar->tm, &calendar->ms) && **text != '-';
}

/* ---- zones ---- */

/* Turns "UTC", "Z" or "+01:00" into a value for TZ, which counts westward. */
static bool
parse_offset(const char *text, char tz[TEXT_BYTES])
{
	char sign = *text == '-' ? '+' : '-';
	int hours = 0, minutes = 0;

	if (!take_word(&text, "Z") && !take_word(&text, "UTC") && !take_word(&text, "GMT")) {
		if (!take_one_of(&text, "+-") || !take_number(&text, 2, 23, &hours))
			return false;
		if ((take_one_of(&text, ":") || *text != '\0') && !take_number(&text, 2, 59, &minutes))
			return false;
	}
	snprintf(tz, TEXT_BYTES, "UTC%c%d:%02d", sign, hours, minutes);
	return *text == '\0';
}

static bool
is_installed(const char *zone)
{
	const char *directory = getenv("TZDIR");
	char path[PATH_MAX], magic[4] = "";
	struct stat status;
	FILE *file;
	bool valid;

	snprintf(path, sizeof(path), "%s/%s", zone[0] == '/' ? "" : directory != NULL && directory[0] != '\0' ? directory :
	    "/usr/share/zoneinfo", zone);
	if (stat(path, &status) != 0 || !S_ISREG(status.st_mode) || (file = fopen(path, "re")) == NULL)
		return false;
	valid = fread(magic, sizeof(magic), 1, file) == 1 && memcmp(magic, "TZif", sizeof(magic)) == 0;
	fclose(file);
	return valid;
}

/* The C library silently uses UTC for a TZ that is neither an installed zone nor a rule such as "CET-1CEST". */
static bool
is_tz_known(void)
{
	const char *tz = getenv("TZ");
	size_t letters = 0;

	if (tz == NULL)
		return true;
	take_one_of(&tz, ":");
	while (isalpha((unsigned char)tz[letters]))
		letters++;
	if (tz[0] == '\0' || tz[0] == '<' || (letters >= 3 && strspn(tz + letters, "+-" DIGITS) > 0))
		return true;
	return strcasecmp(tz, "UTC") == 0 || strcmp(tz, "Etc/UTC") == 0 || strcmp(tz, "GMT") == 0 || is_installed(tz);
}

static long
get_east_s(time_t moment)
{
	struct tm tm;

	return localtime_r(&moment, &tm) != NULL ? tm.tm_gmtoff : 0;
}

/* Returns the zone's offset at a local time. mktime would choose either meaning of an ambiguous one. */
static long
choose_east_s(time_t local, enum moment_side side)
{
	long before = get_east_s(local - DAY_S), after = get_east_s(local + DAY_S);
	bool before_fits = get_east_s(local - before) == before, after_fits = get_east_s(local - after) == after;

	if (before_fits != after_fits)
		return before_fits ? before : after;
	return side == MOMENT_EARLIER ? MAX(before, after) : MIN(before, after);
}

/* Does the current zone have this abbreviation at the local time? Sets *east_s to its offset. */
static bool
find_abbreviation(time_t local, const char *abbreviation, long *east_s)
{
	for (int day = -1; day <= 1; day += 2) {
		struct tm tm;

		*east_s = get_east_s(local + day * DAY_S);
		if (localtime_r(&(time_t){ local - *east_s }, &tm) != NULL && tm.tm_gmtoff == *east_s &&
		    strcmp(tm.tm_zone, abbreviation) == 0)
			return true;
	}
	return false;
}

/* Converts the calendar time in the current zone to milliseconds since 1970. `abbreviation` may be NULL. */
static int64_t
place_locally(struct calendar calendar, const char *abbreviation, time_t now, enum moment_side side)
{
	struct tm today;
	time_t local;
	long east_s;

	tzset();
	if (!calendar.dated) {
		if (localtime_r(&now, &today) == NULL)
			return MOMENT_INVALID;
		calendar.tm.tm_year = today.tm_year;
		calendar.tm.tm_mon = today.tm_mon;
		calendar.tm.tm_mday = today.tm_mday + calendar.days_ahead;
	}
	local = timegm(&calendar.tm);
	east_s = choose_east_s(local, side);
	if (abbreviation != NULL && !find_abbreviation(local, abbreviation, &east_s))
		return MOMENT_UNKNOWN_ZONE;
	return MAX(((int64_t)local - east_s) * 1000 + calendar.ms, 0);
}

static int64_t
place_in_zone(struct calendar calendar, const char *tz, const char *abbreviation, time_t now, enum moment_side side)
{
	const char *current = getenv("TZ");
	char *saved = current != NULL ? strdup(current) : NULL;
	int64_t result = MOMENT_INVALID;

	if ((current == NULL || saved != NULL) && setenv("TZ", tz, 1) == 0) {
		result = place_locally(calendar, abbreviation, now, side);
		if (saved != NULL)
			setenv("TZ", saved, 1);
		else
			unsetenv("TZ");
		tzset();
	}
	free(saved);
	return result;
}

static int64_t
parse_calendar_time(const char *text, time_t now, enum moment_side side)
{
	struct calendar calendar = { .ms = 0 };
	char tz[TEXT_BYTES];
	bool abbreviated;

	if (!take_calendar(&text, &calendar))
		return MOMENT_INVALID;
	take_one_of(&text, " ");
	if (*text == '\0')
		return is_tz_known() ? place_locally(calendar, NULL, now, side) : MOMENT_UNKNOWN_TZ;
	if (parse_offset(text, tz))
		return place_in_zone(calendar, tz, NULL, now, side);
	if (!isupper((unsigned char)*text) || strlen(text) < 3)
		return MOMENT_INVALID;
	abbreviated = text[strspn(text, CAPITALS)] == '\0';
	tzset();
	if (abbreviated && is_tz_known() && (strcmp(text, tzname[0]) == 0 || strcmp(text, tzname[1]) == 0))
		return place_locally(calendar, text, now, side);
	/* The text may come from the network, so it must not name other files. */
	if (text[0] == '/' || strstr(text, "..") != NULL)
		return MOMENT_UNKNOWN_ZONE;
	return is_installed(text) ? place_in_zone(calendar, text, abbreviated ? text : NULL, now, side) : MOMENT_UNKNOWN_ZONE;
}

/* ---- the output of date(1) ---- */

/*
 * Rewrites text of this strftime format as "2026-01-31 14:05:00 CET". strptime does not return the zone, so the parts before and
 * after the zone are parsed separately.
 */
static bool
rewrite_date(const char *text, const char *format, char plain[TEXT_BYTES])
{
	const char *mark = strstr(format, "%Z"), *zone;
	struct tm tm = { 0 };
	char head[2 * TEXT_BYTES];
	size_t length;

	snprintf(head, sizeof(head), "%.*s", (int)(mark != NULL ? (size_t)(mark - format) : strlen(format)), format);
	if ((zone = strptime(text, head, &tm)) == NULL)
		return false;
	length = mark != NULL ? strspn(zone, CAPITALS DIGITS "+-:") : 0;
	if ((text = strptime(zone + length, mark != NULL ? mark + 2 : "", &tm)) == NULL || *text != '\0' || tm.tm_year < 0)
		return false;
	return snprintf(plain, TEXT_BYTES, "%d-%02d-%02d %d:%02d:%02d %.*s", tm.tm_year + 1900, tm.tm_mon + 1, tm.tm_mday,
	    tm.tm_hour, tm.tm_min, tm.tm_sec, (int)length, zone) < TEXT_BYTES;
}

static bool
rewrite_local_date(const char *text, char plain[TEXT_BYTES])
{
	locale_t local = newlocale(LC_TIME_MASK, "", (locale_t)0), before;
	bool rewritten;

	if (local == (locale_t)0)
		return false;
	before = uselocale(local);
	rewritten = rewrite_date(text, nl_langinfo(_DATE_FMT), plain);
	uselocale(before);
	freelocale(local);
	return rewritten;
}

/* Accepts the English formats of date and date -R, and the format of the user's locale. */
static bool
rewrite_any_date(const char *text, char plain[TEXT_BYTES])
{
	static const char *const formats[] = { "%a %b %d %T %Z %Y", "%a %b %d %r %Z %Y", "%a %d %b %T %Z %Y", "%a %d %b %Y %T %Z",
		"%a %d %b %Y %r %Z", "%a, %d %b %Y %T %Z" };

	for (size_t i = 0; i < sizeof(formats) / sizeof(formats[0]); i++)
		if (rewrite_date(text, formats[i], plain))
			return true;
	return rewrite_local_date(text, plain);
}

int64_t
moment_parse(const char *text, int64_t now_ms, enum moment_side side)
{
	char trimmed[TEXT_BYTES], plain[TEXT_BYTES];
	size_t length;
	int64_t result;

	text += strspn(text, " ");
	for (length = strlen(text); length > 0 && isspace((unsigned char)text[length - 1]);)
		length--;
	if (length >= sizeof(trimmed))
		return MOMENT_INVALID;
	snprintf(trimmed, sizeof(trimmed), "%.*s", (int)length, text);
	if (strcasecmp(trimmed, "now") == 0)
		return now_ms;
	if ((result = parse_epoch(trimmed)) >= 0 || (result = parse_span(trimmed, now_ms)) >= 0)
		return result;
	result = parse_calendar_time(trimmed, (time_t)(now_ms / 1000), side);
	return result < 0 && rewrite_any_date(trimmed, plain) ? parse_calendar_time(plain, (time_t)(now_ms / 1000), side) : result;
}

/* The second present is so late that no span reaches back to 1970. */
bool
moment_is_fixed(const char *text)
{
	int64_t time_ms = moment_parse(text, 0, MOMENT_EARLIER);

	return time_ms >= 0 && time_ms == moment_parse(text, 2 * (int64_t)SPAN_MAX_MS, MOMENT_EARLIER);
}

const char *
moment_explain(int64_t result)
{
	if (result == MOMENT_UNKNOWN_TZ)
		return "TZ in the environment names no installed time zone; correct it, install tzdata, "
		    "or add UTC or +01:00 to the time";
	if (result == MOMENT_UNKNOWN_ZONE)
		return "the time zone is unknown, or not in use on that date; write UTC, +01:00 or a name such as Europe/Berlin";
	return result >= 0 ? NULL :
	    "must be a time such as 10m (ago), 14:05, yesterday, '2026-01-31 14:05', 2026-01-31T14:05:00Z or @1769868300";
}

static void
put_two_digits(char *to, unsigned number)
{
	to[0] = (char)('0' + number / 10);
	to[1] = (char)('0' + number % 10);
}

/*
 * Caches the date. On a quiet topic each record has its own time, and gmtime_r with strftime would take longer than reading
 * the record.
 */
bool
moment_format_mark(char text[MOMENT_MARK_BYTES], int64_t time_ms)
{
	static _Thread_local char date[MOMENT_MARK_BYTES];
	static _Thread_local time_t midnight = -DAY_S;
	time_t seconds;
	unsigned of_day;

	if (time_ms < 0 || time_ms > LAST_FORMATTED_MS) {
		memcpy(text, "-", 2);
		return false;
	}
	seconds = (time_ms + 999) / 1000;
	if (seconds < midnight || seconds >= midnight + DAY_S) {
		midnight = seconds - seconds % DAY_S;
		strftime(date, sizeof(date), "%Y-%m-%dT00:00:00Z", gmtime_r(&midnight, &(struct tm){ 0 }));
	}
	of_day = (unsigned)(seconds - midnight);
	memcpy(text, date, sizeof(date));
	put_two_digits(text + 11, of_day / 3600);
	put_two_digits(text + 14, of_day / 60 % 60);
	put_two_digits(text + 17, of_day % 60);
	return true;
}
