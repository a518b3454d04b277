/*
 * The broker's control socket, which speaks HTTP: one request, its whole answer. libevent's client cannot be used: before 2.2
 * it connects by host and port alone.
 */
#ifndef CLIENT_CONTROL_H
#define CLIENT_CONTROL_H

#include <stdbool.h>
#include <stddef.h>

#include "client/shared/tool.h"
#include "client/tool/cli/options.h"

struct control_answer {
	int status;		/* HTTP's; 0: we were asked to end meanwhile (tool_catch_stop) */
	char *bytes;		/* all that came, terminated */
	const char *body;	/* in it */
	size_t body_bytes;
};

/*
 * Asks at options->control. Returns TOOL_DONE: the answer is there, whatever its status is; or the exit code, and what has
 * failed has been said. `answer` is zeros or an earlier one; it is freed by control_free.
 * A command that the broker does not know is such a failure.
 * The first call also reports a default socket that belongs to another broker than LOGBROKER_ADDR.
 */
int control_ask(const struct options *options, const char *method, const char *path, bool json,
    struct control_answer *answer);
void control_free(struct control_answer *answer);

/* The two steps of control_ask, for a caller that wants the reason of a failure. */
int control_check_broker(const struct options *options, struct tool_reason *reason);
int control_request(const struct options *options, const char *method, const char *path, bool json, struct control_answer *answer,
    struct tool_reason *reason);

/* Returns false only if the socket is missing or refuses connections. Reports nothing, and does not wait. */
bool control_is_listening(const struct options *options);

#endif
