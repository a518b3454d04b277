/*
 * Owns the notation of values: integers, sizes, times, words, paths. Knows no key and no file.
 */
#include "common/config/values.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/un.h>

#include "common/access.h"
#include "common/number.h"
#include "common/units.h"

_Static_assert(VALUE_SOCKET_PATH_MAX == sizeof(((struct sockaddr_un *)0)->sun_path) - 1, "a path and its NUL");

struct unit {
	const char *name;
	int64_t factor;
};

/* The units for printing, from small to large. */
static const struct unit size_units[] = {
	{ "B", 1 },
	{ "KiB", INT64_C(1) << 10 },
	{ "MiB", INT64_C(1) << 20 },
	{ "GiB", INT64_C(1) << 30 },
	{ "TiB", INT64_C(1) << 40 },
	{ NULL, 0 },
};

static const struct unit time_units[] = {
	{ "us", 1 },
	{ "ms", 1000 },
	{ "s", 1000000 },
	{ "min", INT64_C(60) * 1000000 },
	{ "h", INT64_C(3600) * 1000000 },
	{ "d", INT64_C(86400) * 1000000 },
	{ NULL, 0 },
};

static const struct unit *
find_unit(const struct unit *units, const char *name)
{
	for (; units->name != NULL; units++) {
		if (strcmp(units->name, name) == 0)
			return units;
	}
	return NULL;
}

static const char *
check_range(const struct value_rule *rule, int64_t number)
{
	return number < rule->min ? "is too small" : number > rule->max ? "is too large" : NULL;
}

static const char *
parse_count(const struct value_rule *rule, const char *text, int64_t *number)
{
	const char *end = text;

	*number = number_take(&end, INT64_MAX);
	if (end == text || *end != '\0')
		return "is not a number";
	return *number < 0 ? "is too large" : check_range(rule, *number);
}

static const char *
parse_size(const struct value_rule *rule, const char *text, int64_t *number)
{
	return units_parse_size(text, number) != 0 ? "is not a size" : check_range(rule, *number);
}

static const char *
explain_time(const char *text)
{
	const char *unit = text + strspn(text, "0123456789. \t");

	if (text[strspn(text, "0123456789")] == '\0')
		return "has no unit";
	if (unit > text && (strcmp(unit, "M") == 0 || strncasecmp(unit, "mo", 2) == 0 || strncasecmp(unit, "y", 1) == 0))
		return "is not a time; write a minute as 1min, a month as 30d, a year as 365d";
	return "is not a time";
}

static const char *
parse_time(const struct value_rule *rule, const char *text, int64_t *number)
{
	if (units_parse_time(text, UNITS_REQUIRED, number) != 0)
		return explain_time(text);
	if (rule->kind == VALUE_TIME_MS && *number != INT64_MAX) {
		if (*number % 1000 != 0)
			return "is not a whole number of milliseconds";
		*number /= 1000;
	}
	return check_range(rule, *number);
}

static const char *
parse_choice(const struct value_rule *rule, const char *text, int64_t *number)
{
	const char *word = rule->words;
	size_t length;

	for (*number = 0; ; ++*number, word += length + 1) {
		length = strcspn(word, "|");
		if (length == strlen(text) && strncasecmp(word, text, length) == 0)
			return NULL;
		if (word[length] == '\0')
			return "is not known";
	}
}

static const char *
check_path(const struct value_rule *rule, const char *text)
{
	size_t length = strlen(text);

	if (length == 0)
		return "is no path";
	if (length > 1 && (text[0] == '"' || text[0] == '\'') && text[length - 1] == text[0])
		return "has too many quotes";
	if (rule->kind == VALUE_SOCKET_PATH && length > VALUE_SOCKET_PATH_MAX)
		return "is too long for a Unix socket";
	return NULL;
}

/* Returns the number for which the text is the rule's word, such as 0 for "off", or else 1. A path named "OFF" is a file. */
static int64_t
parse_word(const struct value_rule *rule, const char *text)
{
	int64_t place;

	if (rule->kind == VALUE_CHOICE || rule->words == NULL)
		return 1;
	if (rule->kind == VALUE_SOCKET_PATH)
		return strcmp(text, rule->words) == 0 ? 0 : 1;
	return parse_choice(rule, text, &place) == NULL ? -place : 1;
}

const char *
value_parse(const struct value_rule *rule, const char *text, int64_t *number)
{
	*number = parse_word(rule, text);
	if (*number <= 0)
		return NULL;
	switch (rule->kind) {
	case VALUE_COUNT:
		return parse_count(rule, text, number);
	case VALUE_SIZE:
		return parse_size(rule, text, number);
	case VALUE_TIME_US:
	case VALUE_TIME_MS:
		return parse_time(rule, text, number);
	case VALUE_CHOICE:
		return parse_choice(rule, text, number);
	case VALUE_PATH:
	case VALUE_SOCKET_PATH:
		return check_path(rule, text);
	default:
		return NULL;
	}
}

