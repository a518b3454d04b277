/*
 * Work that waits for a disk, done by threads so that the loop never does. A job is a value owned by whoever submits
 * it; its result comes back to the loop through a descriptor that becomes readable. Knows nothing of what jobs do.
 */
#ifndef WORKER_JOBS_H
#define WORKER_JOBS_H

#include <stddef.h>
#include <stdint.h>

struct job {
	void (*run)(struct job *job);	/* on a thread */
	void (*done)(struct job *job);	/* in the loop, by jobs_collect; may free or submit the job again */
	struct job *next;
};

struct jobs;

enum {
	JOBS_THREADS_MIN = 8,	/* the bounds of the limit on threads */
	JOBS_THREADS_MAX = 32,
};

/*
 * Starts one thread at once, so that a job can always run. Others start as jobs need them, up to JOBS_THREADS_MIN.
 * Returns NULL with errno.
 */
struct jobs *jobs_new(void);

/* Raises the limit on threads to `count`, which is at most JOBS_THREADS_MAX. Loop thread only. */
void jobs_allow_threads(struct jobs *jobs, size_t count);

/* Readable when jobs_collect has something to do. */
int jobs_fd(const struct jobs *jobs);

/* Queues a job; first come, first run. The job must stay where it is until its `done` is called. Loop thread only. */
void jobs_submit(struct jobs *jobs, struct job *job);

/* The same for a job that reads for a client. Reads get at most half of the threads, so that replays leave some to flushes. */
void jobs_submit_read(struct jobs *jobs, struct job *job);

/* Calls `done` of every job that has run. Loop thread only. */
void jobs_collect(struct jobs *jobs);

/* Jobs submitted whose `done` has not been called. Loop thread only. */
size_t jobs_outstanding(const struct jobs *jobs);

/* When the oldest running job began, on CLOCK_MONOTONIC; INT64_MAX when none runs. */
int64_t jobs_running_since_ns(struct jobs *jobs);

/* Ends the threads. No job may be outstanding. */
void jobs_free(struct jobs *jobs);

#endif
