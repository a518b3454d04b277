/*
 * Gives the directory of each partition to one writer. The supervisor locks the directories, so the locks outlive its workers.
 * It marks a partition on the board if another partition or process has the directory. The worker then keeps it closed.
 */
#ifndef SUPERVISOR_CLAIMS_H
#define SUPERVISOR_CLAIMS_H

#include "supervisor/workers/boards.h"

/* Zero-initialise. */
struct claims {
	struct claim *list;	/* by the number of the partition among those of all topics */
	int32_t count;
	int data_fd;		/* borrowed */
	int64_t spare;		/* descriptors that locks may still take */
	bool has_waited;	/* a wait for a lock has timed out, or the start is over */
};

/* Creates missing directories and locks up to `spare`. Call it before any worker starts. Returns 0, or -1 with errno. */
int claims_take(struct claims *claims, int data_fd, const struct topics *topics, struct boards *boards, int64_t spare);

/* Tries again for the worker's partitions whose directory was taken or missing. `context` is a struct claims. Does not wait. */
void claims_renew(void *context, int32_t worker);

void claims_free(struct claims *claims);

#endif
