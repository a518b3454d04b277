/* Writes staged batches to the log and gives each batch its offset. */
#ifndef WORKER_APPEND_H
#define WORKER_APPEND_H

#include "worker/requests/lane.h"

/*
 * One write of as many staged batches as fit the active segment; the first one must fit. If it fails, these batches are refused.
 * A write that may take long runs on a thread and ends in a later turn.
 */
void append_staged(struct lane *lane);

/*
 * The first `batches` staged batches are now the last `records` records of the log. Publishes the watermark, then answers each
 * batch or queues it for the next flush, then wakes the readers.
 */
void append_assign_offsets(struct lane *lane, size_t batches, int64_t records, int64_t bytes);

#endif
