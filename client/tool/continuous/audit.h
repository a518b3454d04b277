/* Compares the names and sizes in the destination with the writer's state. Changes neither. */
#ifndef CLIENT_AUDIT_H
#define CLIENT_AUDIT_H

#include "client/tool/continuous/remote.h"
#include "client/tool/continuous/state.h"

struct audit {
	bool has_own;		/* the destination has a folder of this state */
	bool has_others;	/* it has anything else */
	struct label foreign;	/* a piece or folder of another writer; number 0: none */
	bool is_ahead;		/* it has a higher number than this state knows */
	bool current_is_broken, next_is_broken;	/* a piece is missing, has the wrong size, or has another password */
	bool has_other_password;
};

/* Reports a failed listing, and returns an enum tool_exit. */
int audit_run(struct audit *audit, const struct state *state, const struct remote *remote);

#endif
