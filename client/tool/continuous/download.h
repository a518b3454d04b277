/*
 * Reads pieces from the destination, for the restore and for the writer's audit. A failed transfer is never damage: only a file
 * that has arrived whole is called undecryptable, or passed on.
 */
#ifndef CLIENT_DOWNLOAD_H
#define CLIENT_DOWNLOAD_H

#include "client/tool/continuous/remote.h"

/* What one restore has learned of its link. The owner zeroes a new one. */
struct download {
	bool has_arrived;	/* any piece */
	int transfers, ceiling;	/* how many at a time now, and at most; 0: not chosen yet */
	struct label failed;	/* the first piece that the destination has not delivered; its number is 0 if there is none */
};

/*
 * Opens a directory `found` that has these pieces of one group. rclone downloads them into `scratch`. If it cannot decrypt a piece,
 * that one is missing there, and later ones may be. Waits through an outage after the first piece has arrived. Reports its errors
 * and returns an enum tool_exit.
 */
int download_pieces(struct download *download, const struct remote *remote, const struct label *folder,
    const struct label *pieces, size_t count, const struct folder *scratch, struct folder *found);

enum download_access { DOWNLOAD_READABLE, DOWNLOAD_UNREADABLE, DOWNLOAD_UNDECRYPTABLE };

/* Reads the start of the piece. May use a subdirectory of `parent`. rclone_explain has the reason for DOWNLOAD_UNREADABLE. */
enum download_access download_probe(const struct remote *remote, const struct label *folder, const struct label *piece,
    const struct folder *parent);

#endif
