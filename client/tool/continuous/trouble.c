/* See trouble.h. */
#include "client/tool/continuous/trouble.h"

#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"

enum { REMINDER_S = 600, LINE_BYTES = 1024, NAP_MS = 100 };

void
trouble_log_reason(struct trouble *trouble, const struct tool_reason *reason)
{
	int64_t now_ns = clock_now_ns();
	bool is_known = trouble->is_on && !tool_stopped() && (now_ns - trouble->reported_ns) / CLOCK_NS_PER_S < REMINDER_S;

	if (reason->bytes == 0 || is_known)
		return;
	tool_say_reason(reason);
	trouble->reported_ns = now_ns;
}

int
trouble_end_attempt(struct trouble *trouble, int result)
{
	if (result == TOOL_DONE && trouble->is_on)
		tool_say("%s is available again, after %" PRId64 " s", trouble->subject,
		    (clock_now_ns() - trouble->began_ns) / CLOCK_NS_PER_S);
	if (result != TOOL_DONE && !trouble->is_on) {
		tool_say("%s is unavailable; the backup retries in each round", trouble->subject);
		trouble->began_ns = clock_now_ns();
	}
	trouble->is_on = result != TOOL_DONE;
	return result;
}

/* The naps are short, so that a test can end the pause by moving the clock. */
void
trouble_pause(int seconds)
{
	int64_t end_ns = clock_now_ns() + (int64_t)seconds * CLOCK_NS_PER_S;

	while (clock_now_ns() < end_ns)
		poll(NULL, 0, NAP_MS);
}

static bool
has_line(const char *text, size_t size, const char *line, size_t length)
{
	for (const char *p = text; (p = memmem(p, size - (size_t)(p - text), line, length)) != NULL; p++)
		if (p == text || p[-1] == '\n')
			return true;
	return false;
}

void
trouble_log_lines(const char *prefix, const char *lines, const char *known)
{
	if (lines == NULL || (known != NULL && strcmp(lines, known) == 0))
		return;
	for (const char *line = lines, *end; (end = strchr(line, '\n')) != NULL; line = end + 1) {
		size_t length = (size_t)(end - line) + 1;
		char text[LINE_BYTES];

		if (has_line(lines, (size_t)(line - lines), line, length) ||
		    (known != NULL && has_line(known, strlen(known), line, length)))
			continue;
		snprintf(text, sizeof(text), "%.*s", (int)length - 1, line);
		tool_mask_controls(text);
		tool_say("%s%s", prefix, text);
	}
}

void
trouble_log_changes(const char *prefix, const char *lines, char **known)
{
	trouble_log_lines(prefix, lines, *known);
	free(*known);
	*known = strdup(lines);
}
