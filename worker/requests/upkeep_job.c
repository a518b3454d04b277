#include "worker/requests/upkeep_job.h"

#include <errno.h>

#include "worker/requests/flush.h"
#include "worker/requests/stage.h"

static void
run_upkeep(struct job *job)
{
	partition_upkeep_run(&LANE_OF(job, upkeep_job)->upkeep);
}

static void
upkeep_done(struct job *job)
{
	struct lane *lane = LANE_OF(job, upkeep_job);
	bool failed = partition_failed(lane->log);
	int error = partition_upkeep_finish(lane->log, &lane->upkeep) == 0 ? 0 : errno;

	lane->upkeep_running = false;
	/* Another job failed meanwhile and handles the staged batches. */
	if (failed)
		return;
	if (partition_failed(lane->log)) {
		if (error != 0)
			lane_count_error(lane, BOARD_FORCE);
		flush_fail_partition(lane);
		return;
	}
	if (error != 0 && lane->upkeep_awaited)
		stage_refuse_write(lane, SIZE_MAX, error);
	/* After an error, retry only for a waiting batch: a full disk would cause a busy loop. */
	lane_wake(lane, error == 0 ? JOBS_OF_WRITING : JOBS_OF_WRITING & ~JOB(IDLE_UPKEEP));
}

void
upkeep_job_start(struct lane *lane, int64_t room_bytes)
{
	struct partition_upkeep upkeep;	/* mostly none is due, and the lane's own is not in the processor's cache */

	if (!rules_may_start(lane, room_bytes > 0 ? JOB_UPKEEP : JOB_IDLE_UPKEEP) ||
	    !partition_upkeep_begin(lane->log, room_bytes, lane->worker->now_ns, &upkeep))
		return;
	lane->upkeep = upkeep;
	lane->upkeep_running = true;
	lane->upkeep_awaited = room_bytes > 0;
	lane->upkeep_job = (struct job){ run_upkeep, upkeep_done, NULL };
	jobs_submit(lane->worker->jobs, &lane->upkeep_job);
}
