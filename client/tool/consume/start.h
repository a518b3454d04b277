/*
 * Decides where a consumer starts in each partition, and keeps that start with its fingerprint.
 *
 *   the checkpoint has a position     at that position
 *   it lacks only this partition      at offset 0, so that removed records are a gap; after a run with -p, at the log start
 *   it is new, or there is none       as --from or --since says
 *
 * Only --from earliest and --from OFFSET replace a saved position. A first start notes its fixed --since; see backfill.h.
 * Functions that return int return 0, or -1 after an error message.
 */
#ifndef CLIENT_START_H
#define CLIENT_START_H

#include "client/tool/consume/delivery/progress.h"
#include "client/tool/cli/options.h"
#include "client/tool/positions/fingerprint.h"

struct start {
	/* The caller sets these, and zeroes the rest. */
	const struct options *options;
	const char *topic;
	const char *selection;		/* NULL: all partitions */
	struct progress *progress;

	struct lb_subscription *subscription;
	bool resumes;			/* from a checkpoint that has positions */
	bool has_read_all;		/* the checkpoint lacks only partitions that were added since its last run */
	bool has_noted_since;
	int32_t first_count;		/* of the topic's partitions at a new checkpoint's first run; otherwise 0 */
	int32_t loaded;			/* calls of start_load */
	int32_t unkept;			/* those less the calls of start_keep; with --since, only a failed start leaves any */
	struct fingerprint_request *requests;	/* the starts that still lack their fingerprints */
	size_t request_count, request_capacity;
};

/* Sets the start in the options of the subscription. Call it first. */
void start_choose(struct start *start, struct lb_subscription_options *how);
/* Gives the new subscription its times. */
void start_attach(struct start *start, struct lb_subscription *subscription);

/* For checkpoints.load. Returns the partition's next offset, -1 if the options decide, or -2 after an error message. */
int64_t start_load(struct start *start, int32_t partition);
/* Keeps the offset that the options gave, so that a follower that is killed before its first record starts there again. */
int start_keep(struct start *start, int32_t partition, int64_t offset);
/* Fetches the fingerprints of the starts that were kept since the last call. Call it outside the subscription's callbacks. */
void start_take_fingerprints(struct start *start);

/* Keeps the starts that a first run with --since has not reached, because the next run ignores --since. Frees the rest. */
int start_finish(struct start *start);

#endif
