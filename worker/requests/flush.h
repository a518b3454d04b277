/* The flush job, the replies that wait for it, and what happens when it fails. commit.h decides when one is due. */
#ifndef WORKER_FLUSH_H
#define WORKER_FLUSH_H

#include "worker/requests/lane.h"

/* Starts a flush of everything written to the segment, if the rules allow it. */
void flush_start(struct lane *lane);

/* Starts the flush of the segment that commit_choose asks for, or sets the lane's alarm. Returns that choice. */
enum commit_way flush_start_due(struct lane *lane);

/* Makes a flush due for all written records. A worker that leaves or stops ignores this: it or its replacement flushes anyway. */
void flush_request_all(struct worker *worker);

/*
 * Writes the lane's held records (storage/tail.h), if it has any. Returns false if the log has failed by that. Its producers are
 * then refused, at the latest by flush_ended.
 */
bool flush_write_held(struct lane *lane);

/* Call these around every job that flushes the log. A roll is one. */
void flush_begun(struct lane *lane);
void flush_ended(struct lane *lane);

/*
 * The log has failed, and storage has logged why. Refuses every batch after the durable end, wakes all readers and schedules
 * a recovery (opening.h). A flush is never retried: it could report success for pages that the kernel has dropped.
 */
void flush_fail_partition(struct lane *lane);

#endif
