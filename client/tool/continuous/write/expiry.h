/* Deletes the folders that --keep no longer covers. A child process does that, so that no round waits for it. */
#ifndef CLIENT_EXPIRY_H
#define CLIENT_EXPIRY_H

#include <sys/types.h>

#include "client/tool/continuous/remote.h"
#include "client/tool/continuous/write/state.h"

struct expiry {
	pid_t child;	/* 0: none */
	size_t index;	/* of its folder in state->retired */
};

/* Call this after a round that left nothing late. --keep then begins to count for the earlier folders. */
void expiry_note_replaced(struct state *state);

/* Returns true if expiry_start has a folder to delete. */
bool expiry_choose(struct expiry *expiry, const struct state *state, int64_t keep_ms);
void expiry_start(struct expiry *expiry, struct state *state, const struct remote *remote);

/* Takes the result of a child that has ended. With `stop`, it first kills a running one. */
void expiry_collect(struct expiry *expiry, struct state *state, bool stop);

#endif
