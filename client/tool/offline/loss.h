/*
 * Accepts the loss of missing and shortened segments. Their offsets become a gap in the manifest, so they are not reused.
 * An interrupted run can be repeated. Index files stay, because they show how far the log had reached.
 */
#ifndef CLIENT_LOSS_H
#define CLIENT_LOSS_H

#include "client/tool/offline/examine.h"

/* A repaired log has a new identity, so it does not continue its copy. */
#define LOSS_BACKUP_ADVICE "keep any backup of this log. A single backup needs a new directory. A continuous backup begins a " \
	"new folder by itself, and needs a new destination only if all its logs were repaired"

/* Returns true if the survey shows a loss in the segments that `e` selects. */
bool loss_exists(const struct examine *e, const struct survey *survey);

/*
 * Changes the files, then reports each gap through `e`. The caller holds the lock of the data
 * directory. Returns 0, or -1 with errno.
 */
int loss_accept(struct examine *e, const struct survey *survey);

#endif
