/*
 * Copies records from journals back into their segments, before recovery looks at a log. Idempotent.
 *
 * A run begins where its segment was last flushed, and the next flush of that segment covers all of it. So a recovery point
 * after the start of a run, or a later active segment, proves that the run is obsolete.
 */
#ifndef WORKER_REPLAY_H
#define WORKER_REPLAY_H

#include "worker/recovery/journal_set.h"

enum replay_verdict {
	REPLAY_ERROR = -1,	/* see errno */
	REPLAY_OBSOLETE,
	REPLAY_FOREIGN,		/* the log was removed or replaced, or has continued without these records */
	REPLAY_NO_SEGMENT,	/* the active segment is missing */
	REPLAY_GAP,		/* the segment's valid records end before the run: flushed records are lost */
	REPLAY_PRESENT,		/* the segment has the records, perhaps unflushed */
	REPLAY_NEEDED,		/* the segment lacks some of them */
};

struct replay_options {
	bool from_disk, failed;		/* these three: as in struct partition_known */
	int64_t published_end;
	bool *flush_failed;		/* set to true if a flush caused REPLAY_ERROR; may be NULL */
};

/* Compares a run with its log. Changes nothing. */
enum replay_verdict replay_judge(int data_fd, const struct journal_entry *run);

/* Like replay_judge, but writes and flushes the records before it returns REPLAY_NEEDED. Only for the owner of the log. */
enum replay_verdict replay_apply(int data_fd, const struct journal_entry *run, const struct replay_options *options);

/* Removes the files that no log needs; a damaged one gets the suffix ".damaged" instead. `report`: logs why a file stays. */
void replay_sweep(int data_fd, const struct journal_set *set, bool report);

#endif
