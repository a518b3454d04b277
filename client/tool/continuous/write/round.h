/*
 * What one round must copy: first the consumers' positions, then the durable ends after a flush. So no position is beyond the
 * records. This module turns that into pieces, and does not know the destination. Functions that take a reason return an
 * enum tool_exit.
 */
#ifndef CLIENT_ROUND_H
#define CLIENT_ROUND_H

#include "client/tool/continuous/write/state.h"
#include "client/tool/continuous/write/watch.h"

/* The owner sets `options` and watch.options, sets data.fd to -1, and zeroes the rest. One struct serves all rounds. */
struct round {
	const struct options *options;
	int64_t began_ns, wall_ms;
	struct watch watch;
	struct source source;		/* without the excluded topics */
	struct folder data;
	struct fileset files;
	char *lacks;			/* lines about unreadable positions */
	char *notices;			/* lines about what is left out, but does not make the backup late */
};

int round_begin(struct round *round, struct tool_reason *reason);
/* Returns true if the round could not read a position, broker.ini or clock.steps. */
bool round_lacks_files(const struct round *round);
void round_free(struct round *round);

/* The logs of which a folder has a copy. */
struct round_census {
	size_t copied, continued, unavailable, other;
	int64_t log_bytes;	/* of all logs */
	const char *gone;	/* the name of one that the broker no longer has, or that is excluded now; NULL: none */
	bool has_shrunk;	/* its topic still exists, so a broker would refuse the restored folder */
};

struct round_census round_compare(const struct round *round, const struct series *series);

/* The caller sets the first group of members, zeroes the rest, and frees `lacks` and `missed`. */
struct round_piece {
	int64_t limit_bytes;
	bool is_patient;	/* make no point while it must wait */
	bool waits_for_trim;	/* it must also wait if a trim has overtaken the copy since the round began */
	bool may_lack_records, may_lack_files;	/* in a late point */
	bool needs_point;	/* also without a change */

	bool is_full;		/* the round needs another piece */
	bool must_wait;		/* a log is unavailable or overtaken */
	bool has_other_log;
	size_t late_logs;	/* that are unavailable, damaged or replaced */
	enum label_kind kind;
	char *lacks;		/* lines about the late partitions and positions */
	char *missed;		/* lines about records that were removed before the backup got them */
};

/* Makes the folder's next piece pending, unless there is nothing to send. A failure leaves the state as it was. */
int round_make_piece(const struct round *round, struct state *state, struct series *series, struct round_piece *piece,
    struct tool_reason *reason);

#endif
