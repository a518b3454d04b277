#include "worker/requests/drain.h"

#include "worker/requests/flush.h"
#include "worker/requests/upkeep_job.h"

enum { POINTS_NS = CLOCK_NS_PER_S };	/* the longest wait for recovery points */

void
drain_begin_pass(struct worker *worker)
{
	worker->state = WORKER_LEAVING;
	worker->points_until_ns = worker->now_ns + POINTS_NS;
	for (int32_t i = 0; i < worker->lane_count; i++) {
		worker->lanes[i].passage = LANE_FORCED_TO;
		worker->lanes[i].passage_end = worker->lanes[i].log == NULL ? 0 : partition_log_end(worker->lanes[i].log);
	}
}

/* Long jobs end first, while clients are still served. The recovery point is skipped if other jobs leave no gap for it. */
static void
advance_pass(struct lane *lane)
{
	bool late = lane->worker->now_ns >= lane->worker->points_until_ns;

	if (!rules_may_start(lane, JOB_PASS))
		return;
	if (!lane_writable(lane)) {
		lane->passage = LANE_PASSED;
		return;
	}
	if (lane->passage == LANE_FORCED_TO && partition_flushed_end(lane->log) < lane->passage_end) {
		flush_start(lane);
	} else if (lane->passage == LANE_FORCED_TO && rules_may_start(lane, JOB_IDLE_UPKEEP)) {
		partition_ask_point(lane->log);
		upkeep_job_start(lane, 0);
		lane->passage = LANE_POINT_STORED;
	} else if (late) {
		lane->passage = LANE_PASSED;
	}
	/* If there was no recovery point to store, mark the lane as passed now: no job runs whose end would wake the loop. */
	if (lane->passage == LANE_POINT_STORED && !lane->upkeep_running)
		lane->passage = LANE_PASSED;
}

bool
drain_force_pass(struct worker *worker)
{
	bool passed = journaling_finish(worker);

	for (int32_t i = 0; i < worker->lane_count; i++) {
		advance_pass(&worker->lanes[i]);
		passed = passed && worker->lanes[i].passage == LANE_PASSED;
	}
	return passed;
}

bool
drain_finished(const struct worker *worker)
{
	for (const struct lane *lane = worker->lanes; lane < worker->lanes + worker->lane_count; lane++)
		if (lane->to_write.first != NULL || lane->to_force.first != NULL || !rules_may_start(lane, JOB_RELEASE))
			return false;
	return true;
}

bool
drain_force_all(struct worker *worker)
{
	bool finished = journaling_finish(worker);

	for (int32_t i = 0; i < worker->lane_count; i++) {
		struct lane *lane = &worker->lanes[i];

		if (!lane_writable(lane))
			continue;
		if (partition_log_end(lane->log) > partition_flushed_end(lane->log))
			flush_start(lane);
		if (lane->commit.running || lane->upkeep_running || lane->append_batches > 0)
			finished = false;
	}
	return finished;
}
