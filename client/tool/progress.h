/*
 * Decides when a record counts as read, and saves the checkpoint. A record is pending until its last byte has left the
 * output, including a pipe. Without a checkpoint file these functions do nothing.
 *
 * Functions that return int return 0, or -1 after an error message.
 */
#ifndef CLIENT_PROGRESS_H
#define CLIENT_PROGRESS_H

#include "client/shared/output.h"
#include "client/tool/checkpoint.h"

struct progress {
	struct checkpoint checkpoint;	/* its path is NULL without --checkpoint */
	struct output *output;
	struct pending_record *pending;	/* oldest first */
	size_t count, capacity;
	bool unsaved;			/* the checkpoint differs from its file */
	bool flush_failed;		/* output may be lost: save nothing more */
	int64_t due_ns;			/* time of the next save; INT64_MAX: nothing is pending or unsaved */
};

/* path may be NULL. Returns an enum tool_exit; call progress_close in any case. */
int progress_open(struct progress *progress, const char *path, const char *topic, struct output *output);
void progress_close(struct progress *progress);

/* Notes a start offset that does not come from the checkpoint. The next update saves it. */
int progress_start(struct progress *progress, int32_t partition, int64_t offset);
/* Notes the record that was just put into the output, or the last skipped offset as a record of 0 bytes. */
int progress_add(struct progress *progress, int32_t partition, const struct lb_record *record);
/* Moves the positions past the records that were read. Saves them once a second, or now if `at_once`. */
int progress_update(struct progress *progress, bool at_once);
/* Waits until the pipe is empty, or its reader is gone or stalled; then saves. */
int progress_finish(struct progress *progress);

#endif
