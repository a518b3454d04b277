/*
 * Formats the records of a batch, and writes them to standard output or passes them to a command. It adds the
 * records to `progress`. It does not control the subscription.
 */
#ifndef CLIENT_PRINTER_H
#define CLIENT_PRINTER_H

#include "client/tool/command.h"
#include "client/tool/options.h"
#include "client/tool/progress.h"
#include "client/tool/timestamps.h"

/* The caller sets the fields up to `left`, and the others to zero. */
struct printer {
	const struct options *options;
	struct output *output;
	struct progress *progress;
	struct timestamps *timestamps;	/* used only with --times */
	struct command *command;	/* used only with --exec or --exec-batch */
	int64_t left;			/* records that may still be delivered */
	int result;			/* enum tool_exit of a failure that was reported */
	int64_t written;		/* records in the output; with a command, in its input */
	bool unread_said;		/* the warning about a partly read batch was printed */
	struct timestamp stamp;		/* the current record's time */
	char json_head[LB_TOPIC_NAME_MAX + 80];	/* a record's JSON up to the last two digits of its offset */
	size_t json_head_bytes;
};

/* Returns false after a signal, after a failure that sets `result`, and when the output has closed or failed. */
bool printer_deliver(struct printer *printer, const struct lb_batch *batch);

/* Closes the array of -o json; each command has its own instead. progress_finish writes the rest of the output. */
void printer_end(struct printer *printer);

#endif
