/*
 * Finds a backup that has replaced the one to restore: it lies beside that one, has a newer point, and has one of its logs.
 * Functions that return int report their errors and return an enum tool_exit.
 */
#ifndef CLIENT_SUCCESSOR_H
#define CLIENT_SUCCESSOR_H

#include "client/tool/continuous/restore/points.h"
#include "client/tool/continuous/restore/rebuild.h"

struct successor_candidate;

/* The neighbours that have a newer point, newest first. The owner zeroes a new one. */
struct successors {
	struct successor_candidate *candidates;
	size_t count, capacity;
};

/*
 * Collects the candidates, and compares them with the plan's first piece. TOOL_RANGE: one of them is a successor.
 * Downloads into a subdirectory of `parent`, and removes that.
 */
int successor_search(struct successors *successors, const struct remote *remote, const struct points_plan *plan,
    const struct folder *parent);

/* Compares them with all logs, because the first piece may have only a few. The result is the same. */
int successor_check_logs(const struct successors *successors, const struct remote *remote, const struct rebuild *rebuild);

void successor_free(struct successors *successors);

#endif
