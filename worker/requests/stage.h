/* The stage: a partition's encoded batches that are not written yet, and their replies. */
#ifndef WORKER_STAGE_H
#define WORKER_STAGE_H

#include "worker/requests/lane.h"

static inline size_t
stage_bytes(const struct lane *lane)
{
	return lane->staged_tail - lane->staged_head + lane->lent_bytes;
}

/* The offset of the next batch, if all staged batches are written. The log must be open. */
static inline int64_t
stage_end(const struct lane *lane)
{
	return partition_log_end(lane->log) + lane->staged_records;
}

/* Call once at the start: makes malloc reuse the memory of large stages. */
void stage_prepare_heap(void);

/* Returns room for `size` bytes at the tail, or NULL without memory. */
uint8_t *stage_reserve(struct lane *lane, size_t size);

/* Adds to the staged bytes of the worker and of the disk, for a batch that pace_admit has let in. */
void stage_count(struct lane *lane, int64_t bytes);
/* Gives up the buffer if no batch is staged. The worker keeps some small ones as spares for all its partitions. */
void stage_release(struct lane *lane);
void stage_free_spares(struct worker *worker);

/*
 * Returns the first `bytes` staged bytes for an append. They stay in place until stage_take_back; batches that arrive
 * meanwhile go into another buffer. The caller removes the lent batches before stage_take_back.
 */
const uint8_t *stage_lend(struct lane *lane, size_t bytes);
void stage_take_back(struct lane *lane);

/* Removes the first batch. The caller owns its reply. */
struct reply *stage_pop(struct lane *lane);

/* Answers the refused conditional batches whose cause readers can see now. */
void stage_answer_refusals(struct lane *lane);

/* Schedules the producers that wait for room in a stage. */
void stage_resume_producers(struct worker *worker);

/*
 * Answers the first `batches` batches (SIZE_MAX: all), all up to the last conditional one, and the waiting refusals with
 * STORAGE_FAILURE. Does nothing while an append runs: if the partition has failed, the end of that append removes its records from
 * the file and then refuses all batches.
 */
void stage_refuse(struct lane *lane, size_t batches);
/* Like stage_refuse, and publishes the shortage that the errno `error` means. */
void stage_refuse_for_error(struct lane *lane, size_t batches, int error);
/* Like stage_refuse_for_error, and logs and counts a failed write. */
void stage_refuse_write(struct lane *lane, size_t batches, int error);

#endif
