/* Opens a log: reads its directory, runs recovery and builds the partition from the result. */
#ifndef WORKER_OPEN_H
#define WORKER_OPEN_H

#include "worker/storage/partition.h"
#include "worker/storage/times.h"

struct journal_set;

enum { PARTITION_WHY_BYTES = 512 };

struct partition_opened {
	/* NULL: it stays closed. When it is known what had been forced, this may be a log that has failed: there is nothing to
	 * do with it but to read that, until the log can be opened. If only disk space is missing, see partition_awaits_space. */
	struct partition *partition;
	int64_t truncated_bytes;		/* what recovery has cut */
	bool created;				/* there was no log: a new one begins at offset 0 */
	/* When it could not be opened: a force has failed, or the disk could not be read or written past the page cache. To be
	 * opened again later, as `failed`. */
	bool failed;
	/* Or memory, descriptors or room on the disk were out: to be opened again later, as before. */
	int short_of;	/* the errno, or 0 */
	char why[PARTITION_WHY_BYTES];		/* when it could not be opened: what is wrong, where, what to do */
};

/* What is known of the log from before it is opened. */
struct partition_known {
	/* The high watermark that has been published since the machine's page cache was last lost; -1 = none. A log that
	 * comes back with less has lost acknowledged data and stays closed. */
	int64_t published_end;
	/* The log start that has been published since the broker was started, 0 = none: what lies below does not come back, and
	 * unlinking it is finished by retention. */
	int64_t log_start;
	/* The page cache may show what the disk does not have: a force may have failed without anybody knowing. The end is
	 * read from the disk itself (O_DIRECT), and what the cache shows otherwise is put right. Then published_end says what
	 * had been forced, which alone must come back. */
	bool from_disk;
	/* And a force has failed: a force says nothing any more about what was written before, so that is written once more;
	 * first of all the disk must take something new. Not without from_disk. */
	bool failed;
	int64_t shown_end;	/* with from_disk: the high watermark, which stays published until the log is open */
	/* How a clean stop has left it, with everything forced; NULL: nobody knows. While its file is still so (size and time of
	 * modification tell) the page cache is believed, and nothing is looked for behind its end or forced again. */
	const struct stop_state *stopped;
	/* It was no clean stop: a process that lives has released the log so, with partition_release, and only what lies below
	 * durable_end has been forced. It is opened without a force: the rest is unforced in the log that has been opened. When it
	 * does not end there although the file is still so, it stays closed. */
	bool released;
	int64_t durable_end;		/* as published, like published_end; counts with released alone */
	struct times marks;		/* with released: the last time marks of that process; borrowed */
	const struct journal_set *journals;	/* to replay first; NULL = none */
};

/*
 * Opens the log in directory `name` below `data_fd`, creating it when it is not there, and recovers it: the longest
 * valid prefix of the last segment is kept, what lies behind it is removed durably, and everything kept is forced.
 * Blocking; any thread; `data_fd`, `settings` and `known` are borrowed for the call. What was repaired or is foreign is
 * logged.
 */
void partition_open(int data_fd, const char *name, const struct partition_settings *settings,
    const struct partition_known *known, struct partition_opened *opened);

#endif
