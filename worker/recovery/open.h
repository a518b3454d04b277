/* Opens a log: reads its directory, runs recovery and builds the partition from the result. */
#ifndef WORKER_OPEN_H
#define WORKER_OPEN_H

#include "worker/recovery/start.h"
#include "worker/storage/partition.h"
#include "worker/storage/times.h"

struct journal_set;

enum { PARTITION_WHY_BYTES = 1536 };

enum open_outcome : uint8_t {
	OPEN_REFUSED,		/* the log needs an operator */
	OPEN_SHORT,		/* memory, descriptors or disk space were lacking; try again later */
	OPEN_FAILED,		/* a flush or direct I/O has failed; try again later, as a failed log */
	OPEN_AWAITS_SPACE,	/* the log serves all its records, but takes none; try again later */
	OPEN_DONE,
};

struct partition_opened {
	enum open_outcome outcome;
	/*
	 * With the first three outcomes, this is NULL or a failed log. That serves only reads up to the durable end, until it is
	 * reopened.
	 */
	struct partition *partition;
	int64_t truncated_bytes;		/* what recovery has cut */
	bool created;				/* there was no log: a new one begins at offset 0 */
	bool seems_moved;			/* with OPEN_REFUSED: try again later, as a moved log; see moved.h */
	int short_of;				/* errno of a shortage, or 0 */
	char why[PARTITION_WHY_BYTES];		/* after a failure: what is wrong, where, what to do */
};

/* What the caller knows about the log before it is opened. */
struct partition_known {
	enum start_kind start;
	/*
	 * What the board shows, or zeros if the log has not been open since the broker started. Records below log_start stay
	 * removed, and retention unlinks their remaining files. The watermark, shown_end, stays published until the log is open.
	 */
	int64_t log_start, durable_end, shown_end;
	bool only_reads;		/* with START_FAILED: skips replay and recovery, and ends with OPEN_FAILED */
	enum board_move move;		/* with START_FAILED; see moved.h */
	uint32_t identity;		/* with a move: from partition_sum_identity */
	/*
	 * The state at a clean stop, which flushed everything; NULL: unknown. If the file still has that size and modification
	 * time, recovery trusts the page cache, reads nothing after the end, and does not flush again.
	 *
	 * With START_RELEASED, it comes from partition_release in a running worker, and only the records below durable_end are
	 * flushed. The open does not flush, unless durable_only would hide records below shown_end. If the file is unchanged
	 * but the log ends elsewhere, the partition stays closed.
	 */
	const struct stop_state *stopped;
	struct times marks;		/* with START_RELEASED: the last time marks of that process; borrowed */
	const struct journal_set *journals;	/* to replay first; NULL = none */
	const char *data_dir;		/* for the commands in messages, from quote_escape; may be NULL */
};

/*
 * Opens or creates the log in directory `name` below `data_fd`, and recovers it. Recovery keeps and flushes the longest valid
 * prefix of the last segment, and durably removes the rest. Logs repairs and foreign files. Blocking; any thread; borrows
 * `data_fd`, `settings` and `known` for the call.
 */
void partition_open(int data_fd, const char *name, const struct partition_settings *settings,
    const struct partition_known *known, struct partition_opened *opened);

#endif
