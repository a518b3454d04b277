/*
 * Decides when a record counts as read, and saves the checkpoint. A record is pending until it is written, or until the reader of
 * a pipe has come back for more. The newest record enters a pipe only when that is empty, so the reader takes it alone, and
 * thereby confirms all others. Without a checkpoint file these functions only flush the output.
 *
 * Functions that return int return 0, or -1 after an error message.
 */
#ifndef CLIENT_PROGRESS_H
#define CLIENT_PROGRESS_H

#include "client/shared/output.h"
#include "client/tool/checkpoint.h"
#include "client/tool/delivery/drain.h"

struct progress {
	struct checkpoint checkpoint;	/* its path is NULL without --checkpoint */
	struct output *output;
	struct drain drain;
	int64_t end_bytes;		/* the output position after the newest record */
	struct pending_record *pending;	/* oldest first */
	size_t count, capacity;
	bool unsaved;			/* the checkpoint differs from its file */
	bool command_wrote;		/* to the file of standard output, which the next save flushes */
	bool flush_failed;		/* output may be lost: save nothing more */
	int64_t due_ns;			/* time of the next save; INT64_MAX: nothing is pending or unsaved */
};

/* path may be NULL; the output is open. Returns an enum tool_exit; call progress_close in any case. */
int progress_open(struct progress *progress, const char *path, const char *topic, struct output *output);
void progress_close(struct progress *progress);

/* Notes a start offset that does not come from the checkpoint. The next update saves it. */
int progress_start(struct progress *progress, int32_t partition, int64_t offset);
/* Notes the record that was just put into the output, or the last skipped offset as a record of 0 bytes. */
int progress_add(struct progress *progress, int32_t partition, const struct lb_record *record);
/* Flushes the output, and moves the positions past the records that were read. Saves them once a second, or now if `at_once`. */
int progress_update(struct progress *progress, bool at_once);
/* An update while more records follow: the newest one stays in the buffer, unless it was released. */
int progress_flush(struct progress *progress);

/* Lets the next write include the record that is held back. Call it only if the pipe is empty, or another record follows. */
void progress_release(struct progress *progress);
/* The time to the next update; -1: none is needed. */
int progress_timeout_ms(const struct progress *progress);
/*
 * Waits until the reader of a pipe has taken all or is gone, or has stalled after a signal; then saves. If `ended`, the run has
 * no more records for the reader, so the last one counts when it is taken.
 */
int progress_finish(struct progress *progress, bool ended);

#endif
