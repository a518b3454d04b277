/* Logs a lasting problem when it begins and when it ends, instead of at each retry. */
#ifndef CLIENT_TROUBLE_H
#define CLIENT_TROUBLE_H

#include <stdbool.h>
#include <stdint.h>

#include "client/shared/tool.h"

struct trouble {
	const char *subject;	/* such as "the broker" */
	bool is_on;
	int64_t began_ns, reported_ns;
};

/*
 * Logs why an attempt has failed. During an outage it does so only once in ten minutes, and after a signal to stop. Call it before
 * trouble_end_attempt.
 */
void trouble_log_reason(struct trouble *trouble, const struct tool_reason *reason);
/* Begins or ends the outage. `result` is an enum tool_exit, and is returned. */
int trouble_end_attempt(struct trouble *trouble, int result);

/* Sleeps before a retry. A signal does not shorten that. */
void trouble_pause(int seconds);

/* Logs each line that `known` does not have, once and without control characters. Either text may be NULL. */
void trouble_log_lines(const char *prefix, const char *lines, const char *known);
/* The same. Then *known becomes a copy of the lines, which the caller frees. */
void trouble_log_changes(const char *prefix, const char *lines, char **known);

#endif
