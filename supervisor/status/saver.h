/*
 * Saves one of the supervisor's own files on a thread, so that the loop does not wait for the disk. It logs an error only if the
 * save before had another outcome. The owner decides what to write, and when.
 */
#ifndef SUPERVISOR_SAVER_H
#define SUPERVISOR_SAVER_H

#include <pthread.h>
#include <time.h>

struct saver_task {
	int (*save)(void *context);	/* returns 0, or an errno */
	const char *action, *risk;	/* for the warning "cannot ACTION: error; RISK" */
};

/* Begins as zeros. The owner may read `is_running`, and otherwise `error`. */
struct saver {
	const struct saver_task *task;
	void *context;
	int error, logged_error;	/* errno of the last save */
	bool is_running;
	pthread_t thread;
};

/* No save may be running for these three. The thread owns what the task uses of `context`, until `is_running` is false. */
void saver_start(struct saver *saver, const struct saver_task *task, void *context);
void saver_run_here(struct saver *saver, const struct saver_task *task, void *context);
void saver_fail(struct saver *saver, const struct saver_task *task, int error);

/* Ends the save if its thread has finished. */
void saver_collect(struct saver *saver);

/* Waits for a running save until `deadline`, on CLOCK_REALTIME. nullptr: no limit. */
void saver_wait(struct saver *saver, const struct timespec *deadline);

#endif
