/*
 * Checks that a start would find the files in use. Looking up a path can wait for a disk, so a job does it.
 *
 * Each worker fails a log whose active segment has lost its path; recovery/moved.h says when it reopens. Worker 0 also checks
 * that data_dir still names the locked directory, and reports the result in the log and on the board. While data_dir names
 * another directory, all workers refuse appends. Their logs stay open, because the files in use are intact.
 */
#ifndef WORKER_LOCATION_H
#define WORKER_LOCATION_H

#include "worker/requests/worker.h"

struct segment;

/* A lane's part. While a check runs, the job owns it. */
struct location_lane {
	struct segment *segment;	/* one reference, or NULL */
	struct lane *next;		/* in the check */
	int64_t watermark;		/* when the last look-up began */
	dev_t device;			/* of the log's directory; the job must not touch the log, which may be replaced */
	ino_t inode;
};

/* Zero-initialise. */
struct location {
	struct job job;
	struct worker *worker;		/* NULL: no check is running */
	enum board_data_dir found;
	struct lane *lanes;		/* that the check looks up */
	int64_t turn;			/* chooses among the logs without new records */
};

/* Takes over worker 0's last result for data_dir. Call it before the worker serves; location_check repeats it. */
void location_load_data_dir(struct worker *worker);

/* Starts a check unless one is running. Call it every second. Loop thread only. */
void location_check(struct location *location, struct worker *worker);

#endif
