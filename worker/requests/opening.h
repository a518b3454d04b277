/*
 * Opening the logs of a worker's partitions: all of them at its start, and one that has failed again until that works.
 * Owns what is known of a log beforehand, the jobs, and what board and operator are told of their results. When it is
 * tried again is backoff.h's. The kinds of start are in recovery/start.h.
 *
 * A failed log is read up to its durable end until another one takes its place. Nothing but a log that could be opened
 * ends the state "failed" on the board, so that no later process believes the page cache.
 *
 * A client takes a refusal for final if the partition is open soon after it. So a new worker opens a log that has just failed
 * only for its readers, and reopens it after the backoff.
 *
 * A log that awaits space counts as flushing on the board. It serves reads until a later attempt replaces it.
 */
#ifndef WORKER_OPENING_H
#define WORKER_OPENING_H

#include <stdint.h>

#include "worker/requests/lane.h"

/* Opens every lane's log by jobs; `done` is called in the loop when each has been opened or given up for now. */
void opening_begin_all(struct worker *worker, void (*done)(void *context, int32_t opened, int32_t failed), void *context);

/* Starts another attempt if the lane's backoff is over and the rules allow it. */
void opening_start_due(struct lane *lane);

/* Puts a recovered log in place of the failed one, if there is one and the rules allow it. */
void opening_swap(struct lane *lane);

#endif
