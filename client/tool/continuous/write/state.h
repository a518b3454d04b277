/*
 * What the writer knows of its destination, and the directory of --state. That directory has the file "state", and at most one
 * piece under its final name. The state already counts this piece. The piece is removed when its upload is confirmed.
 *
 * Times without "wall" are the writer's running time, summed over all its runs, so a wrong clock deletes nothing.
 * Functions that return int report their errors and return an enum tool_exit.
 */
#ifndef CLIENT_STATE_H
#define CLIENT_STATE_H

#include "client/tool/continuous/format/fileset.h"
#include "client/tool/continuous/format/label.h"
#include "client/tool/continuous/write/track.h"

#define STATE_PIECE_TEMPORARY_NAME "piece.tmp"

enum { STATE_HOUR_MS = 3600 * 1000, STATE_DAY_MS = 24 * STATE_HOUR_MS };

/* Divides a folder's pieces: those before `number` have this digest. */
struct series_mark {
	int64_t number;
	uint32_t digest;
};

/* The pieces of a folder that is being written. */
struct series {
	struct label folder;		/* number 0: there is none */
	struct label last;		/* number 0: no piece yet */
	uint32_t digest;		/* the sum of state_digest_piece over all pieces */
	int64_t carried_bytes;		/* before compression */
	int64_t first_point_ms;		/* -1: none yet */
	bool is_broken;			/* the destination has lost a piece, so it gets no more */
	bool is_kept;			/* a later folder may not have its records, so only the user deletes it */
	struct track *tracks;		/* sorted by name */
	size_t count, capacity;

	/* These are not in the file. */
	bool is_pending;		/* the last piece awaits its upload */
	struct fileset sent;
	struct series_mark recent;	/* where an audit of the recent pieces begins */
};

/* A folder that gets no more pieces. */
struct retired {
	struct label folder;
	int64_t replaced_ms;	/* when a later folder was complete; -1: not yet */
	bool is_kept;
	int64_t retry_ms;	/* of a refused deletion; not in the file */
};

struct state {
	struct folder directory;
	int64_t origin_ms;		/* the monotonic clock at running time 0 */
	int64_t good_wall_ms;		/* the start of the last round that left nothing unsent or late; -1: none */
	uint32_t destination_sum;	/* of DEST as the user wrote it */
	int64_t missed_records;		/* since the first copy: retention or trim removed them before a round got them */
	struct series current, next;
	struct retired *retired;
	size_t retired_count, retired_capacity;
};

/* Creates and locks the directory, and reads the state or begins one. Call state_close also after a failure. */
int state_open(struct state *state, const char *path);
int state_save(const struct state *state);
void state_close(struct state *state);

int64_t state_now_ms(const struct state *state);
uint32_t state_digest_piece(const struct label *piece);

/* Returns the track of that log, or NULL. state_add_track adds a missing one, and returns NULL if memory is short. */
struct track *state_find_track(const struct series *series, const char *name);
struct track *state_add_track(struct series *series, const char *name);

/* Finishes the pack as the next piece, and makes it durable with the state. After a failure, only the tracks have advanced. */
int state_add_piece(struct state *state, struct series *series, struct pack *pack, enum label_kind kind, int64_t wall_ms);
/* Durably removes the pending piece, if there is one. */
int state_drop_piece(const struct state *state, struct series *series);

/* These change only memory. The next piece saves them, and a restart before that derives them again. */
void state_begin_next(struct state *state);
int state_retire(struct state *state, struct series *series);
/* The next folder replaces the current one if it has a confirmed point. */
int state_promote_next(struct state *state);

#endif
