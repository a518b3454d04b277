/*
 * A partition as requests see it: its log, its place on the board, the appends gathered in this turn, who waits for
 * the write, for a barrier, for a segment to be opened, for data. One lane per partition of the worker's group.
 */
#ifndef WORKER_LANE_H
#define WORKER_LANE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/message.h"
#include "worker/requests/backoff.h"
#include "worker/requests/commit.h"
#include "worker/requests/find.h"
#include "worker/requests/client.h"
#include "worker/requests/hold.h"
#include "worker/requests/jobs.h"
#include "worker/requests/location.h"
#include "worker/requests/pace.h"
#include "worker/requests/rules.h"
#include "worker/requests/trim.h"
#include "worker/storage/partition.h"
#include "worker/storage/retention.h"
#include "worker/storage/tail.h"
#include "worker/storage/segment.h"
#include "worker/requests/worker.h"

struct reply_queue {
	struct reply *first, *last;
};

/* How far a pass over all logs has come with this one. */
enum lane_passage {
	LANE_FORCED_TO,		/* it is to be forced up to passage_end */
	LANE_POINT_STORED,	/* its recovery point is being stored */
	LANE_PASSED,
};

struct lane {
	struct worker *worker;
	const struct topic *topic;
	int32_t number;
	char name[TOPICS_DIRECTORY_BYTES];	/* "<topic>-<partition>" */
	struct partition *log;			/* NULL: closed; it may have failed */
	struct board_partition *slot;
	unsigned woken_for;			/* jobs that the next step checks; 0 = not in worker->woken */
	struct lane *next_woken;
	struct alarm alarm;			/* see lane_wake_at */

	/* Opening the log, see opening.h. */
	bool opening;			/* a job is under way */
	bool was_open;			/* in this process, so it needs no inherited journal */
	struct partition *opened;	/* not NULL: takes the place of the failed `log` when that has no job under way */
	struct backoff backoff;
	struct log_limit opening_limit;
	struct location_lane location;

	/* Appends on their way to the file. */
	uint8_t *staged;		/* records as they stand on disk, whole batches */
	size_t staged_head, staged_tail, staged_capacity;
	struct reply_queue to_write;	/* a reply for each staged batch */
	int64_t staged_records;		/* in those batches */
	struct index_draft draft;	/* of the batches staged since the last append began */
	uint8_t *lent;			/* the buffer that the running append reads, or NULL; see stage_lend */
	size_t lent_bytes;
	struct job append_job;
	struct segment_append append;
	struct pace pace;
	size_t append_batches;		/* the first ones of to_write; 0 = no append is running */

	/* Barriers and rolls: one at a time. */
	struct commit commit;
	struct reply_queue to_force;	/* by end offset */
	struct reply_queue to_refuse;	/* conditional batches, each until the records before its end_offset are visible */
	struct job job;
	struct partition_barrier barrier;
	bool flush_queued;		/* in worker->flush_queue */
	STAILQ_ENTRY(lane) flush_turn;
	struct journaling_lane journal;
	struct partition_roll *roll;	/* NULL: the job under way, if any, is the barrier */
	uint8_t *roll_batch;		/* the batch larger than a segment that the roll carries, or NULL */
	int64_t roll_again_ns;		/* no roll by age before: the last one has failed */

	enum lane_passage passage;	/* see drain.h */
	int64_t passage_end;

	/* Looking after the active segment: beside barriers, never beside a roll. */
	struct job upkeep_job;
	struct partition_upkeep upkeep;
	bool upkeep_running;
	bool upkeep_awaited;		/* what is staged waits for it: it must have room made */

	/* Retention. */
	int64_t check_ns;		/* when it is looked for segments to remove */
	int64_t remove_ns;		/* no file is removed before */
	bool retire_queued;		/* in worker->retire_queue */
	STAILQ_ENTRY(lane) retire_turn;
	struct job retire_job;
	struct partition_retire *retire;	/* NULL: none is under way */
	bool sparing, sparing_reported;	/* the oldest segment is PARTITION_SPARED */
	int64_t removed_segments, removed_bytes;	/* taken out of the log since that was last logged, */
	int64_t removed_told_ns;	/* which it is not again before then */
	struct trim trim;
	int64_t resumed_ns;		/* the first write that succeeded after the last refusal; 0: none */