/* The largest unit of which `number` is a whole multiple. */
static void
print_scaled(const struct unit *units, int64_t number, char *to, size_t room)
{
	const struct unit *best = units;

	for (; units->name != NULL; units++) {
		if (number % units->factor == 0)
			best = units;
	}
	snprintf(to, room, "%lld%s", (long long)(number / best->factor), best->name);
}

void
value_print_size(int64_t bytes, char *to, size_t room)
{
	/* 10GB is easier to recognize as 10000000000B than as 9765625KiB. */
	if (bytes % 1000000 == 0 && bytes % (1 << 20) != 0)
		snprintf(to, room, "%lldB", (long long)bytes);
	else
		print_scaled(size_units, bytes, to, room);
}

static void
print_choice(const char *words, int64_t number, char *to, size_t room)
{
	for (; number > 0 && strchr(words, '|') != NULL; number--)
		words = strchr(words, '|') + 1;
	snprintf(to, room, "%.*s", (int)strcspn(words, "|"), words);
}

void
value_print(const struct value_rule *rule, int64_t number, char *to, size_t room)
{
	if (rule->kind == VALUE_CHOICE)
		print_choice(rule->words, number, to, room);
	else if (number <= 0 && rule->words != NULL)
		print_choice(rule->words, -number, to, room);
	else if (rule->kind == VALUE_SIZE)
		value_print_size(number, to, room);
	else if (rule->kind == VALUE_TIME_US)
		print_scaled(time_units, number, to, room);
	else if (rule->kind == VALUE_TIME_MS)
		print_scaled(time_units, number * 1000, to, room);
	else
		snprintf(to, room, "%lld", (long long)number);
}

const char *
value_normalize(const struct value_rule *rule, const char *text, int64_t number, char *to, size_t room)
{
	const char *unit = text + strspn(text, "0123456789");
	bool has_units = rule->kind == VALUE_SIZE || rule->kind == VALUE_TIME_US || rule->kind == VALUE_TIME_MS;
	bool is_basic = *unit == '\0' || find_unit(size_units, unit) != NULL || find_unit(time_units, unit) != NULL;

	if (rule->kind != VALUE_CHOICE && parse_word(rule, text) > 0 && (!has_units || is_basic))
		return text;
	value_print(rule, number, to, room);
	return to;
}

void
value_allowed(const struct value_rule *rule, char *to)
{
	size_t room = VALUE_ALLOWED_BYTES, length;
	char min[32], max[32];

	value_print(rule, rule->min, min, sizeof(min));
	value_print(rule, rule->max, max, sizeof(max));
	if (rule->words != NULL) {
		snprintf(to, room, rule->kind == VALUE_CHOICE ? "%s" : "%s, or ", rule->words);
		length = strlen(to);
		to += length;
		room -= length;
	}
	switch (rule->kind) {
	case VALUE_COUNT:
		snprintf(to, room, "a number from %s to %s", min, max);
		break;
	case VALUE_SIZE:
		snprintf(to, room, "a size from %s to %s in B KiB MiB GiB TiB kB MB GB TB", min, max);
		break;
	case VALUE_TIME_US:
	case VALUE_TIME_MS:
		snprintf(to, room, "a time from %s to %s in us ms s min h d w", min, max);
		break;
	case VALUE_CHOICE:
		break;
	case VALUE_PATH:
		snprintf(to, room, "a path");
		break;
	case VALUE_SOCKET_PATH:
		snprintf(to, room, "a path of at most %d bytes", VALUE_SOCKET_PATH_MAX);
		break;
	case VALUE_ADDRESS:
		snprintf(to, room, "one host:port or [v6]:port");
		break;
	case VALUE_ADDRESSES:
		snprintf(to, room, "host:port, [v6]:port and unix:/path, with commas or blanks between them");
		break;
	case VALUE_ACCESS:
		snprintf(to, room, "all, none, or up to %d of user:NAME, group:NAME, ADDRESS and ADDRESS/BITS", ACCESS_ENTRIES_MAX);
		break;
	case VALUE_ORIGINS:
		snprintf(to, room, "*, or origins such as https://app.example.org and http://localhost:3000");
		break;
	case VALUE_HOSTS:
		snprintf(to, room, "host names such as logs.example.org");
		break;
	case VALUE_PARAMETERS:
		snprintf(to, room, "names of URL parameters such as token and _");
		break;
	case VALUE_MEDIA_TYPE:
		snprintf(to, room, "type/subtype with optional parameters, such as application/json");
		break;
	}
}

size_t
value_find_word(const char **list)
{
	*list += strspn(*list, ", \t");
	return strcspn(*list, ", \t");
}
