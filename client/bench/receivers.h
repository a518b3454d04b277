/*
 * The subscriptions of a benchmark: the readers of fetch, or the follower of e2e. Failures go to the trial.
 */
#ifndef BENCH_RECEIVERS_H
#define BENCH_RECEIVERS_H

#include "client/bench/trial.h"

struct receiver;

/* Returns plan.receivers subscriptions, or NULL. A follower has its start positions when this returns. */
struct receiver *receivers_open(struct trial *trial);
void receivers_close(struct receiver *receivers, const struct plan *plan);

#endif
