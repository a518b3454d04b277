/*
 * Retention of this worker's partitions: when each is looked at, what the board, held readers and the operator are told when
 * a log start is raised, and the jobs that remove files. What goes and how is the storage's (retention.h).
 *
 * A log is looked at when it has been opened, behind each roll, and every retention_check_interval. A few of these jobs run at
 * a time, so that removing ten thousand files leaves threads to barriers.
 */
#ifndef WORKER_RETAIN_H
#define WORKER_RETAIN_H

#include "worker/requests/lane.h"

/* The lane's log has just been opened. */
void retain_opened(struct lane *lane);

/* Another segment has been sealed. */
void retain_rolled(struct lane *lane);

/* Records were appended, which may replace a spared segment. */
void retain_appended(struct lane *lane);

/* Raises the log start and starts removing files, if that is due. Sets the lane's alarm. The lane has a log. */
void retain_start_due(struct lane *lane);

/* Loads the steps of the wall clock (steps.h). Call it before any log is opened. Blocking. */
void retain_load_clock(const struct worker *worker);

/* Starts a job that saves a new step of the wall clock, if there is one. Call it every second. */
void retain_watch_clock(struct worker *worker);

/* Saves a last step before the worker exits. No job may be running. Blocking. */
void retain_save_clock(const struct worker *worker);

#endif
