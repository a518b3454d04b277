/*
 * The times of the records that a reader delivers, for --times. It keeps a connection to each worker beside the subscription,
 * and asks for a partition's next marks while the current ones are in use. It waits for an absent broker up to --timeout.
 */
#ifndef CLIENT_TIMESTAMPS_H
#define CLIENT_TIMESTAMPS_H

#include "client/shared/moment.h"
#include "client/shared/output.h"
#include "client/tool/cli/options.h"

enum { TIMESTAMPS_CONNECTIONS = 256 };	/* any further workers share these connections */

/* The caller sets the first four fields, and the others to zero. */
struct timestamps {
	const struct options *options;
	const char *topic;
	const struct output *output;	/* a wait ends when the output's reader exits */
	const struct lb_subscription *subscription;
	int result;			/* enum tool_exit of a failure that was reported */
	struct lb_connection *connections[TIMESTAMPS_CONNECTIONS];
	struct timestamps_partition *partitions;
	int32_t partition_count;
	bool describing;
	struct lb_error error;		/* of the current attempt */
	int64_t outage_ms;		/* time waited since the first failed attempt; -1: none has failed */
	int64_t waited_ns;		/* time waited for single partitions in this loop turn */
	size_t troubles;		/* changes when a partition's reading is interrupted or resumes */
};

struct timestamp {
	int64_t end_offset;		/* the time applies to the records before this offset */
	bool known;
	char text[MOMENT_MARK_BYTES];	/* "-" if not known */
};

/*
 * The next two functions return false after a signal, when the output's reader has exited, or after a failure. A failure also sets
 * `result`.
 */
bool timestamps_check_broker(struct timestamps *timestamps, int32_t partition);
/* Sets *stamp to the time of a record. Within a partition, the offsets must rise from call to call. */
bool timestamps_get(struct timestamps *timestamps, const struct lb_batch *batch, int64_t offset, struct timestamp *stamp);

/* Call it after each turn of the reader's loop, with the number of partitions that it has reported as unreadable. */
void timestamps_end_turn(struct timestamps *timestamps, size_t unreadable);

/* Frees the connections and all marks. The next call starts again. */
void timestamps_reset(struct timestamps *timestamps);

#endif
