/* The roll job: seals the active segment because it is full or old. A roll also flushes the log. */
#ifndef WORKER_ROLLING_H
#define WORKER_ROLLING_H

#include "worker/requests/lane.h"

/* The rules must allow a roll. `alone`: it carries the first staged batch, which is larger than a segment. */
void rolling_start(struct lane *lane, bool alone);

/* When the active segment is old enough to be sealed; INT64_MAX = never. */
int64_t rolling_due_ns(const struct lane *lane);

/* Starts a roll by age if it is due and the rules allow it. Sets the retention timer for the next one. */
void rolling_start_due(struct lane *lane);

#endif
