/*
 * The destination of a continuous backup: a directory, or a path of rclone. Knows the names of pieces, not their content.
 * It keeps nothing open, so that a disk can be unmounted. Functions that return int report their errors and return an
 * enum tool_exit. TOOL_REFUSED: the server has answered that it does not allow the request.
 */
#ifndef CLIENT_REMOTE_H
#define CLIENT_REMOTE_H

#include "client/tool/backup/folder.h"
#include "client/tool/continuous/format/label.h"

#define REMOTE_RCLONE_PREFIX "rclone:"

enum { REMOTE_FLAGS = 3 };

struct remote {
	const char *name;	/* as the user wrote it */
	const char *rclone;	/* its part REMOTE:PATH; NULL: a directory */
	const char *const *flags;	/* REMOTE_FLAGS further ones for rclone's listings, or NULL */
	bool retries;		/* a failed listing; the writer does not, because it has its rounds */
	struct tool_reason *reason;	/* gets the errors of calls on this remote; nullptr: stderr */
};

struct remote_path {
	char text[PATH_MAX];
};

/* The path for rclone or for open(2). `directory` and `file` may be empty. */
struct remote_path remote_join_path(const struct remote *remote, const char *directory, const char *file);
/* The path of a local file, for rclone. */
struct remote_path remote_join_local_path(const struct folder *folder, const char *file);

/* Checks the form of the name, and that rclone is installed. Does not contact the destination. */
int remote_init(struct remote *remote, const char *name);

/* Returns a copy whose errors go to `reason`. */
struct remote remote_borrow(const struct remote *remote, struct tool_reason *reason);

/* Returns true for names like host:path and s3://bucket. */
bool remote_has_host(const char *name);
/* Returns true if backup has written the directory without --continuous. */
bool remote_is_single_copy(const struct remote *remote);

/* Replaces `labels` with the pieces of a folder, or with the folders if `folder` is NULL. A missing directory is empty. */
int remote_list(const struct remote *remote, const struct label *folder, struct labels *labels);
/* The same for the groups that have the pieces `first` to `last`. */
int remote_list_groups(const struct remote *remote, const struct label *folder, int64_t first, int64_t last, struct labels *labels);

/*
 * Like remote_list, for a name that a listing has just shown. If rclone does not find it, that is a failure, except for a folder
 * that has been deleted since.
 */
int remote_list_known(const struct remote *remote, const struct label *folder, struct labels *labels);

/*
 * Calls `visit` for each subdirectory that is not a folder, until it fails. `visit` returns an enum tool_exit. TOOL_USAGE: the
 * directory or bucket itself does not exist.
 */
int remote_visit_directories(const struct remote *remote, int (*visit)(const char *name, void *context), void *context);

/* Stores the piece that is in `from` under its name. Idempotent. */
int remote_put(const struct remote *remote, const struct label *folder, const struct label *piece, const struct folder *from);

/* Idempotent. */
int remote_delete(const struct remote *remote, const struct label *folder);

#endif
