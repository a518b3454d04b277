/*
 * Follows the broker through its stops and starts, and finds the ends of its logs: at the control socket while it listens, and
 * in the markers after a clean stop. Knows nothing of pieces.
 */
#ifndef CLIENT_WATCH_H
#define CLIENT_WATCH_H

#include "client/tool/backup/stopped.h"

/* The owner sets `options`, and zeroes the rest. */
struct watch {
	const struct options *options;
	struct source answer;		/* the broker's last one; empty: the data directory is unknown */
	int64_t socket_ns;		/* when the last broker that was noticed made its control socket */
	uint32_t data_dir_sum;		/* of the lines that set data_dir in its broker.ini */
	struct stopped_stamp stop;	/* the last one that gave the ends; zero again when a broker answers */
	bool is_stop_used;		/* the owner sets this; the same stop then gives no ends again */
};

enum watch_phase {
	WATCH_READY,
	WATCH_CHANGING,		/* a broker starts or stops, or is silent */
	WATCH_STOPPED,		/* cleanly */
	WATCH_MOVED,		/* cleanly, but broker.ini names another data_dir now, where a broker may have run */
	WATCH_GONE,		/* nothing listens, and no marker says where the logs end */
	WATCH_FAILING,		/* the socket gives an error, which watch_find_ends reports */
};

struct watch_sight {
	enum watch_phase phase;
	struct stopped_stamp stop;	/* zero without a clean stop */
};

/* Reports nothing. */
struct watch_sight watch_look(const struct watch *watch);

/* Returns true once for each new broker that is ready, and notes its data directory. Reports nothing, and is cheap otherwise. */
bool watch_notice_start(struct watch *watch);

/* Says why the broker's last records may be missing. Says nothing if its state is not the cause. */
void watch_explain(const struct watch *watch, const struct watch_sight *sight);
bool watch_is_same_stop(const struct stopped_stamp *a, const struct stopped_stamp *b);

/* Like source_flush and source_open_data, or with the ends of a clean stop. Reports its errors and returns an enum tool_exit. */
int watch_find_ends(struct watch *watch, struct source *source, struct folder *data);

/* Returns true if a round has used the stop that `sight` shows. */
bool watch_is_used_stop(const struct watch *watch, const struct watch_sight *sight);

bool watch_has_answer(const struct watch *watch);
/* Returns true from the first ends of a clean stop until a broker answers. */
bool watch_has_stop(const struct watch *watch);

void watch_free(struct watch *watch);

#endif
