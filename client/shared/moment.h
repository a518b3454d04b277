/* Parses the values of --since and --until. Local times follow TZ. */
#ifndef CLIENT_MOMENT_H
#define CLIENT_MOMENT_H

#include <stdint.h>

/* Which meaning to take of a local time that a change of daylight saving time repeats or skips. */
enum moment_side { MOMENT_EARLIER, MOMENT_LATER };

enum {
	MOMENT_INVALID = -1,
	MOMENT_UNKNOWN_ZONE = -2,	/* in the text */
	MOMENT_UNKNOWN_TZ = -3,		/* in the environment, for a local time */
};

/*
 * Parses the forms under "Reading by time" in logbroker(1). Returns milliseconds since 1970, 0 for anything earlier, or one of the
 * errors above. Changes TZ meanwhile, so no other thread may run.
 */
int64_t moment_parse(const char *text, int64_t now_ms, enum moment_side side);

/* Returns what is wrong and what to write instead, or NULL if that result of moment_parse is a time. */
const char *moment_explain(int64_t result);

#endif
