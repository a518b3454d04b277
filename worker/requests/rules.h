/* Which job of a partition may start when. The table is in rules.c. */
#ifndef WORKER_RULES_H
#define WORKER_RULES_H

#include <stdbool.h>

struct lane;

enum lane_job {
	JOB_APPEND,	/* write staged batches */
	JOB_FLUSH,
	JOB_IDLE_FLUSH,	/* a flush that no producer waits for; runs as FLUSH */
	JOB_ROLL,
	JOB_AGE_ROLL,	/* a roll that no batch waits for; runs as ROLL */
	JOB_UPKEEP,
	JOB_IDLE_UPKEEP,	/* an upkeep that no batch waits for; runs as UPKEEP */
	JOB_RETIRE,	/* remove expired segment files */
	JOB_LOAD,	/* open a segment for a reader */
	JOB_INDEX,	/* the part of a load that may store an index file */
	JOB_OPEN,	/* recover a failed or closed log */
	JOB_SWAP,	/* put the recovered log in place; runs in the loop */
	JOB_PASS,	/* prepare the log for a replacement (drain.h) */
	JOB_RELEASE,	/* give the log to the replacement */
	JOB_SEAL,	/* a trim waits for its roll; only excludes other jobs */
};

/* Sets of jobs. */
#define JOB(name) (1U << JOB_##name)
#define JOBS_OF_WRITING (JOB(APPEND) | JOB(AGE_ROLL) | JOB(FLUSH) | JOB(IDLE_UPKEEP))

/* Returns true if the lane's running jobs and the worker's state allow `job`. Does not check whether it is due. */
bool rules_may_start(const struct lane *lane, enum lane_job job);

#endif
