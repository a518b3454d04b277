/*
 * Finds where a log ends, and refuses one that does not fit its settings, its recovery point or the board. Changes no file.
 *
 * The scan begins at the recovery point if there is one that fits. After it, a torn write or a hole ends the log, and damage keeps
 * the log closed (hole.h). All before that point was flushed, so recovery neither looks for damage there nor cuts it.
 */
#ifndef WORKER_ENDING_H
#define WORKER_ENDING_H

#include "worker/recovery/recovery_state.h"
#include "worker/storage/scan.h"

/* What the active segment was found to be. */
struct ending {
	struct segment *segment;	/* NULL for a new log */
	int read_fd;		/* for reading it: past the page cache, or the segment's own */
	int64_t file_bytes;
	struct scan scan;
	struct index_taken index;
	bool as_left;		/* by a clean stop: nothing follows its end, and everything is flushed */
};

/* Fills the zeroed `tail`, and sets r->active unless the log is new. Returns 0, or -1 with the reason. ending_close must follow. */
int ending_find(struct recovery *r, struct ending *tail);
void ending_close(struct ending *tail);

/* After ending_find: refuses a released log that ends elsewhere than its worker has reported, as it does with a second writer. */
int ending_check_released(struct recovery *r);

#endif
