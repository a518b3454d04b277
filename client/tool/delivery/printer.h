/*
 * Formats records, and writes a batch to standard output. It adds those records to `progress`. It does not control the
 * subscription.
 */
#ifndef CLIENT_PRINTER_H
#define CLIENT_PRINTER_H

#include "client/tool/delivery/progress.h"
#include "client/tool/options.h"
#include "client/tool/timestamps.h"

enum { PRINTER_WRITE_BYTES = 64 * 1024 };	/* The output is flushed at this size, so little is left to write after a signal. */

/* The caller sets the fields up to `left`, and the others to zero. */
struct printer {
	const struct options *options;
	struct output *output;
	struct progress *progress;
	struct timestamps *timestamps;	/* used only with --times */
	int64_t left;			/* records that may still be delivered */
	int result;			/* enum tool_exit of a failure that was reported */
	int64_t written;		/* records in the output; with a command, in its input */
	struct timestamp stamp;		/* the current record's time */
	char json_head[LB_TOPIC_NAME_MAX + 80];	/* a record's JSON up to the last two digits of its offset */
	size_t json_head_bytes;
};

/* Returns false after a signal, after a failure that sets `result`, and when the output has closed or failed. */
bool printer_deliver(struct printer *printer, const struct lb_batch *batch);

/* Only puts one record into the output. Returns false after a signal, or after a failure that sets `result`. */
bool printer_put(struct printer *printer, const struct lb_batch *batch, const struct lb_record *record);

/* With -o json, ends the array of the `written` records. */
void printer_close_array(struct printer *printer);

#endif
