/* Compares the saved positions and the target with the log, and decides each partition's move. Touches no file. */
#ifndef CLIENT_SEEK_MOVES_H
#define CLIENT_SEEK_MOVES_H

#include "client/tool/positions/seek/target.h"

struct move {
	int64_t from;
	struct place to;
	int64_t way_back;		/* `from`, or the log start if that is later */
	int64_t repeated, skipped;	/* meaningless if `is_foreign` */
	bool is_foreign;		/* `from` is beyond the end, or follows another record */
	bool is_added;			/* the reader has no position there; `from` is the log start */
	bool is_change;
};

struct moves {
	struct move *list;	/* one for each chosen partition, ascending; the owner frees it */
	int count, changes;
};

/* Also resolves the places of `saved` that are times. Reports a failure, and returns an enum tool_exit. */
int moves_plan(struct moves *moves, struct checkpoint *saved, const struct target *target, const struct options *options);

#endif
