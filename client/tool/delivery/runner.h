/* Passes the records of a batch to the command of --exec or --exec-batch, and counts them as read when it succeeds. */
#ifndef CLIENT_RUNNER_H
#define CLIENT_RUNNER_H

#include "client/tool/delivery/command.h"
#include "client/tool/delivery/printer.h"

/* The caller sets `printer` and prepares `command`. */
struct runner {
	struct printer *printer;	/* formats the command's input */
	struct command command;
	bool unread_said;		/* the warning about a partly read batch was printed */
};

/* Returns false after a signal, and after a failure that sets the printer's `result`. */
bool runner_deliver(struct runner *runner, const struct lb_batch *batch);

#endif
