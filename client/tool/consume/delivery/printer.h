/* Formats records into an output buffer. Knows no checkpoint and no command. */
#ifndef CLIENT_PRINTER_H
#define CLIENT_PRINTER_H

#include "client/shared/output.h"
#include "client/tool/cli/options.h"
#include "client/tool/consume/delivery/timestamps.h"

/* The caller sets the fields up to `left`, and the others to zero. */
struct printer {
	const struct options *options;
	struct output *output;
	struct timestamps *timestamps;	/* used only with --times; it has the result of its failure */
	int64_t left;			/* records that may still be delivered */
	int64_t written;		/* records in the output; with a command, in its input */
	struct timestamp stamp;		/* the current record's time */
	char json_head[LB_TOPIC_NAME_MAX + 80];	/* a record's JSON up to the last two digits of its offset */
	size_t json_head_bytes;
};

/* Puts one record. Returns false, and puts nothing, after a signal or if the record's time is not available. */
[[nodiscard]] bool printer_put(struct printer *printer, const struct lb_batch *batch, const struct lb_record *record);

enum printer_end {
	PRINTER_DONE,		/* the batch has no further record, or `left` is 0 */
	PRINTER_FULL,
	PRINTER_STOPPED,	/* as for printer_put */
};

/* Puts the records after *last, until the buffer has `bytes`. Begin with a zeroed *last; it becomes the last record put. */
[[nodiscard]] enum printer_end printer_fill(struct printer *printer, const struct lb_batch *batch, struct lb_record *last,
    size_t bytes);

/* With -o json, ends the array of the `written` records. */
void printer_close_array(struct printer *printer);

#endif
