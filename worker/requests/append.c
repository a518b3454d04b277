#include "worker/requests/append.h"

#include <errno.h>

#include "worker/requests/fetch.h"
#include "worker/requests/flush.h"
#include "worker/requests/shortage.h"
#include "worker/requests/stage.h"

static void
count_produced(struct lane *lane, int64_t records, int64_t bytes)
{
	board_add(&lane->slot->produced_records, records);
	board_add(&lane->slot->produced_bytes, bytes - records * (int64_t)record_header_bytes(lane_format(lane)));
}

/* With visibility = durable, even the producer does not see an offset that a power cut could take back. */
static bool
waits_for_force(const struct lane *lane, const struct reply *reply)
{
	return reply->ack == CODEC_ACK_FORCED || lane->topic->log.visibility == LOG_VISIBLE_DURABLE;
}

void
append_assign_offsets(struct lane *lane, size_t batches, int64_t records, int64_t bytes)
{
	int64_t durable_end = partition_durable_end(lane->log);
	int64_t end_offset = partition_log_end(lane->log) - records;
	bool wanted = false;

	lane_publish(lane);
	shortage_clear(lane);
	count_produced(lane, records, bytes);
	while (batches-- > 0) {
		struct reply *reply = stage_pop(lane);

		end_offset += reply->record_count;
		reply->end_offset = end_offset;
		if (waits_for_force(lane, reply) && end_offset > durable_end) {
			reply_queue_append(&lane->to_force, reply);
			wanted = true;
		} else {
			lane_answer(lane, reply, CODEC_NONE);
		}
	}
	if (end_offset > durable_end)
		commit_written(&lane->commit, end_offset, wanted, lane->worker->now_ns);
	else
		commit_written_durable(&lane->commit, durable_end);
	fetch_wake_visible(lane);
}

void
append_staged(struct lane *lane)
{
	int64_t room = partition_room(lane->log);
	int64_t bytes = 0, records = 0;
	size_t batches = 0;
	int result, error;

	for (struct reply *r = lane->to_write.first; r != NULL; r = r->next) {
		if (bytes + (int64_t)r->staged_bytes > room)
			break;
		bytes += (int64_t)r->staged_bytes;
		records += r->record_count;
		batches++;
	}
	worker_begin_disk_call(lane->worker);
	result = partition_append(lane->log, lane->staged + lane->staged_head, (size_t)bytes, (int32_t)records);
	error = errno;
	worker_end_disk_call(lane->worker);
	if (result == 0) {
		append_assign_offsets(lane, batches, records, bytes);
	} else if (partition_failed(lane->log)) {
		lane_count_error(lane, BOARD_WRITE);
		flush_fail_partition(lane);
	} else {
		stage_refuse_write(lane, batches, error);
	}
}
