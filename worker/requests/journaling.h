/*
 * Group commit across partitions: decides which flushes go through the worker's journal, and runs its jobs, one at a time.
 *
 *   ABSENT --(enough small flushes: create)--> OPEN --(full, old, failed, or the worker leaves)--> EMPTYING
 *
 * EMPTYING flushes the segments that have entries, then resets the file (OPEN) or removes it (ABSENT). It waits for a failed log
 * until that is reopened. Unless the journal is OPEN, each lane flushes its own segment (flush.h).
 */
#ifndef WORKER_JOURNALING_H
#define WORKER_JOURNALING_H

#include <sys/queue.h>

#include "worker/requests/jobs.h"
#include "worker/storage/journal.h"

struct lane;
struct worker;

enum journaling_state { JOURNALING_ABSENT, JOURNALING_OPEN, JOURNALING_EMPTYING };

/* Zeroed, and with an owner, it is ready for use. */
struct journaling {
	struct journal_owner owner;
	enum journaling_state state;
	int64_t small_flushes;		/* since the last attempt to create the file */
	int64_t create_ns;		/* no attempt before this time */
	int64_t empty_ns;		/* with members: when their segments are due for a flush */
	int noted_error;		/* errno of the last notice, which is not repeated */
	STAILQ_HEAD(, lane) waiting;	/* for the next frame */
	SLIST_HEAD(, lane) writing;	/* in the frame of the running job */
	LIST_HEAD(, lane) members;	/* with entries in the file */

	bool busy;			/* the job runs, and owns the fields below */
	struct job job;
	struct journal file;
	int error;			/* errno of the last job */
	int64_t duration_ns;
};

struct journaling_lane {
	bool waits, is_member;
	STAILQ_ENTRY(lane) waiting;
	SLIST_ENTRY(lane) writing;
	LIST_ENTRY(lane) members;
	struct journal_entry entry;	/* the last one since the log was opened, or zeros; its pointers are not valid */
};

/* Queues the lane for the next frame if producers wait for a few bytes. Otherwise calls flush_start_due. */
void journaling_flush_due(struct lane *lane);

/* Starts the journal's next job. Call it in each turn, after stepping the woken lanes, so that they share a frame. */
void journaling_step(struct worker *worker);

/* For a worker that leaves or stops. Returns true when the file is removed, or only failed logs need it. */
bool journaling_finish(struct worker *worker);

#endif
