/*
 * Recovery: what the log in a directory is, after whatever has happened to it. Acts on the survey's verdict,
 * finds where the log ends, refuses a log that is not what the settings and the published watermark say, and only
 * then changes anything: removes, durably, what stands behind the end. Owns that order; knows nothing of a running
 * partition.
 *
 * Only the last segment is ever cut. Each step can be interrupted at any point and the whole be run again.
 */
#ifndef WORKER_RECOVERY_H
#define WORKER_RECOVERY_H

#include <stdint.h>

#include "worker/recovery/recovery_state.h"

/* Returns 0, or -1 with the reason in `why`; the log is then closed, and untouched unless a step of the cut failed. */
int recovery_run(struct recovery *r);

/*
 * Instead of recovery_run, for a log that cannot be recovered now: sets `active` and `index`, for readers, if the records reach
 * the offset `needed_end`. Changes no file.
 */
void recovery_look_for_readers(struct recovery *r, int64_t needed_end);

/*
 * The same for a log whose recovery lacks disk space. Finds the end as recovery_run does, and flushes the records before it and
 * the names. Returns 0, or -1: then `active` is NULL, and `short_of` is 0 if a flush has failed.
 */
int recovery_look_and_flush(struct recovery *r, int64_t needed_end);

#endif
