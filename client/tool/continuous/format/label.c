/* See label.h. */
#include "client/tool/continuous/format/label.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "common/clock.h"

static const char *const suffixes[] = { [LABEL_PART] = "part", [LABEL_LATE] = "late", [LABEL_POINT] = "point" };

/* A cloned virtual machine may repeat the random numbers of its original, so the clock is mixed in. */
struct label
label_create(enum label_kind kind, int64_t number, int64_t time_ms, uint32_t previous)
{
	struct label label = { .number = number, .time_ms = time_ms, .previous = previous, .kind = kind };

	if (getentropy(&label.random, sizeof(label.random)) == -1)
		label.random = (uint32_t)getpid();
	label.random ^= (uint32_t)clock_now_ns();
	return label;
}

static struct label_text
format_time(int64_t time_ms, bool for_name)
{
	struct label_text result;
	struct tm date = { 0 };
	time_t seconds = (time_t)(time_ms / 1000);
	size_t length;

	gmtime_r(&seconds, &date);
	length = strftime(result.text, sizeof(result.text), for_name ? "%Y%m%dT%H%M%S" : "%Y-%m-%dT%H:%M:%S", &date);
	snprintf(result.text + length, sizeof(result.text) - length, ".%03dZ", (int)(time_ms % 1000));
	return result;
}

struct label_text
label_format_time(int64_t time_ms)
{
	return format_time(time_ms, false);
}

struct label_text
label_format(const struct label *label)
{
	struct label_text result, time = format_time(label->time_ms, true);

	if (label->kind == LABEL_FOLDER)
		snprintf(result.text, sizeof(result.text), "%06" PRId64 "-%.20s-%08" PRIx32, label->number, time.text,
		    label->random);
	else
		snprintf(result.text, sizeof(result.text), "%09" PRId64 "-%.20s-%08" PRIx32 "-%08" PRIx32 ".%.5s", label->number,
		    time.text, label->previous, label->random, suffixes[label->kind]);
	return result;
}

struct label_text
label_format_group(const struct label *folder, const struct label *piece)
{
	struct label_text result;

	snprintf(result.text, sizeof(result.text), "%.64s/%06" PRId64, label_format(folder).text,
	    piece->number / LABEL_GROUP_PIECES);
	return result;
}

/* Accepts only the spelling of label_format. */
bool
label_parse(const char *name, struct label *label)
{
	struct tm date = { 0 };
	char suffix[8] = "";
	int ms;

	*label = (struct label){ 0 };
	if (sscanf(name, "%12" SCNd64 "-%4d%2d%2dT%2d%2d%2d.%3dZ-%8" SCNx32 "-%8" SCNx32 ".%7s", &label->number, &date.tm_year,
	    &date.tm_mon, &date.tm_mday, &date.tm_hour, &date.tm_min, &date.tm_sec, &ms, &label->previous, &label->random,
	    suffix) < 9)
		return false;
	date.tm_year -= 1900;
	date.tm_mon--;
	label->time_ms = (int64_t)timegm(&date) * 1000 + ms;
	for (enum label_kind kind = LABEL_PART; kind < LABEL_KINDS; kind++)
		if (strcmp(suffix, suffixes[kind]) == 0)
			label->kind = kind;
	if (label->kind == LABEL_FOLDER) {
		label->random = label->previous;
		label->previous = 0;
	}
	return label->number > 0 && strcmp(name, label_format(label).text) == 0;
}

int
label_compare(const void *a, const void *b)
{
	const struct label *x = a, *y = b;

	if (x->number != y->number)
		return x->number < y->number ? -1 : 1;
	if (x->random != y->random)
		return x->random < y->random ? -1 : 1;
	return 0;
}

const struct label *
label_find(const struct labels *labels, const struct label *wanted)
{
	return labels->count == 0 ? NULL : bsearch(wanted, labels->items, labels->count, sizeof(*wanted), label_compare);
}
