/* Finds out where the standard output leads that a command inherits. Writes nothing to it. */
#ifndef CLIENT_OUTLET_H
#define CLIENT_OUTLET_H

#include "client/tool/cli/options.h"

/* Returns true if it is also standard error. We assume that it then gets only the command's messages, and none of its results. */
bool outlet_is_log(void);

/* Returns true if it is a pipe or socket whose reader has ended. */
bool outlet_is_closed(void);

/*
 * Refuses a checkpoint if the output is another process's input, because we would not see that process fail. `option` names the
 * command in the message. Returns TOOL_DONE or TOOL_USAGE.
 */
[[nodiscard]] int outlet_check(const struct options *options, const char *option);

#endif
