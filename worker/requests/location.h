/*
 * Checks that data_dir still names the locked directory, and reports the result in the log and on the board. Looking up a
 * path can wait for a disk, so worker 0 does it in a job, for the whole broker.
 */
#ifndef WORKER_LOCATION_H
#define WORKER_LOCATION_H

#include "worker/requests/worker.h"

/* Zero-initialise. */
struct location {
	struct job job;
	const struct worker *worker;	/* NULL: no check is running */
	enum board_data_dir found;
};

/* Starts a check unless one is running. Loop thread only. */
void location_check(struct location *location, const struct worker *worker);

#endif
