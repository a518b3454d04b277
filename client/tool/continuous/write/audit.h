/* Compares the names and sizes in the destination with the writer's state. Changes neither. */
#ifndef CLIENT_AUDIT_H
#define CLIENT_AUDIT_H

#include "client/tool/continuous/download.h"
#include "client/tool/continuous/write/state.h"

enum audit_scope {
	AUDIT_NOTHING,
	AUDIT_RECENT,	/* the groups with the pieces since the last audit, and with the hundred before them */
	AUDIT_ALL,	/* also reads the start of each folder */
};

struct audit_verdict {
	bool has_lost_piece;	/* or one with the wrong size or password */
	bool has_last_piece;	/* even if its upload is not confirmed */
	enum download_access access;	/* DOWNLOAD_UNDECRYPTABLE: rclone has another password than the folder */
	struct series_mark recent;	/* for the next audit */
};

/* The owner sets the first member, and zeroes the rest. */
struct audit {
	bool checks_last_piece;		/* AUDIT_ALL also reads the start of each folder's last piece */
	bool has_own;			/* the destination has a folder of this state */
	struct label_text other;	/* the name of anything else there, or "" */
	struct label foreign;		/* a piece or folder of another writer; number 0: none */
	bool is_ahead;			/* it has a higher number than this state knows */
	struct audit_verdict current, next;
};

/*
 * Both report a failed listing, and return an enum tool_exit. Some stores list new pieces late, so audit_compare_pieces waits for
 * up to half a minute before it calls one lost.
 */
int audit_compare_folders(struct audit *audit, const struct state *state, const struct remote *remote);
int audit_compare_pieces(struct audit *audit, const struct state *state, const struct remote *remote, enum audit_scope scope);

#endif
