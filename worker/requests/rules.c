#include "worker/requests/rules.h"

#include "worker/requests/lane.h"

/* Sets of worker states. */
enum {
	WHILE_SERVING = 1 << WORKER_SERVING,
	UNLESS_DRAINING = WHILE_SERVING | 1 << WORKER_LEAVING | 1 << WORKER_STOPPING,
	ALWAYS = ~0,
};

static const struct {
	int states;
	unsigned excluded_by;
} rules[] = {
	[JOB_APPEND]      = { ALWAYS,          JOB(ROLL) | JOB(APPEND) | JOB(SEAL) },
	[JOB_FLUSH]       = { ALWAYS,          JOB(ROLL) | JOB(FLUSH) },
	[JOB_IDLE_FLUSH]  = { UNLESS_DRAINING, JOB(ROLL) | JOB(FLUSH) },
	[JOB_ROLL]        = { ALWAYS,          JOB(ROLL) | JOB(FLUSH) | JOB(UPKEEP) | JOB(APPEND) },
	[JOB_AGE_ROLL]    = { WHILE_SERVING,   JOB(ROLL) | JOB(FLUSH) | JOB(UPKEEP) | JOB(APPEND) },
	[JOB_UPKEEP]      = { ALWAYS,          JOB(ROLL) | JOB(UPKEEP) },
	[JOB_IDLE_UPKEEP] = { UNLESS_DRAINING, JOB(ROLL) | JOB(UPKEEP) },
	[JOB_RETIRE]      = { WHILE_SERVING,   JOB(RETIRE) },
	[JOB_LOAD]        = { ALWAYS,          JOB(LOAD) },
	[JOB_INDEX]       = { WHILE_SERVING,   JOB(LOAD) },
	[JOB_OPEN]        = { WHILE_SERVING,   JOB(ROLL) | JOB(FLUSH) | JOB(UPKEEP) | JOB(RETIRE) | JOB(OPEN) | JOB(APPEND) },
	[JOB_SWAP]        = { ALWAYS,          JOB(ROLL) | JOB(FLUSH) | JOB(UPKEEP) | JOB(RETIRE) | JOB(LOAD) | JOB(APPEND) },
	[JOB_PASS]        = { ALWAYS,          JOB(RETIRE) | JOB(OPEN) | JOB(INDEX) },
	[JOB_RELEASE]     = { ALWAYS,          JOB(ROLL) | JOB(FLUSH) | JOB(UPKEEP) | JOB(RETIRE) | JOB(OPEN) | JOB(INDEX) |
	    JOB(APPEND) },
};

static unsigned
find_running(const struct lane *lane)
{
	return (lane->roll != NULL ? JOB(ROLL) : 0) |
	    (lane->roll == NULL && lane->commit.running ? JOB(FLUSH) : 0) |
	    (lane->append_batches > 0 ? JOB(APPEND) : 0) |
	    (lane->upkeep_running ? JOB(UPKEEP) : 0) |
	    (lane->retire != NULL ? JOB(RETIRE) : 0) |
	    (lane->load != NULL ? JOB(LOAD) : 0) |
	    (lane->load != NULL && !lane->load_stores_nothing ? JOB(INDEX) : 0) |
	    (lane->trim.phase == TRIM_SEALING ? JOB(SEAL) : 0) |
	    (lane->opening ? JOB(OPEN) : 0);
}

bool
rules_may_start(const struct lane *lane, enum lane_job job)
{
	return (rules[job].states & 1 << lane->worker->state) != 0 && (rules[job].excluded_by & find_running(lane)) == 0;
}
