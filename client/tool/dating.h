/*
 * The times of the records that a reader delivers, for --times. It keeps a connection to each worker beside the subscription,
 * and asks for a partition's next marks while the current ones are in use. It waits for an absent broker up to --timeout.
 */
#ifndef CLIENT_DATING_H
#define CLIENT_DATING_H

#include "client/shared/moment.h"
#include "client/shared/output.h"
#include "client/tool/options.h"

enum { DATING_CONNECTIONS = 256 };	/* further workers share them */

/* The caller sets the first four fields, and the others to zero. */
struct dating {
	const struct options *options;
	const char *topic;
	const struct output *output;	/* a wait ends when its reader has gone */
	const struct lb_subscription *subscription;
	int result;			/* enum tool_exit of a failure that was reported */
	struct lb_connection *connections[DATING_CONNECTIONS];
	struct dating_partition *partitions;
	int32_t partition_count;
	bool describing;
	struct lb_error error;		/* of the current attempt */
	int64_t outage_ms;		/* waited since the first failed attempt; -1: none has failed */
	int64_t waited_ns;		/* for single partitions; the caller zeroes it before it processes the subscription */
};

struct dating_stamp {
	int64_t end_offset;		/* it applies to the records before this offset */
	bool known;
	char text[MOMENT_MARK_BYTES];	/* "-" if not known */
};

/* These two return false after a failure, which sets `result`, after a signal, and when the output's reader has gone. */
bool dating_check_broker(struct dating *dating, int32_t partition);
/* Within a partition, the offsets must rise from call to call. */
bool dating_stamp(struct dating *dating, const struct lb_batch *batch, int64_t offset, struct dating_stamp *stamp);

/* Frees the connections and all marks. The next call starts again. */
void dating_reset(struct dating *dating);

#endif
