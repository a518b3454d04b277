/*
 * Follows the broker through its stops and starts, and finds the ends of its logs: at the control socket while it listens, and
 * in the markers after a clean stop. Knows nothing of pieces.
 */
#ifndef CLIENT_WATCH_H
#define CLIENT_WATCH_H

#include "client/tool/continuous/write/stopped.h"

enum watch_copy { WATCH_NO_COPY, WATCH_WHOLE_COPY, WATCH_LATE_COPY };

/* The owner sets `options`, and zeroes the rest. */
struct watch {
	const struct options *options;
	struct source answer;		/* the broker's last one; empty: the data directory is unknown */
	int64_t socket_ns;		/* when the last broker that was noticed made its control socket */
	char hidden_path[PATH_MAX];	/* its data_dir, if this process could not follow that path while the broker ran */
	struct stopped_stamp stop;	/* the last one that gave the ends; zero again when a broker answers */
	enum watch_copy copy;		/* the owner sets this after its round for that stop, which then gives no ends again */
};

/* The table in writer.c says what the writer does in each state of the broker. */
enum watch_state {
	WATCH_READY,
	WATCH_CHANGING,		/* a broker starts or stops, or is silent */
	WATCH_FAILING,		/* the socket gives an error, which watch_find_ends reports */
	/* In the other states, nothing listens. */
	WATCH_UNMET,		/* the data directory is unknown */
	WATCH_CRASHED,		/* no marker says where the logs end */
	WATCH_STOPPED,		/* cleanly, and this stop has no copy yet */
	WATCH_COPIED,		/* this stop has a whole copy */
	WATCH_COPIED_LATE,
	WATCH_ALTERED,		/* the logs have changed since the stop that gave the ends */
	WATCH_MOVED,		/* like WATCH_STOPPED, but broker.ini leads to another data_dir, where a broker may have run */
	WATCH_COPIED_MOVED,	/* the same after the copy */
	WATCH_STATES
};

struct watch_sight {
	enum watch_state state;
	struct stopped_stamp stop;	/* zero without a clean stop */
};

/* Reports nothing. */
struct watch_sight watch_look(const struct watch *watch);

/* Returns true once for each new broker that is ready, and notes its data directory. Reports nothing, and is cheap otherwise. */
bool watch_notice_start(struct watch *watch);

/* Says why the broker's last records may be missing. Says nothing if its state is not the cause. */
void watch_explain(const struct watch *watch, enum watch_state state);
bool watch_is_same_sight(const struct watch_sight *a, const struct watch_sight *b);

/* Like source_flush and source_open_data, or with the ends of a clean stop. Returns an enum tool_exit. */
int watch_find_ends(struct watch *watch, struct source *source, struct folder *data, struct tool_reason *reason);

bool watch_has_answer(const struct watch *watch);
/* Returns true from the first ends of a clean stop until a broker answers. */
bool watch_has_stop(const struct watch *watch);

void watch_free(struct watch *watch);

#endif
