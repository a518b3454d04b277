/* Keeps the destination in step with the writer's state: sends the pending piece, and decides when to audit and what follows. */
#ifndef CLIENT_UPLOAD_H
#define CLIENT_UPLOAD_H

#include "client/tool/continuous/remote.h"
#include "client/tool/continuous/write/state.h"
#include "client/tool/continuous/trouble.h"
#include "common/backup_problem.h"

enum upload_phase {
	UPLOAD_STARTING,	/* no audit of this run has found the right destination */
	UPLOAD_BLOCKED,		/* the last audit has failed, or a directory has refused a piece */
	UPLOAD_CHECKED,		/* no upload has succeeded since the start or the last failure */
	UPLOAD_RUNNING,
};

struct upload {
	struct state *state;
	struct remote remote;
	enum upload_phase phase;
	struct trouble outage;
	enum backup_problem cause;	/* of the outage */
	int64_t piece_bytes;		/* what the link carries in about three seconds */
	int64_t recent_ms, all_ms;	/* when the next audit of each scope is due */
	int64_t config_ns;		/* rclone_date_config at the last whole audit */
	bool is_refused;		/* the destination or its password does not fit the state, so the writer must exit */
	bool has_rival;			/* another writer uses the destination */
	bool is_unreadable;		/* the last whole audit could not read a piece */
};

/* Both report their errors and return an enum tool_exit. */
int upload_init(struct upload *upload, struct state *state, const char *destination);

/*
 * After TOOL_DONE, no piece is pending. The current folder may then be broken or replaced, and the next one may be gone.
 * TOOL_RANGE: this or an earlier audit has set is_refused. Other errors may pass.
 */
int upload_settle(struct upload *upload);

/* Audits now. Returns true if the current folder has all its confirmed pieces, and no other writer. */
bool upload_is_whole(struct upload *upload);

#endif
