#include "worker/requests/produce.h"

#include <errno.h>
#include <string.h>

#include "common/bytes.h"
#include "common/crc32c.h"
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

static size_t
find_max_payload(const struct lane *lane)
{
	int64_t bytes = topics_record_bytes(&lane->topic->log);

	return (size_t)(bytes < RECORD_MAX_BYTES ? bytes : RECORD_MAX_BYTES) - record_header_bytes(lane_format(lane));
}

static enum codec_error
check_batch(const struct lane *lane, struct codec_request request)
{
	if (codec_check_records(&request) != CODEC_NONE)
		return CODEC_CORRUPT_REQUEST;
	return (size_t)request.largest_payload > find_max_payload(lane) ? CODEC_RECORD_TOO_LARGE : CODEC_NONE;
}

static size_t
encoded_bytes(const struct lane *lane, const struct codec_request *request)
{
	size_t payload = request->records_bytes - (size_t)request->record_count * 4;

	return payload + (size_t)request->record_count * record_header_bytes(lane_format(lane));
}

/*
 * Checks, copies, checksums and indexes the records in one walk. Returns false if a record is malformed or too large. Writes at
 * most encoded_bytes() in either case.
 */
static bool
encode_batch(uint8_t *to, struct lane *lane, const struct codec_request *request)
{
	const uint8_t *from = request->records, *end = from + request->records_bytes;
	enum record_format format = lane_format(lane);
	size_t max_payload = find_max_payload(lane);
	struct index_mark at = lane->draft.end;

	/* Plain records are the same in the frame and in the file. */
	if (format == RECORD_PLAIN)
		memcpy(to, from, request->records_bytes);
	for (int64_t end_offset = at.offset + request->record_count; at.offset < end_offset; at.offset++) {
		size_t size = codec_payload_bytes(from, (size_t)(end - from));

		if (size == 0 || size > max_payload)
			return false;
		if (at.position >= lane->draft.index.due_position)
			index_draft_add(&lane->draft, at);
		if (format == RECORD_CRC32C) {
			memcpy(to, from, CODEC_LENGTH_BYTES);
			bytes_put_u32(to + CODEC_LENGTH_BYTES,
			    crc32c_copy(to + RECORD_HEADER_MAX_BYTES, from + CODEC_LENGTH_BYTES, size));
			to += RECORD_HEADER_MAX_BYTES + size;
		}
		from += CODEC_LENGTH_BYTES + size;
		at.position += (int64_t)(record_header_bytes(format) + size);
	}
	lane->draft.end = at;
	return from == end;
}

/* Returns why the batch cannot be staged, or CODEC_NONE. A failed log may reopen with another end, so it compares nothing. */
static enum codec_error
find_obstacle(const struct lane *lane, const struct codec_request *request)
{
	if (lane->worker->is_data_dir_replaced)
		return CODEC_STORAGE_FAILURE;
	if (!request->conditional)
		return lane->log == NULL ? CODEC_STORAGE_FAILURE : CODEC_NONE;
	if (!lane_writable(lane))
		return CODEC_STORAGE_FAILURE;
	return request->expected_offset == stage_end(lane) ? CODEC_NONE : CODEC_OFFSET_MISMATCH;
}

/*
 * Answers a batch that was not staged. A fault of the request takes precedence over the obstacle. After OFFSET_MISMATCH, a producer
 * reads the records that took its offset, and they may be its own. So that answer waits until they are visible.
 */
static void
refuse_batch(struct lane *lane, struct reply *reply, const struct codec_request *request, enum codec_error obstacle)
{
	enum codec_error error = check_batch(lane, *request);

	if (error == CODEC_NONE)
		error = obstacle;
	if (error == CODEC_NONE)
		shortage_note(lane, ENOMEM);
	index_draft_discard(&lane->draft);
	stage_release(lane);
	if (error == CODEC_OFFSET_MISMATCH && request->expected_offset < stage_end(lane)) {
		reply->end_offset = stage_end(lane);
		reply->queued = true;
		reply_queue_append(&lane->to_refuse, reply);
		stage_answer_refusals(lane);
	} else {
		client_answer(lane->worker, reply, error == CODEC_NONE ? CODEC_STORAGE_FAILURE : error);
	}
}

/* A larger write would leave the processor's cache, and the disk would be idle until it ends. */
static bool
is_next_append_full(const struct lane *lane)
{
	return lane->append_batches > 0 && stage_bytes(lane) - lane->lent_bytes >= STAGED_WRITE_BYTES;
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
	if (stage_bytes(lane) == 0 || (stage_bytes(lane) + bytes <= STAGED_MAX_BYTES && !is_next_append_full(lane) &&
	    worker->staged_bytes + (int64_t)bytes <= worker->buffer_bytes))
		return true;
	worker->stalled_at_bytes = worker->staged_bytes;
	return false;
}

bool
produce_execute(struct client *client, struct lane *lane, const struct codec_request *request)
{
	size_t bytes = encoded_bytes(lane, request);
	enum codec_error obstacle;
	struct reply *reply;
	uint8_t *to = NULL;

	/* Making room may refuse staged batches, so the comparison comes after it. */
	if (lane->log != NULL && !room_to_stage(lane, bytes))
		return false;
	obstacle = find_obstacle(lane, request);
	if (obstacle == CODEC_NONE) {
		if (!pace_admit(lane, bytes))
			return false;
		to = stage_reserve(lane, bytes);
	}
	reply = client_add_reply(client, request, BOARD_PRODUCE);
	if (reply == NULL) {
		client_abort(client);
		return true;
	}
	if (to == NULL || !encode_batch(to, lane, request)) {
		refuse_batch(lane, reply, request, obstacle);
		return true;
	}
	lane->staged_tail += bytes;
	lane->staged_records += request->record_count;
	stage_count(lane, (int64_t)bytes);
	/* A producer that repeats a refused batch must not show a rate. */
	roster_note_write(&client->ticket, lane->topic->first_number + lane->number,
	    board_reported_shortage(lane->slot) == BOARD_NO_SHORTAGE ? request->record_count : 0, lane->worker->now_ns);
	reply->staged_bytes = bytes;
	reply->conditional = request->conditional;
	reply->queued = true;
	reply_queue_append(&lane->to_write, reply);
	lane_wake(lane, JOBS_OF_WRITING);
	if (stage_bytes(lane) >= STAGED_WRITE_BYTES)
		step(lane, JOB(APPEND));
	return true;
}
