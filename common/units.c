/* Sizes and times. Integer arithmetic only, so results are exact and do not depend on the locale. */
#include "common/units.h"

#include <stdbool.h>
#include <string.h>
#include <strings.h>

#define SECOND_US INT64_C(1000000)

enum { NAMES_MAX = 5 };

struct unit {
	int64_t factor;		/* 0 ends a table */
	const char *names[NAMES_MAX + 1];	/* ends with NULL */
};

static const struct unit size_units[] = {
	{ 1, { "", "B", "byte", "bytes" } },
	{ INT64_C(1) << 10, { "KiB", "Ki", "K" } },
	{ INT64_C(1) << 20, { "MiB", "Mi", "M" } },
	{ INT64_C(1) << 30, { "GiB", "Gi", "G" } },
	{ INT64_C(1) << 40, { "TiB", "Ti", "T" } },
	{ INT64_C(1000), { "kB" } },
	{ INT64_C(1000000), { "MB" } },
	{ INT64_C(1000000000), { "GB" } },
	{ INT64_C(1000000000000), { "TB" } },
	{ 0, { NULL } },
};

static const struct unit time_units[] = {
	{ 1, { "us", "usec", "microsecond", "microseconds" } },
	{ 1000, { "ms", "msec", "millisecond", "milliseconds" } },
	{ SECOND_US, { "s", "sec", "secs", "second", "seconds" } },
	{ 60 * SECOND_US, { "m", "min", "mins", "minute", "minutes" } },
	{ 3600 * SECOND_US, { "h", "hr", "hrs", "hour", "hours" } },
	{ 86400 * SECOND_US, { "d", "day", "days" } },
	{ 7 * 86400 * SECOND_US, { "w", "week", "weeks" } },
	{ 0, { NULL } },
};

struct span {
	const char *text;
	size_t length;
};

/* A number and its unit. */
struct term {
	struct span whole, fraction, unit;
};

#define DIGITS "0123456789"
#define BLANKS " \t"

static struct span
take_span(const char **text, size_t length)
{
	struct span span = { *text, length };

	*text += length;
	return span;
}

/* Splits the next term off *text. Returns false if it has no number. */
static bool
take_term(const char **text, struct term *term)
{
	*term = (struct term){ .whole = take_span(text, strspn(*text, DIGITS)) };
	if (**text == '.' && strspn(*text + 1, DIGITS) > 0) {
		++*text;
		term->fraction = take_span(text, strspn(*text, DIGITS));
	}
	*text += strspn(*text, BLANKS);
	term->unit = take_span(text, strcspn(*text, DIGITS BLANKS));
	*text += strspn(*text, BLANKS);
	return term->whole.length + term->fraction.length > 0;
}

/* Returns 0 for an unknown unit. */
static int64_t
find_factor(const struct unit *units, struct span name)
{
	for (; units->factor != 0; units++) {
		for (const char *const *known = units->names; *known != NULL; known++) {
			if (strlen(*known) == name.length && strncasecmp(*known, name.text, name.length) == 0)
				return units->factor;
		}
	}
	return 0;
}

/* Returns a * b + c, or INT64_MAX if that does not fit. */
static int64_t
multiply_add(int64_t a, int64_t b, int64_t c)
{
	int64_t result;

	return __builtin_mul_overflow(a, b, &result) || __builtin_add_overflow(result, c, &result) ? INT64_MAX : result;
}

static int64_t
scale_term(const struct term *term, int64_t factor)
{
	int64_t whole = 0, part = 0;

	for (size_t i = 0; i < term->whole.length; i++)
		whole = multiply_add(whole, 10, term->whole.text[i] - '0');
	/* Last digit first: `part` then never exceeds the factor, however long the fraction is. */
	for (size_t i = term->fraction.length; i > 0; i--)
		part = ((term->fraction.text[i - 1] - '0') * factor + part + 9) / 10;
	return multiply_add(whole, factor, part);
}

int
units_parse_size(const char *text, int64_t *bytes)
{
	struct term term;
	int64_t factor;

	if (!take_term(&text, &term) || *text != '\0')
		return -1;
	factor = find_factor(size_units, term.unit);
	/* A fraction of a byte is a forgotten unit or a thousands separator. */
	if (factor == 0 || (factor == 1 && term.fraction.length > 0))
		return -1;
	*bytes = scale_term(&term, factor);
	return 0;
}

int
units_parse_time(const char *text, enum units_default bare, int64_t *us)
{
	int64_t sum = 0, previous = INT64_MAX;

	do {
		struct term term;
		int64_t factor;

		if (!take_term(&text, &term))
			return -1;
		/* systemd reads "6M" as months. A retention of six minutes instead would delete records. */
		if (term.unit.length == 1 && term.unit.text[0] == 'M')
			return -1;
		if (term.unit.length == 0 && previous == INT64_MAX && *text == '\0')
			factor = bare;
		else
			factor = find_factor(time_units, term.unit);
		if (factor == 0 || factor >= previous)
			return -1;
		sum = multiply_add(sum, 1, scale_term(&term, factor));
		previous = factor;
	} while (*text != '\0');
	*us = sum;
	return 0;
}
