/*
 * Starts the jobs of a partition that are due, in a fixed order. An event (a staged batch, the end of a job) names the jobs
 * that it may have made due with lane_wake; the loop then calls step_woken. `jobs` is a set of JOB() bits.
 */
#ifndef WORKER_STEP_H
#define WORKER_STEP_H

#include "worker/requests/lane.h"

void step(struct lane *lane, unsigned jobs);
void step_all(struct worker *worker, unsigned jobs);

/* Steps every woken lane. Call it after each round of requests and after jobs_collect. */
void step_woken(struct worker *worker);

/* Steps the lanes whose time from lane_wake_at is reached. */
void step_alarms(struct worker *worker);

#endif
