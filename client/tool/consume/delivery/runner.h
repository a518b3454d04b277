/* Gives records to the command of --exec, --exec-batch or --exec-all, and moves the checkpoint when it succeeds. */
#ifndef CLIENT_RUNNER_H
#define CLIENT_RUNNER_H

#include "client/tool/consume/delivery/command.h"
#include "client/tool/consume/delivery/printer.h"
#include "client/tool/consume/delivery/progress.h"

/* Beside enum tool_exit: a batch ends early without a failure of its own, as after a signal or when the output has closed. */
enum { DELIVERY_STOPPED = -1 };

/* The caller sets the pointers, and prepares `command`. */
struct runner {
	struct printer *printer;	/* its output is the command's input */
	struct progress *progress;
	struct command command;
	bool has_checked_outlet;
};

/* Runs the command for each record, or for the batch. Returns an enum tool_exit, or DELIVERY_STOPPED. */
int runner_deliver(struct runner *runner, const struct lb_batch *batch);

/* Returns TOOL_USAGE, after a message, if the command would take one record of the batch for several. Otherwise TOOL_DONE. */
[[nodiscard]] int runner_check_batch(const struct runner *runner, const struct lb_batch *batch);

/* Runs the command once on the printer's file, and releases the held positions. Returns an enum tool_exit. */
int runner_deliver_all(struct runner *runner, const char *topic);

#endif
