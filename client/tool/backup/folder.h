/* An open directory, with its path for messages. Functions that return int report their errors and return an enum tool_exit. */
#ifndef CLIENT_FOLDER_H
#define CLIENT_FOLDER_H

#include <dirent.h>
#include <limits.h>
#include <stdbool.h>
#include <stdint.h>

#include "client/shared/tool.h"

enum { FOLDER_MODE = 0750 };

struct folder {
	int fd;		/* -1: not open */
	char path[PATH_MAX];
	struct tool_reason *reason;	/* gets the errors of calls on this folder and on its subdirectories; nullptr: stderr */
};

/* `parent` may be NULL. `flags` may have O_CREAT and O_NOFOLLOW. With O_CREAT, root gives the directory the parent's owner. */
int folder_open(struct folder *folder, const struct folder *parent, const char *name, int flags);
/* The same without a parent. `reason` must outlive the calls on the folder. */
int folder_open_path(struct folder *folder, const char *path, int flags, struct tool_reason *reason);
void folder_close(struct folder *folder);

/* Returns a copy whose errors go to `reason`. It shares the descriptor, so do not close it. */
struct folder folder_borrow(const struct folder *folder, struct tool_reason *reason);

/* Fails if the path no longer leads to the open directory. */
int folder_check_path(const struct folder *folder);

/* Reports "cannot ACTION PATH/NAME" with errno. */
int folder_fail(const struct folder *folder, const char *action, const char *name);

/*
 * folder_create_file replaces any old file and returns the descriptor. folder_set_time returns 0. On failure both return -1 with
 * errno and print nothing. A file system that refuses modes or times causes one notice. Root gives the file the folder's owner.
 */
int folder_create_file(const struct folder *folder, const char *name);
int folder_set_time(const struct folder *folder, int fd, int64_t modified_ns);

/* Flushes a file, "." or "..". Thread-safe. */
int folder_flush(const struct folder *folder, const char *name);

/* Opens a subdirectory or "." for readdir, without following a link. Returns NULL with errno. */
DIR *folder_list(const struct folder *folder, const char *name);

/* Returns true for the entries that an unused mount point may have: lost+found and no-mount. */
bool folder_is_mount_name(const char *name);

/* Reports "PATH is not empty" and `advice`. The entry's name goes before the semicolon of `advice`. */
int folder_refuse_entry(const struct folder *folder, const char *name, const char *advice);
/* Fails in that way if there is any entry besides those and `allowed`. */
int folder_expect_empty(const struct folder *folder, const char *allowed, const char *advice);

/* Returns true if `path` is `directory` or lies below it. The last component of `path` need not exist. */
bool folder_is_inside(const char *path, const char *directory);

/*
 * These three return 0, or -1 with errno, and print nothing. folder_visit calls `visit` for each entry in order, until that
 * fails in the same way. The other two accept a missing name, and folder_remove_tree follows no link.
 */
int folder_visit(int fd, int (*visit)(int fd, const char *name, void *context), void *context);
int folder_visit_path(int at_fd, const char *path, int (*visit)(int fd, const char *name, void *context), void *context);
int folder_remove_tree(int at_fd, const char *name);

/* Like segment_write, but flushes each MiB. One large flush would hold up the broker's forced writes on the same disk. */
int folder_write_gently(int fd, const void *bytes, size_t size, int64_t position);

#endif
