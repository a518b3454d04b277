#include "worker/requests/append.h"

#include <errno.h>

#include "worker/requests/fetch.h"
#include "worker/requests/flush.h"
#include "worker/requests/retain.h"
#include "worker/requests/shortage.h"
#include "worker/requests/stage.h"

enum {
	LONG_WRITE_BYTES = 256 * 1024,	/* a write of this size delays other partitions by 0.1 ms or more */
	LONG_FLUSH_BYTES = 1024 * 1024,
};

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

	lane_publish(lane);
	pace_count(lane);
	shortage_note_write(lane, bytes);
	count_produced(lane, records, bytes);
	while (batches-- > 0) {
		struct reply *reply = stage_pop(lane);

		end_offset += reply->record_count;
		reply->end_offset = end_offset;
		if (waits_for_force(lane, reply) && end_offset > durable_end) {
			reply_queue_append(&lane->to_force, reply);
			gather_note_request(&lane->worker->journaling.gather);
		} else {
			lane_answer(lane, reply, CODEC_NONE);
		}
	}
	commit_written(lane);
	if (partition_wants_point(lane->log))
		commit_want_written(lane);
	stage_answer_refusals(lane);
	fetch_wake_visible(lane);
	retain_appended(lane);
}

/* Returns false if the log has failed instead. */
static bool
begin_append(struct lane *lane)
{
	struct segment_append *append = &lane->append;
	size_t room = (size_t)partition_room(lane->log), batches = 0;

	*append = (struct segment_append){ 0 };
	for (struct reply *r = lane->to_write.first; r != NULL && append->bytes + r->staged_bytes <= room; r = r->next) {
		append->bytes += r->staged_bytes;
		append->count += r->record_count;
		batches++;
	}
	append->is_held = partition_may_hold(lane->log, append->bytes, lane->worker->block_bytes);
	if (!append->is_held && !flush_write_held(lane))
		return false;
	lane->append_batches = batches;
	/* The index draft and the stage end with the same batch, so they cover the same records if their sizes are equal. */
	if (append->bytes == stage_bytes(lane) && append->bytes == (size_t)lane->draft.end.position)
		append->draft = &lane->draft;
	append->records = stage_lend(lane, append->bytes);
	fetch_keep_recent(lane);
	partition_append_begin(lane->log, append);
	index_draft_restart(&lane->draft, &append->index, append->segment->bytes + (int64_t)append->bytes);
	return true;
}

static void
finish_append(struct lane *lane)
{
	size_t batches = lane->append_batches;
	bool failed_meanwhile = partition_failed(lane->log);
	int error = partition_append_finish(lane->log, &lane->append) == 0 ? 0 : errno;

	worker_end_disk_call(lane->worker);
	lane->append_batches = 0;
	if (error == 0) {
		append_assign_offsets(lane, batches, lane->append.count, (int64_t)lane->append.bytes);
	} else if (failed_meanwhile) {
		stage_refuse(lane, SIZE_MAX);
	} else if (partition_failed(lane->log)) {
		lane_count_error(lane, BOARD_WRITE);
		flush_fail_partition(lane);
	} else {
		stage_refuse_write(lane, batches, error);
	}
	stage_take_back(lane);
}

static void
run_append(struct job *job)
{
	segment_append_run(&LANE_OF(job, append_job)->append);
}

static void
append_done(struct job *job)
{
	struct lane *lane = LANE_OF(job, append_job);

	worker_begin_disk_call(lane->worker);	/* a failed append truncates the file */
	finish_append(lane);
	lane_wake(lane, JOBS_OF_WRITING);
	/* Resume waiting producers even if other partitions have staged more meanwhile. */
	if (lane->worker->stalled_at_bytes > 0)
		stage_resume_producers(lane->worker);
}

/*
 * A job costs two wake-ups and a cold cache, so a large write stays in the loop while no other partition is written. But any
 * write can block during write-back of its file: ext4 holds the lock of the file's block map while it allocates blocks.
 */
static bool
may_take_long(const struct lane *lane)
{
	bool delays_others = lane->append.bytes >= LONG_WRITE_BYTES && lane->worker->last_appended != lane;

	return delays_others || (lane->upkeep_running && lane->upkeep.write_back_bytes > 0) ||
	    (lane->barrier.segment != NULL && partition_unflushed_bytes(lane->log) >= LONG_FLUSH_BYTES);
}

/*
 * Returns true if the append may run on a thread. In a mapped log it may not, because even a large append may need the mapping,
 * which an upkeep job could replace meanwhile. It must not wait for a thread, or take the last one, which the journal needs. It
 * also stays in the loop when a roll by age is due, because that roll cannot start while an append runs.
 */
static bool
may_use_thread(const struct lane *lane)
{
	return lane->append.mapping == NULL && jobs_outstanding(lane->worker->jobs) < (size_t)lane->worker->threads - 1 &&
	    partition_roll_due_ns(lane->log) > lane->worker->now_ns;
}

void
append_staged(struct lane *lane)
{
	bool on_thread;

	if (!begin_append(lane))
		return;
	on_thread = !lane->append.is_held && may_take_long(lane) && may_use_thread(lane);
	lane->worker->last_appended = lane;
	if (on_thread) {
		lane->append_job = (struct job){ run_append, append_done, NULL };
		jobs_submit(lane->worker->jobs, &lane->append_job);
		return;
	}
	worker_begin_disk_call(lane->worker);
	segment_append_run(&lane->append);
	finish_append(lane);
}
