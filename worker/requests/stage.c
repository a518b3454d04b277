#include "worker/requests/stage.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "worker/requests/shortage.h"

enum {
	/* The first buffer is small, because thousands of partitions may each stage one record in a turn. */
	STAGED_FIRST_BYTES = 1024,
	/* Larger buffers are freed, so an idle worker keeps at most 1 MiB. */
	STAGED_SPARE_BYTES = 16 * 1024,
	/* Below this size a buffer grows in larger steps, because each step may copy it. */
	STAGED_LARGE_BYTES = 1024 * 1024,
};

/*
 * glibc shrinks the heap when it has twice as much free as the largest block ever freed. Two alternating buffers pass that limit
 * again and again, and their page faults cost a sixth of the worker's time. mallopt would fix the limit, also for larger frames.
 */
void
stage_prepare_heap(void)
{
	void *volatile block = malloc((size_t)3 * STAGED_LARGE_BYTES);

	free(block);
}

static void
free_unless_lent(struct lane *lane)
{
	if (lane->staged != lane->lent)
		free(lane->staged);
}

/* Moves the batches that are not lent into a new buffer with room for `size` more bytes. */
static int
replace_buffer(struct lane *lane, size_t size)
{
	size_t capacity = lane->staged_capacity == 0 ? STAGED_FIRST_BYTES : lane->staged_capacity;
	size_t kept = lane->staged_tail - lane->staged_head;
	bool grows = lane->staged_head == 0;	/* then no part of the buffer is lent */
	uint8_t *bytes;

	while (capacity - kept < size)
		capacity *= capacity < STAGED_LARGE_BYTES ? 4 : 2;
	bytes = realloc(grows ? lane->staged : NULL, capacity);
	if (bytes == NULL)
		return -1;
	if (!grows) {
		memcpy(bytes, lane->staged + lane->staged_head, kept);
		free_unless_lent(lane);
	}
	lane->staged = bytes;
	lane->staged_capacity = capacity;
	lane->staged_head = 0;
	lane->staged_tail = kept;
	return 0;
}

static void
take_spare(struct lane *lane)
{
	struct spare_buffer spare = lane->worker->spares[--lane->worker->spare_count];

	lane->staged = spare.bytes;
	lane->staged_capacity = spare.capacity;
}

/* The buffer is still lent if a failed append releases the stage. */
static bool
may_become_spare(const struct lane *lane)
{
	return lane->staged != lane->lent && lane->staged_capacity <= STAGED_SPARE_BYTES &&
	    lane->worker->spare_count < WORKER_SPARES_MAX;
}

uint8_t *
stage_reserve(struct lane *lane, size_t size)
{
	if (lane->staged_capacity == 0 && lane->worker->spare_count > 0)
		take_spare(lane);
	if ((lane->staged == lane->lent || lane->staged_capacity - lane->staged_tail < size) && replace_buffer(lane, size) == -1)
		return NULL;
	return lane->staged + lane->staged_tail;
}

void
stage_release(struct lane *lane)
{
	struct worker *worker = lane->worker;

	if (lane->staged == NULL || lane->to_write.first != NULL)
		return;
	if (may_become_spare(lane))
		worker->spares[worker->spare_count++] = (struct spare_buffer){ lane->staged, lane->staged_capacity };
	else
		free_unless_lent(lane);
	lane->staged = NULL;
	lane->staged_head = lane->staged_tail = lane->staged_capacity = 0;
}

void
stage_free_spares(struct worker *worker)
{
	while (worker->spare_count > 0)
		free(worker->spares[--worker->spare_count].bytes);
}

const uint8_t *
stage_lend(struct lane *lane, size_t bytes)
{
	lane->lent = lane->staged;
	lane->lent_bytes = bytes;
	lane->staged_head += bytes;
	return lane->staged + lane->staged_head - bytes;
}

void
stage_take_back(struct lane *lane)
{
	if (lane->lent != lane->staged)
		free(lane->lent);
	lane->lent = NULL;
}

void
stage_count(struct lane *lane, int64_t bytes)
{
	lane->worker->staged_bytes += bytes;
	lane->pace.disk->backlog.staged_bytes += bytes;
}

struct reply *
stage_pop(struct lane *lane)
{
	struct reply *reply = reply_queue_pop(&lane->to_write);

	if (lane->lent_bytes > 0) {
		lane->lent_bytes -= reply->staged_bytes;
	} else {
		lane->staged_head += reply->staged_bytes;
		index_draft_discard(&lane->draft);
	}
	lane->staged_records -= reply->record_count;
	stage_count(lane, -(int64_t)reply->staged_bytes);
	return reply;
}

void
stage_resume_producers(struct worker *worker)
{
	worker->stalled_at_bytes = 0;
	client_resume_all(worker);
}

/* Returns the number of batches up to and including the last conditional one. */
static size_t
count_through_conditional(const struct lane *lane)
{
	size_t seen = 0, count = 0;

	for (const struct reply *reply = lane->to_write.first; reply != NULL; reply = reply->next) {
		seen++;
		if (reply->conditional)
			count = seen;
	}
	return count;
}

void
stage_refuse(struct lane *lane, size_t batches)
{
	if (lane->append_batches > 0)
		return;
	/* The offset of a conditional batch depends on the batches before it, so it is refused with them. */
	batches = MAX(batches, count_through_conditional(lane));
	while (batches-- > 0 && lane->to_write.first != NULL)
		lane_answer(lane, stage_pop(lane), CODEC_STORAGE_FAILURE);
	/* The records for which a refusal waits may never appear. */
	while (lane->to_refuse.first != NULL)
		lane_answer(lane, reply_queue_pop(&lane->to_refuse), CODEC_STORAGE_FAILURE);
}

void
stage_answer_refusals(struct lane *lane)
{
	while (lane->to_refuse.first != NULL && lane->to_refuse.first->end_offset <= partition_visible_end(lane->log))
		lane_answer(lane, reply_queue_pop(&lane->to_refuse), CODEC_OFFSET_MISMATCH);
}

void
stage_refuse_for_error(struct lane *lane, size_t batches, int error)
{
	if (lane->to_write.first != NULL && !partition_failed(lane->log))
		shortage_note(lane, error);
	stage_refuse(lane, batches);
}

void
stage_refuse_write(struct lane *lane, size_t batches, int error)
{
	lane_report(lane, BOARD_WRITE, error, "cannot write", "records are refused until the disk accepts writes again");
	stage_refuse_for_error(lane, batches, error);
}
