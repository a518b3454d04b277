/* Parses the values of --since and --until, where local times follow TZ. Formats the times that --times shows. */
#ifndef CLIENT_MOMENT_H
#define CLIENT_MOMENT_H

#include <stdbool.h>
#include <stdint.h>

/* A change of daylight saving time repeats or skips local times. This chooses one of the two meanings of such a time. */
enum moment_side { MOMENT_EARLIER, MOMENT_LATER };

enum {
	MOMENT_INVALID = -1,
	MOMENT_UNKNOWN_ZONE = -2,	/* the text names an unknown zone */
	MOMENT_UNKNOWN_TZ = -3,		/* the text is a local time, and TZ names an unknown zone */
};

/*
 * Parses the forms under "Reading by time" in logbroker(1). Returns milliseconds since 1970, 0 for anything earlier, or one of the
 * errors above. Changes TZ temporarily, so no other thread may run.
 */
int64_t moment_parse(const char *text, int64_t now_ms, enum moment_side side);

/* Does the text name the same time in each run? A span, "now" and a time without a date do not. Changes TZ like moment_parse. */
bool moment_is_fixed(const char *text);

/* Returns what is wrong and what to write instead, or NULL if that result of moment_parse is a time. */
const char *moment_explain(int64_t result);

enum { MOMENT_MARK_BYTES = sizeof("2026-01-31T14:05:00Z") };

/*
 * Writes the time of a struct lb_time_mark in UTC, rounded up to a second. Writes "-" and returns false if the mark has no
 * time, or one after the year 9999.
 */
bool moment_format_mark(char text[MOMENT_MARK_BYTES], int64_t time_ms);

#endif
