#include "worker/requests/step.h"

#include "worker/requests/append.h"
#include "worker/requests/flush.h"
#include "worker/requests/opening.h"
#include "worker/requests/retain.h"
#include "worker/requests/rolling.h"
#include "worker/requests/stage.h"
#include "worker/requests/upkeep_job.h"

/* Writes the staged batches, or starts the job that the first one must wait for. */
static void
write_lane(struct lane *lane)
{
	while (lane->to_write.first != NULL) {
		enum partition_fit fit;

		if (!rules_may_start(lane, JOB_APPEND))
			return;
		if (partition_failed(lane->log)) {
			stage_refuse(lane, SIZE_MAX);
			break;
		}
		fit = partition_fit(lane->log, (int64_t)lane->to_write.first->staged_bytes);
		switch (fit) {
		case PARTITION_FITS:
			append_staged(lane);
			break;
		case PARTITION_UNCUT:
			flush_start(lane);
			return;
		case PARTITION_AHEAD:
			upkeep_job_start(lane, (int64_t)stage_bytes(lane));
			return;
		case PARTITION_ROLL:
		case PARTITION_ALONE:
			if (!rules_may_start(lane, JOB_ROLL))
				return;
			rolling_start(lane, fit == PARTITION_ALONE);
		}
	}
	stage_release(lane);
}

/* Batches that gather during an append do not count: under a steady load, write-back would never start. */
static bool
has_waiting_batch(const struct lane *lane)
{
	return lane->to_write.first != NULL && lane->append_batches == 0;
}

/* A roll comes before a flush because it includes one. Upkeep yields to a waiting batch or roll, or it could starve them. */
void
step(struct lane *lane, unsigned jobs)
{
	if (lane->trim.phase != TRIM_IDLE)
		trim_step(lane);
	if (jobs & JOB(OPEN))
		opening_start_due(lane);
	if (jobs & JOB(SWAP))
		opening_swap(lane);
	pace_step(lane);
	if (lane->log == NULL)
		return;
	if (jobs & JOB(RETIRE))
		retain_start_due(lane);
	if (jobs & JOB(APPEND))
		write_lane(lane);
	if (jobs & JOB(AGE_ROLL))
		rolling_start_due(lane);
	if (jobs & JOB(FLUSH))
		journaling_flush_due(lane);
	if ((jobs & JOB(IDLE_UPKEEP)) && !has_waiting_batch(lane) && rolling_due_ns(lane) > lane->worker->now_ns)
		upkeep_job_start(lane, 0);
}

void
step_all(struct worker *worker, unsigned jobs)
{
	for (int32_t i = 0; i < worker->lane_count; i++)
		step(&worker->lanes[i], jobs);
}

static void
step_lanes(struct worker *worker)
{
	while (worker->woken != NULL) {
		struct lane *lane = worker->woken;
		unsigned jobs = lane->woken_for;

		worker->woken = lane->next_woken;
		lane->woken_for = 0;
		step(lane, jobs);
	}
}

/* A frame that is flushed in the loop wakes its lanes again. */
void
step_woken(struct worker *worker)
{
	do {
		step_lanes(worker);
		journaling_step(worker);
	} while (worker->woken != NULL);
	if (worker->staged_bytes < worker->stalled_at_bytes)
		stage_resume_producers(worker);
}

void
step_alarms(struct worker *worker)
{
	struct alarm *alarm;

	while ((alarm = alarm_take_due(&worker->alarms, worker->now_ns)) != NULL)
		step(LANE_OF(alarm, alarm), JOB(RETIRE) | JOB(AGE_ROLL) | JOB(FLUSH));
}
