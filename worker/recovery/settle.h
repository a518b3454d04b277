/* Gives a recovered log its final files, and makes them durable. Each function returns 0, or -1 with the reason. */
#ifndef WORKER_SETTLE_H
#define WORKER_SETTLE_H

#include "worker/recovery/recovery_state.h"

/* Creates the first segment of a new log, as r->active. */
int settle_new_log(struct recovery *r);

/*
 * With write_mode = mapped, gives the active file its full size; if that fails, the log can be read, and the upkeep before the next
 * append says why. Removes zeros that are of no use, and those that were read past the page cache, which may show something else.
 */
int settle_size(struct recovery *r);

/* Flushes the active segment and the names. A process that died may have left pages that no flush has reached. */
int settle_flush(struct recovery *r);

/* Removes leftover files, calls settle_flush unless the log is as it was left, and then writes or flushes the manifest. */
int settle_directory(struct recovery *r);

#endif
