/*
 * Executes a TRIM for one partition: fixes the limit as an offset, seals the active segment if all of it lies below, and
 * hands the segments to retention's job. It answers when that job has flushed the log start and removed their files,
 * and the journals are wiped.
 */
#ifndef WORKER_TRIM_H
#define WORKER_TRIM_H

#include "common/channel.h"
#include "common/message.h"
#include "worker/requests/jobs.h"

struct lane;

enum trim_phase {
	TRIM_IDLE,
	TRIM_SEARCHING,		/* for the offset of a time */
	TRIM_SEALING,		/* waits for running jobs; appends are held, so that the active segment can be removed */
	TRIM_ROLLING,
	TRIM_REMOVING,
	TRIM_WIPING,		/* the journals may hold copies of the removed records */
	TRIM_REOPENING,		/* the removal may have freed the space that the log awaits */
};

/* A lane's trim. Zero-initialise. */
struct trim {
	enum trim_phase phase;
	bool apply, all;
	struct channel *channel;
	struct message_trimmed answer;
	struct job job;
	struct search *search;
	struct search *dated_search;	/* for the time as the clock showed it, if it has stepped since; may be NULL */
	int roll_error, remove_error;	/* errno, set by the lane's jobs */
	bool freed;			/* segments were removed since the last attempt to seal */
	int64_t until_ns;		/* the end of TRIM_REOPENING, or of the wait for a sweep */
};

/* The request is valid, and the lane has no trim. Queues the answer on `channel`, now or later. */
void trim_begin(struct lane *lane, const struct message_trim *request, struct channel *channel);

/* Advances a trim that is not idle. Call it before the lane's other jobs start. */
void trim_step(struct lane *lane);

#endif
