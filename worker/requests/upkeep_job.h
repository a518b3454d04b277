/* The upkeep job of the active segment: allocation, write-back and the recovery point. */
#ifndef WORKER_UPKEEP_JOB_H
#define WORKER_UPKEEP_JOB_H

#include "worker/requests/lane.h"

/* Starts an upkeep if one is due and the rules allow it. `room_bytes`: staged bytes that wait for allocation, or 0. */
void upkeep_job_start(struct lane *lane, int64_t room_bytes);

#endif
