#include "worker/requests/rolling.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "worker/requests/append.h"
#include "worker/requests/flush.h"
#include "worker/requests/retain.h"
#include "worker/requests/stage.h"

enum { ROLL_AGAIN_NS = CLOCK_NS_PER_S };	/* delay before a failed roll by age is retried */

static void
run_roll(struct job *job)
{
	partition_roll_run(LANE_OF(job, job)->roll);
}

/*
 * Refuses the batch that the roll was to write. If there was none, refuses all batches that need the new segment, because each
 * would fail on the same full disk.
 */
static void
roll_failed(struct lane *lane, bool with_batch, int error)
{
	const struct reply *first = lane->to_write.first;

	if (partition_failed(lane->log)) {
		board_add(&lane->worker->counters->fsync_failures, 1);
		lane_report(lane, BOARD_ROLL, error, "cannot begin a new segment", "check the disk");
	} else {
		lane_report(lane, BOARD_ROLL, error, "cannot begin a new segment",
		    "waiting records are refused, and the next write tries again");
	}
	lane->trim.roll_error = error;
	lane->roll_again_ns = lane->worker->now_ns + ROLL_AGAIN_NS;
	if (with_batch)
		stage_refuse_for_error(lane, 1, error);
	else if (first != NULL && partition_fit(lane->log, (int64_t)first->staged_bytes) == PARTITION_ROLL)
		stage_refuse_for_error(lane, SIZE_MAX, error);
}

static void
roll_done(struct job *job)
{
	struct lane *lane = LANE_OF(job, job);
	bool with_batch = lane->roll_batch != NULL;
	int error = partition_roll_finish(lane->log, lane->roll) == 0 ? 0 : errno;

	lane->roll = NULL;
	free(lane->roll_batch);
	lane->roll_batch = NULL;
	if (error != 0)
		roll_failed(lane, with_batch, error);
	else if (with_batch)
		append_assign_offsets(lane, 1, lane->to_write.first->record_count, (int64_t)lane->to_write.first->staged_bytes);
	if (error == 0)
		retain_rolled(lane);
	flush_ended(lane);
}

/*
 * Begins a roll for a first staged batch that is larger than a segment, and gets segments of its own. Copies the batch, because
 * the stage may move while the job runs.
 */
static struct partition_roll *
roll_with_batch(struct lane *lane)
{
	struct reply *first = lane->to_write.first;
	struct partition_roll *roll;

	lane->roll_batch = malloc(first->staged_bytes);
	if (lane->roll_batch == NULL)
		return NULL;
	memcpy(lane->roll_batch, lane->staged + lane->staged_head, first->staged_bytes);
	roll = partition_roll_begin(lane->log, lane->roll_batch, first->staged_bytes, first->record_count);
	if (roll == NULL) {
		int error = errno;

		free(lane->roll_batch);
		lane->roll_batch = NULL;
		errno = error;
	}
	return roll;
}

void
rolling_start(struct lane *lane, bool alone)
{
	if (!flush_write_held(lane))
		return;
	lane->roll = alone ? roll_with_batch(lane) : partition_roll_begin(lane->log, NULL, 0, 0);
	if (lane->roll == NULL) {
		roll_failed(lane, alone, errno);
		return;
	}
	flush_begun(lane);
	lane->job = (struct job){ run_roll, roll_done, NULL };
	jobs_submit(lane->worker->jobs, &lane->job);
}

int64_t
rolling_due_ns(const struct lane *lane)
{
	int64_t due_ns = lane->log == NULL ? INT64_MAX : partition_roll_due_ns(lane->log);

	return due_ns > lane->roll_again_ns ? due_ns : lane->roll_again_ns;
}

void
rolling_start_due(struct lane *lane)
{
	if (rolling_due_ns(lane) <= lane->worker->now_ns && rules_may_start(lane, JOB_AGE_ROLL))
		rolling_start(lane, false);
	lane_wake_at(lane, rolling_due_ns(lane));
}
