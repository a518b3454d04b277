/* Opens a log: reads its directory, runs recovery and builds the partition from the result. */
#ifndef WORKER_OPEN_H
#define WORKER_OPEN_H

#include "worker/storage/partition.h"
#include "worker/storage/times.h"

struct journal_entry;
struct journal_set;

enum { PARTITION_WHY_BYTES = 1536 };

struct partition_opened {
	/*
	 * NULL: the partition stays closed. If the durable end is known, this may be a failed log, which serves only reads up to
	 * that end until it is reopened. If only disk space is missing, see partition_awaits_space.
	 */
	struct partition *partition;
	int64_t truncated_bytes;		/* what recovery has cut */
	bool created;				/* there was no log: a new one begins at offset 0 */
	/* The open failed because a flush failed, or direct I/O did. The caller tries again later with known->failed. */
	bool failed;
	/* The open lacked memory, descriptors or disk space. The caller tries again later in the same way. */
	int short_of;	/* the errno, or 0 */
	char why[PARTITION_WHY_BYTES];		/* after a failure: what is wrong, where, what to do */
};

/* What the caller knows about the log before it is opened. */
struct partition_known {
	/*
	 * The high watermark that was published since the machine last lost its page cache; -1 = none. A log that ends below it
	 * has lost acknowledged records and stays closed.
	 */
	int64_t published_end;
	/*
	 * The log start that was published since the broker started; 0 = none. Records below it stay removed, and retention
	 * unlinks their remaining files.
	 */
	int64_t log_start;
	/*
	 * A flush may have failed unnoticed, so the page cache may differ from the disk. Recovery reads the end of the log with
	 * O_DIRECT and corrects the cache. published_end is then the durable end: only records below it must be found.
	 */
	bool from_disk;
	/*
	 * A flush has failed, so a later flush proves nothing about earlier writes. Recovery first checks that the disk accepts
	 * a new write, then writes that data again. Requires from_disk.
	 */
	bool failed;
	int64_t shown_end;	/* with from_disk or released: the high watermark, which stays published until the log is open */
	/*
	 * The state at a clean stop, which flushed everything; NULL: unknown. If the file still has that size and modification
	 * time, recovery trusts the page cache, reads nothing after the end, and does not flush again.
	 */
	const struct stop_state *stopped;
	/*
	 * `stopped` comes from partition_release in a running worker, not from a clean stop. Only records below durable_end are
	 * flushed. The open does not flush, unless durable_only would hide records below shown_end. If the file is unchanged
	 * but the log ends elsewhere, the partition stays closed.
	 */
	bool released;
	int64_t durable_end;		/* with released: the published durable end */
	struct times marks;		/* with released: the last time marks of that process; borrowed */
	const struct journal_entry *replayed;	/* set by partition_open: the last run that the log has, or NULL */
	const struct journal_set *journals;	/* to replay first; NULL = none */
	const char *data_dir;		/* its path, for the commands in messages; may be NULL */
};

/*
 * Opens or creates the log in directory `name` below `data_fd`, and recovers it. Recovery keeps and flushes the longest valid
 * prefix of the last segment, and durably removes the rest. Logs repairs and foreign files. Blocking; any thread; borrows
 * `data_fd`, `settings` and `known` for the call.
 */
void partition_open(int data_fd, const char *name, const struct partition_settings *settings,
    const struct partition_known *known, struct partition_opened *opened);

#endif