	/* Readers. */
	struct holds holds;
	int64_t start_moved_ns;		/* when the log start last moved; 0 = not in this process */
	bool followed;			/* a FETCH that may wait has been near the end of the log */
	bool keeps_recent;		/* in worker->recent */
	int64_t visible_bytes;		/* of the log, as its waiting readers know */
	struct job load_job;
	struct client_list load_queue;	/* FETCHes that wait for a load; empty unless one runs */
	struct find find;
	struct partition_load *load;	/* NULL: none is under way */
	bool load_stores_nothing;	/* and so the log can be another's while it runs */

	struct log_limit log_limits[BOARD_OPERATION_COUNT];	/* what goes wrong with this partition */
};

#define LANE_OF(pointer, member) ((struct lane *)((char *)(pointer) - offsetof(struct lane, member)))

static inline enum record_format
lane_format(const struct lane *lane)
{
	return (enum record_format)lane->topic->log.record_format;
}

static inline bool
lane_writable(const struct lane *lane)
{
	return lane->log != NULL && !partition_failed(lane->log);
}

/* Returns whether the lane's log has failed by a move, perhaps in an earlier worker. */
static inline enum board_move
lane_find_move(const struct lane *lane)
{
	if (atomic_load_explicit(&lane->slot->state, memory_order_acquire) != BOARD_FAILED)
		return BOARD_NOT_MOVED;
	return (enum board_move)atomic_load_explicit(&lane->slot->move, memory_order_relaxed);
}

/* Returns true if this worker's journal has records that are not flushed in the lane's segment. */
static inline bool
lane_needs_journal(const struct lane *lane)
{
	return lane->log != NULL && lane->journal.entry.end_offset > partition_flushed_end(lane->log);
}

/* Queues the lane for step_woken. `jobs`: the JOB() bits of what may be due now. */
static inline void
lane_wake(struct lane *lane, unsigned jobs)
{
	if (lane->woken_for == 0) {
		lane->next_woken = lane->worker->woken;
		lane->worker->woken = lane;
	}
	lane->woken_for |= jobs;
}

/*
 * Wakes the lane for its timed jobs at `due_ns` or earlier; each job then asks again for its own time. Ignores a past time:
 * that work waits for the end of a running job.
 */
static inline void
lane_wake_at(struct lane *lane, int64_t due_ns)
{
	if (due_ns > lane->worker->now_ns)
		alarm_set(&lane->worker->alarms, &lane->alarm, due_ns);
}

/* Makes the next step look for segments to remove. */
static inline void
lane_check_retention(struct lane *lane)
{
	lane->check_ns = lane->worker->now_ns;
	lane_wake(lane, JOB(RETIRE));
}

/* Answers a PRODUCE that has left the lane's queues. */
static inline void
lane_answer(struct lane *lane, struct reply *reply, enum codec_error error)
{
	reply->queued = false;
	reply->high_watermark = partition_visible_end(lane->log);
	client_answer(lane->worker, reply, error);
}

/* Makes the lanes of this worker's group, all closed. Returns 0, or -1 with errno ENOMEM. */
int lane_create_all(struct worker *worker);
void lane_free_all(struct worker *worker);

/* Leaves word for the next start of how the logs end. All of them are forced, and no job is under way. */
void lane_leave_all(struct worker *worker);

/* Removes the inherited journals that no log needs, and logs why the others stay. Waits for the disk. */
void lane_sweep_journals(struct worker *worker);

/* Returns true if an inherited journal stays only until an open log has stored its recovery point. */
bool lane_awaits_sweep(const struct worker *worker);

/* Removes such journals as soon as it can. Call it every second. */
void lane_sweep_journals_again(struct worker *worker);

/*
 * Releases all logs for a replacement. No job may be running. Returns the number of items in `ends`, which needs room for
 * lane_count_ends. It omits a log that has failed or could not be opened, so the replacement recovers that one.
 */
int32_t lane_release_all(struct worker *worker, struct message_end *ends);
size_t lane_count_ends(const struct worker *worker);

/* Tells the board where the log stands. */
void lane_publish(struct lane *lane);

/* Counts an error of storage that has been told in the log. */
void lane_count_error(struct lane *lane, enum board_operation operation);

/* Counts an error of storage and says what it means for the operator, one line a while per partition. */
void lane_report(struct lane *lane, enum board_operation operation, int error, const char *what, const char *advice);

void reply_queue_append(struct reply_queue *queue, struct reply *reply);
struct reply *reply_queue_pop(struct reply_queue *queue);

#endif
