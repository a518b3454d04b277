/*
 * The destination of a continuous backup: a directory, or a path of rclone. Knows the names of pieces, not their content.
 * It keeps nothing open, so that a disk can be unmounted. Functions that return int report their errors and return an
 * enum tool_exit.
 */
#ifndef CLIENT_REMOTE_H
#define CLIENT_REMOTE_H

#include "client/tool/backup/folder.h"
#include "client/tool/continuous/label.h"

struct remote {
	const char *name;	/* as the user wrote it */
	const char *rclone;	/* its part REMOTE:PATH; NULL: a directory */
};

/* Checks the form of the name, and that rclone is installed. Does not contact the destination. */
int remote_init(struct remote *remote, const char *name);

/* Returns true for names like host:path and s3://bucket. */
bool remote_has_host(const char *name);
/* Returns true if backup has written the directory without --continuous. */
bool remote_is_single_copy(const struct remote *remote);

/* Replaces `labels` with the pieces of a folder, or with the folders if `folder` is NULL. A missing directory is empty. */
int remote_list(const struct remote *remote, const struct label *folder, struct labels *labels);

/* Stores the piece that is in `from` under its name. Idempotent. */
int remote_put(const struct remote *remote, const struct label *folder, const struct label *piece, const struct folder *from);

/*
 * Opens a directory `found` that has these pieces of one group. rclone downloads them into `scratch`. A piece is missing there
 * if rclone cannot decrypt it.
 */
int remote_fetch(const struct remote *remote, const struct label *folder, const struct label *pieces, size_t count,
    const struct folder *scratch, struct folder *found);

/* Reads the start of the piece. Returns false after any other error, so that a key need not allow reads. Reports nothing. */
bool remote_cannot_decrypt(const struct remote *remote, const struct label *folder, const struct label *piece);

/* Idempotent. */
int remote_delete(const struct remote *remote, const struct label *folder);

#endif
