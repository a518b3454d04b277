/*
 * Group commit across partitions: keeps the worker's journals, and runs their jobs, one at a time for each file. commit.h decides
 * which flushes go through them.
 *
 *   ABSENT --(enough small flushes: create)--> OPEN --(full, old, failed, or the worker leaves)--> EMPTYING
 *                                               +----(nearly full or old, and the other file is OPEN)--> CLOSING --> EMPTYING
 *
 * A lane writes to the current file, but stays with the file that has its unflushed records until its segment is flushed. So a
 * log depends on one file at most. CLOSING flushes these segments, while both files take frames.
 *
 * EMPTYING takes no frames. It flushes the remaining segments, then resets or enlarges the file (OPEN), or removes it (ABSENT).
 * It waits for a failed log until that is reopened. A lane whose file takes no frames flushes its own segment (flush.h).
 *
 * Entries are copies of records, which must not outlive retention for long. New frames overwrite most of them, and a reset wipes
 * those that the last frames have not reached. A file without new frames is reset once more, which wipes it all.
 */
#ifndef WORKER_JOURNALING_H
#define WORKER_JOURNALING_H

#include <sys/queue.h>

#include "worker/requests/gather.h"
#include "worker/requests/jobs.h"
#include "worker/storage/journal.h"

struct lane;
struct worker;

enum { JOURNALING_FILES = 2 };

enum journaling_state { JOURNALING_ABSENT, JOURNALING_OPEN, JOURNALING_CLOSING, JOURNALING_EMPTYING };

struct journaling_file {
	enum journaling_state state;
	int64_t empty_ns;		/* when the file is due to be emptied; unused while it has only zeros */
	bool must_wipe;			/* a trim waits until it has only zeros, or is gone */
	int32_t joins;			/* lanes that have become members since it was last emptied */
	STAILQ_HEAD(, lane) waiting;	/* for the next frame */
	SLIST_HEAD(, lane) writing;	/* in the frame of the running job */
	LIST_HEAD(, lane) members;	/* with entries in the file */

	bool busy;			/* the job runs, and owns the fields below */
	struct job job;
	struct worker *worker;
	struct journal journal;
	int64_t new_bytes;		/* the size for a new file */
	int64_t wipe_position;		/* a reset overwrites the dropped entries from here on */
	char undeleted[JOURNAL_NAME_BYTES];	/* the name of a file that the job could not remove, or "" */
	int error;			/* errno of the last job */
	int64_t duration_ns;
};

/* Zero-initialise, and set the owner. */
struct journaling {
	struct journal_owner owner;
	int64_t small_flushes;		/* since a file was last removed or could not be created */
	int64_t awaited_ns;		/* when a flush for which a producer waits last began or ended */
	int64_t create_ns;		/* no attempt before this time */
	int noted_error;		/* errno of the last notice, which is not repeated */
	struct gather gather;
	struct journaling_file files[JOURNALING_FILES];
	int current;			/* index in `files` */
};

struct journaling_lane {
	bool waits;
	struct journaling_file *file;	/* the file of which the lane is a member, or NULL */
	STAILQ_ENTRY(lane) waiting;
	SLIST_ENTRY(lane) writing;
	LIST_ENTRY(lane) members;
	struct journal_entry entry;	/* the last one since the log was opened, or zeros; its pointers are not valid */
};

/* Starts the flush that commit_choose asks for, or queues the lane for the next frame. */
void journaling_flush_due(struct lane *lane);

/* Starts the journals' next jobs. Call it in each turn, after stepping the woken lanes, so that they share a frame. */
void journaling_step(struct worker *worker);

/* Call it after the answers of a turn are sent. Returns when a gathering frame needs the next turn; 0 if none does. */
int64_t journaling_end_turn(struct worker *worker, int64_t now_ns);

/* Makes the files due to be emptied and wiped. When one is done, the lanes with a trim are woken. */
void journaling_request_wipe(struct worker *worker);

/* Returns 0 if no requested wipe is left, EINPROGRESS, or EIO if a failed log still needs its entries. */
int journaling_check_wipe(const struct worker *worker);

/* For a worker that leaves or stops. Returns true when the files are removed, or only failed logs need them. */
bool journaling_finish(struct worker *worker);

#endif
