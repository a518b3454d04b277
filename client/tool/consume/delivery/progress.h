/*
 * Moves and saves the checkpoint. The caller adds a record when it is written, or when its command has succeeded. A save flushes
 * standard output first. Without a checkpoint file these functions do nothing.
 *
 * Functions that return int return 0, or -1 after an error message.
 */
#ifndef CLIENT_PROGRESS_H
#define CLIENT_PROGRESS_H

#include "client/shared/output.h"
#include "client/tool/positions/checkpoint.h"
#include "client/tool/consume/delivery/reporter.h"

struct progress {
	struct checkpoint checkpoint;	/* its path is NULL without --checkpoint */
	struct checkpoint held;		/* only positions; see progress_hold */
	struct output *standard;	/* standard output */
	struct reporter *reporter;		/* gets each save; the caller starts it, and progress_close ends it; may be NULL */
	bool needs_flush;		/* the caller sets it when results have gone to standard output */
	bool flush_failed;		/* results may be lost: save nothing more */
	int64_t due_ns;			/* time of the next save; INT64_MAX: the file is current */
};

/* Call progress_close after progress_init, whatever follows. `path` may be NULL. progress_open returns an enum tool_exit. */
void progress_init(struct progress *progress, struct output *standard);
int progress_open(struct progress *progress, const char *path, const char *topic);
void progress_close(struct progress *progress);

/* Notes a start offset that does not come from the checkpoint. The next update saves it. */
int progress_start(struct progress *progress, int32_t partition, int64_t offset);

/* Moves the position past the record, and saves if that is due. The last skipped offset is a record of 0 bytes. */
int progress_add(struct progress *progress, int32_t partition, const struct lb_record *record);
/* Like progress_add, but the position moves only with progress_release, which also saves it. */
int progress_hold(struct progress *progress, int32_t partition, const struct lb_record *record);
int progress_release(struct progress *progress);
bool progress_is_held(const struct progress *progress, int32_t partition);

/* Saves moved positions once a second, or now if `at_once`. */
int progress_update(struct progress *progress, bool at_once);
/* The time to the next update; -1: none is needed. */
int progress_timeout_ms(const struct progress *progress);

#endif
