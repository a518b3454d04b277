#include "worker/requests/stage.h"

#include <stdlib.h>
#include <string.h>

#include "worker/requests/shortage.h"

enum { STAGED_FIRST_BYTES = 64 * 1024 };

uint8_t *
stage_reserve(struct lane *lane, size_t size)
{
	size_t capacity = lane->staged_capacity == 0 ? STAGED_FIRST_BYTES : lane->staged_capacity;
	uint8_t *bytes;

	if (lane->staged_head > 0 && lane->staged_capacity - lane->staged_tail < size) {
		memmove(lane->staged, lane->staged + lane->staged_head, stage_bytes(lane));
		lane->staged_tail -= lane->staged_head;
		lane->staged_head = 0;
	}
	while (capacity - lane->staged_tail < size)
		capacity *= 2;
	if (capacity != lane->staged_capacity) {
		bytes = realloc(lane->staged, capacity);
		if (bytes == NULL)
			return NULL;
		lane->staged = bytes;
		lane->staged_capacity = capacity;
	}
	return lane->staged + lane->staged_tail;
}

void
stage_release(struct lane *lane)
{
	free(lane->staged);
	lane->staged = NULL;
	lane->staged_head = lane->staged_tail = lane->staged_capacity = 0;
}

struct reply *
stage_pop(struct lane *lane)
{
	struct reply *reply = reply_queue_pop(&lane->to_write);

	lane->staged_head += reply->staged_bytes;
	lane->worker->staged_bytes -= (int64_t)reply->staged_bytes;
	return reply;
}

void
stage_refuse(struct lane *lane, size_t batches)
{
	while (batches-- > 0 && lane->to_write.first != NULL)
		lane_answer(lane, stage_pop(lane), CODEC_STORAGE_FAILURE);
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
