/*
 * Group commit: decides whether a partition needs a flush now, and of which kind. It starts no job and reads no clock. A flush
 * begins as soon as a producer waits and none is running. The requests that arrive meanwhile form the next group, so the load
 * sizes the groups. partition.h defines the ends of a log.
 */
#ifndef WORKER_COMMIT_H
#define WORKER_COMMIT_H

#include <stdbool.h>
#include <stdint.h>

struct journaling_file;
struct lane;

/* Zero-initialise it when the log is opened. */
struct commit {
	int64_t wanted_end;		/* the records before it are due for a flush, even if no producer waits */
	bool running;			/* a flush of the segment, a roll, or a frame of the journal */
	int64_t running_end;		/* what it will make durable */
	int64_t oldest_ns;		/* when the oldest unforced record was written; 0 = none is unforced */
	int64_t next_oldest_ns;		/* the same of those that the running flush does not cover; 0 = none */
};

enum commit_way {
	COMMIT_NONE,	/* no flush may start; the end of a job asks again */
	COMMIT_LATER,	/* none is due before commit_deadline_ns */
	COMMIT_JOURNAL,	/* an entry in the next frame of commit_find_journal */
	COMMIT_SMALL,	/* a flush of the segment, only because no journal takes frames */
	COMMIT_SEGMENT,	/* a flush of the segment, for which a producer waits */
	COMMIT_IDLE,	/* a flush of the segment, for which no producer waits */
};

enum commit_way commit_choose(struct lane *lane);

/* Returns the file for the lane's next entry, or NULL if that file takes no frames. */
struct journaling_file *commit_find_journal(struct lane *lane);

/* Returns when flush_interval makes a flush due, or INT64_MAX. */
int64_t commit_deadline_ns(const struct lane *lane);

/* Call after the log end has moved. */
void commit_written(struct lane *lane);

/* Makes a flush due for the records written so far. */
void commit_want_written(struct lane *lane);

/* Call these around each flush, roll or frame. It covers all records written before it began, unless it fails. */
void commit_begun(struct lane *lane);
void commit_ended(struct lane *lane);

#endif
