/* Parses the values of --since and --until. Local times follow TZ. */
#ifndef CLIENT_MOMENT_H
#define CLIENT_MOMENT_H

#include <stdint.h>

/* Which meaning to take of a local time that a change of daylight saving time repeats or skips. */
enum moment_side { MOMENT_EARLIER, MOMENT_LATER };

/*
 * Parses "now", "10m" (ago), "14:05" (today), "2026-01-31", "2026-01-31 14:05" or "2026-01-31T14:05:09.5+01:00". Returns
 * milliseconds since 1970, 0 for anything earlier, or -1 if the text is not a time.
 */
int64_t moment_parse(const char *text, int64_t now_ms, enum moment_side side);

#endif
