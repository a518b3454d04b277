/* Keeps the destination in step with the writer's state: sends the pending piece, and acts on audits. */
#ifndef CLIENT_UPLOAD_H
#define CLIENT_UPLOAD_H

#include "client/tool/continuous/remote.h"
#include "client/tool/continuous/state.h"
#include "client/tool/continuous/trouble.h"

struct upload {
	struct state *state;
	struct remote remote;
	struct trouble outage;
	int64_t piece_bytes;	/* what the link carries in about three seconds */
	int64_t audit_ms;	/* when the next audit is due */
	int64_t config_ns;	/* rclone_date_config at the last audit */
	bool was_accepted;	/* an audit of this run has found the right destination */
	bool is_checked;	/* it may upload before the next audit */
	bool has_uploaded;	/* in this run */
	bool has_rival;		/* another writer uses the destination */
};

/* Both report their errors and return an enum tool_exit. */
int upload_init(struct upload *upload, struct state *state, const char *destination);

/*
 * After TOOL_DONE, no piece is pending. The current folder may then be broken or replaced, and the next one may be gone.
 * TOOL_RANGE: the destination does not belong to the state. Other errors may pass.
 */
int upload_settle(struct upload *upload);

/* Audits now. Returns true if the current folder has all its confirmed pieces, and no other writer. */
bool upload_is_whole(struct upload *upload);

#endif
