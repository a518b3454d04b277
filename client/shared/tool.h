/* Exit codes, messages on stderr and a clean stop on SIGINT or SIGTERM, for any client program. Knows no options. */
#ifndef CLIENT_TOOL_H
#define CLIENT_TOOL_H

#include <sys/types.h>

#include <stdbool.h>
#include <stdint.h>

#include <logbroker.h>

enum tool_exit {
	TOOL_DONE = 0,
	TOOL_INTERNAL = 1,
	TOOL_USAGE = 2,
	TOOL_REFUSED = 3,
	TOOL_UNREACHABLE = 4,
	TOOL_TIMEOUT = 5,
	TOOL_CORRUPTION = 6,
	TOOL_PARTLY = 7,
	TOOL_RANGE = 8,
	TOOL_BUSY = 9,
	TOOL_COMMAND = 10,
	TOOL_MISMATCH = 11,
};

extern const char *tool_name;	/* the prefix of messages; "logbroker" unless main sets it */

/* "NAME: text" and a newline on stderr, in one write. */
void tool_say(const char *format, ...) __attribute__((format(printf, 1, 2)));

/*
 * Why a call has failed, for a caller that expects the failure or has already reported it. The caller zeroes a new one. A call
 * that gets nullptr instead prints its reason.
 */
struct tool_reason {
	char lines[8192];	/* each ends with a zero byte; a line that does not fit is dropped */
	size_t bytes;
};

void tool_add_reason(struct tool_reason *reason, const char *format, ...) __attribute__((format(printf, 2, 3)));
void tool_say_reason(const struct tool_reason *reason);

/* Shows a line on stderr if that is a terminal, a few times a second at most. The next line or message replaces it. */
void tool_show_progress(const char *format, ...) __attribute__((format(printf, 1, 2)));
void tool_clear_progress(void);
/* Replaces each control character with "?", so that a name from outside stays text in a message. */
void tool_mask_controls(char *text);
const char *tool_plural(int64_t count);	/* "s", or "" for 1 */

/* Like strerror, followed by the usual remedy if there is one. For the end of a message; valid until the next call. */
const char *tool_explain(int error);

/* The exit code of what failed with an enum lb_code, or a broker's error, and has nothing else to tell. */
int tool_exit_code(int code);

/*
 * From now on the first SIGINT or SIGTERM asks for a clean end: tool_stop_fd() becomes readable and stays so. The
 * second one kills. Returns 0, or -1 with errno.
 */
int tool_catch_stop(void);
int tool_catch_hangup(void);	/* Call it after tool_catch_stop. SIGHUP then stops in the same way, except under nohup. */
int tool_stop_fd(void);		/* -1 until tool_catch_stop */
bool tool_stopped(void);
/* The second signal also goes to this process; 0: to none. */
void tool_set_child(pid_t pid);

/* Can it be a topic's name? If not, that has been said; `partition_hint` is how this verb is told a partition. */
bool tool_topic_valid(const char *name, const char *partition_hint);

#endif
