/* Finds the points of a continuous backup, by the names of its pieces alone. Reports errors and returns an enum tool_exit. */
#ifndef CLIENT_POINTS_H
#define CLIENT_POINTS_H

#include "client/tool/continuous/remote.h"
#include "client/tool/cli/options.h"

struct points_wish {
	int64_t at_ms;		/* the latest point up to this time; -1: the last one by number */
	struct label piece;	/* this piece instead, unless its number is 0 */
	int64_t limit_folder, limit_piece;	/* ignore this piece and all later ones; 0: none */
};

/* The owner zeroes a new plan, and frees pieces.items. */
struct points_plan {
	struct label folder;
	struct labels pieces;	/* from the first to the chosen one; empty if nothing fits the wish */
	int64_t missing;	/* the number of a missing piece, which spoils the plan; 0: none */
	int64_t missing_later;	/* the number of a missing piece that may have been a point closer to the wish; 0: none */
	bool ends_folder;	/* no piece follows the chosen one */
};

/* If no folder has a point, a wish without a time gets the last piece. TOOL_RANGE: two writers leave the choice open. */
int points_choose(const struct remote *remote, const struct labels *folders, const struct points_wish *wish,
    struct points_plan *plan);

/* Sets *time_ms to the time of the last point, complete or late, that lacks no earlier piece, or to -1. */
int points_find_newest(const struct remote *remote, const struct labels *folders, int64_t *time_ms);

/* Prints a line for each run of points that are alike. */
int points_print(const struct remote *remote, const struct labels *folders, enum options_output form);

#endif
