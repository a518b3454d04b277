/*
 * Copies records from journals back into their segments, before recovery looks at a log. Idempotent.
 *
 * A run begins where its segment was last flushed, and the next flush of that segment covers all of it. So a recovery point
 * after the start of a run, or a later active segment, proves that the run is obsolete.
 */
#ifndef WORKER_REPLAY_H
#define WORKER_REPLAY_H

#include "common/board.h"
#include "common/topics.h"
#include "worker/recovery/journal_set.h"
#include "worker/recovery/start.h"

/* Takes the path of the data directory. */
#define REPLAY_DROP_COMMAND "logbroker repair --drop-journal --apply '%s'"

enum replay_verdict {
	REPLAY_ERROR = -1,	/* see errno */
	REPLAY_OBSOLETE,
	REPLAY_FOREIGN,		/* the log was replaced, or has continued without these records */
	REPLAY_NO_LOG,		/* its directory is missing or empty, and may come back */
	REPLAY_NO_SEGMENT,	/* the active segment is missing */
	REPLAY_GAP,		/* the segment's valid records end before the run: flushed records are lost */
	REPLAY_PRESENT,		/* the segment has the records, perhaps unflushed */
	REPLAY_NEEDED,		/* the segment lacks some of them */
};

struct replay_options {
	enum start_kind start;
	int64_t durable_end;		/* as in struct partition_known */
	bool *flush_failed;		/* set to true if a flush caused REPLAY_ERROR; may be NULL */
};

/* The worker that logs why a journal stays. */
struct replay_reporter {
	const char *data_dir;
	const struct topics *topics;
	const struct board *boards;	/* of all workers */
	int32_t worker;
};

/* Compares a run with its log. Changes nothing. */
enum replay_verdict replay_judge(int data_fd, const struct journal_entry *run);

/* Like replay_judge, but writes and flushes the records before it returns REPLAY_NEEDED. Only for the owner of the log. */
enum replay_verdict replay_apply(int data_fd, const struct journal_entry *run, const struct replay_options *options);

#define REPLAY_DAMAGED_SUFFIX ".damaged"

/*
 * Removes the files that no log needs; a damaged one gets the suffix ".damaged" instead. Marks the others as needed. `reporter` may
 * be NULL. Returns the name of a file that cannot be removed, borrowed from `set`, or NULL.
 */
const char *replay_sweep(int data_fd, struct journal_set *set, const struct replay_reporter *reporter);

/*
 * Returns true if the last sweep has kept the file for a log that is now open. That log releases it with its next recovery point,
 * which needs disk space. Does no I/O.
 */
bool replay_awaits_point(const struct journal_set *set, size_t file, const struct replay_reporter *reporter);

/* Like replay_sweep, but only for the files that await a recovery point. Does not log why they stay. */
const char *replay_sweep_again(int data_fd, struct journal_set *set, const struct replay_reporter *reporter);

#endif
