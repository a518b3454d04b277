/*
 * Ends a step of recovery: writes the reason into `why`, and notes whether the disk has failed or something was lacking.
 * Each function returns -1. `base` names the segment, and `what` the action that has failed with errno.
 */
#ifndef WORKER_REFUSE_H
#define WORKER_REFUSE_H

#include "worker/recovery/recovery_state.h"

#define REFUSE_ADVICE "Stop the broker; then restore the file from a backup, or accept the loss with " \
	"'logbroker repair --apply' on the partition's directory"

[[gnu::format(printf, 2, 3)]] int refuse_log(struct recovery *r, const char *format, ...);

int refuse_errno(struct recovery *r, int64_t base, const char *what);

/* Reading or writing has failed. If this start reads the disk, the log counts as failed, and is tried again later. */
int refuse_disk(struct recovery *r, int64_t base, const char *what);

/* The log counts as failed. A flush is never simply repeated, because it could then succeed without writing anything. */
int refuse_flush(struct recovery *r, int64_t base, const char *what);

/* A shortage at the first opening is no failure of the disk. A log that was open counts as failed, which keeps it readable. */
static inline bool
refuse_only_lacks(const struct recovery *r, int error)
{
	return file_is_shortage(error) && start_rules[r->start].reaches == START_REACH_NOTHING;
}

#endif
