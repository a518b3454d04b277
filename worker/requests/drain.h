/* Finishes the work on a worker's logs before it is replaced or stops. */
#ifndef WORKER_DRAIN_H
#define WORKER_DRAIN_H

#include "worker/requests/lane.h"

/*
 * A pass over all logs while the worker still serves: flushes each up to where it ended when the pass began, and stores its
 * recovery point. drain_force_pass starts the next jobs, and returns true when the pass is complete.
 */
void drain_begin_pass(struct worker *worker);
bool drain_force_pass(struct worker *worker);

/* True if every batch is answered and no running job writes to a file or the board. */
bool drain_finished(const struct worker *worker);

/* Starts the last flushes of a stop. Returns true when all logs that have not failed are durable and idle. */
bool drain_force_all(struct worker *worker);

#endif
