/*
 * The subscriptions of a benchmark: the readers of fetch, or the follower of e2e. Failures are reported through trial_fail.
 */
#ifndef BENCH_RECEIVERS_H
#define BENCH_RECEIVERS_H

#include "client/tool/bench/trial.h"

struct receiver;

/* Returns plan.receivers subscriptions, or NULL. A follower has its start positions when this returns. */
struct receiver *receivers_open(struct trial *trial);
/* Counts the parts of slow answers as progress of the trial. */
void receivers_note_progress(struct receiver *receivers, struct trial *trial, int64_t now_ns);
void receivers_close(struct receiver *receivers, const struct plan *plan);

#endif
