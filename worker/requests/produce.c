#include "worker/requests/produce.h"

#include <errno.h>

#include "common/bytes.h"
#include "common/record.h"
#include "worker/requests/shortage.h"
#include "worker/requests/stage.h"
#include "worker/requests/step.h"

enum {
	STAGED_WRITE_BYTES = 1024 * 1024,	/* so much is written at once, before the turn ends, while it is in the cache */
	STAGED_MAX_BYTES = 8 * 1024 * 1024,	/* behind a roll: then producers wait; one batch is always taken */
};

/* A record that fits a segment fits an answer. */
_Static_assert((int)RECORD_MAX_BYTES == (int)CODEC_FETCH_PAYLOAD_MAX, "the largest record and the largest answer");

static bool
too_large(const struct lane *lane, const struct codec_request *request)
{
	int64_t header = (int64_t)record_header_bytes(lane_format(lane));

	return request->largest_payload > record_max_payload(lane_format(lane)) ||
	    request->largest_payload + header > lane->topic->log.segment_bytes;
}

static size_t
encoded_bytes(const struct lane *lane, const struct codec_request *request)
{
	size_t payload = request->records_bytes - (size_t)request->record_count * 4;

	return payload + (size_t)request->record_count * record_header_bytes(lane_format(lane));
}

/* Header, sum and payload of each record, as they will stand in the file: the one copy that an append makes. */
static void
encode(uint8_t *to, enum record_format format, const struct codec_request *request)
{
	const uint8_t *from = request->records;

	for (int32_t i = 0; i < request->record_count; i++) {
		size_t size = bytes_get_u32(from);

		to = record_put(to, format, from + 4, size);
		from += 4 + size;
	}
}

/*
 * One batch is always taken. What is staged behind a roll is bounded, per lane and in all; then producers wait, until
 * less is staged than at that moment.
 */
static bool
room_to_stage(struct lane *lane, size_t bytes)
{
	struct worker *worker = lane->worker;

	if (stage_bytes(lane) + bytes > STAGED_MAX_BYTES)
		step(lane, JOB(APPEND));
	if (stage_bytes(lane) == 0 || (stage_bytes(lane) + bytes <= STAGED_MAX_BYTES &&
	    worker->staged_bytes + (int64_t)bytes <= worker->buffer_bytes))
		return true;
	worker->stalled_at_bytes = worker->staged_bytes;
	return false;
}

bool
produce_execute(struct client *client, struct lane *lane, const struct codec_request *request)
{
	size_t bytes = encoded_bytes(lane, request);
	bool refused = too_large(lane, request);
	struct reply *reply;
	uint8_t *to = NULL;

	if (!refused && lane->log != NULL) {
		if (!room_to_stage(lane, bytes))
			return false;
		to = stage_reserve(lane, bytes);
		if (to == NULL)
			shortage_note(lane, ENOMEM);
	}
	reply = client_add_reply(client, request, BOARD_PRODUCE);
	if (reply == NULL) {
		client_abort(client);
		return true;
	}
	if (to == NULL) {
		client_answer(lane->worker, reply, refused ? CODEC_RECORD_TOO_LARGE : CODEC_STORAGE_FAILURE);
		return true;
	}
	encode(to, lane_format(lane), request);
	lane->staged_tail += bytes;
	lane->worker->staged_bytes += (int64_t)bytes;
	reply->staged_bytes = bytes;
	reply->queued = true;
	reply_queue_append(&lane->to_write, reply);
	lane_wake(lane, JOBS_OF_WRITING);
	if (stage_bytes(lane) >= STAGED_WRITE_BYTES)
		step(lane, JOB(APPEND));
	return true;
}
