/* Finds out from /etc/fstab whether the disk of a path is missing. Any thread; the calls may block. */
#ifndef COMMON_FSTAB_H
#define COMMON_FSTAB_H

#include <limits.h>

/* A file of this name in a mount point overrules the table. */
#define FSTAB_NO_MOUNT_NAME "no-mount"

struct fstab_message {
	char text[3 * PATH_MAX + 160];
};

/*
 * Returns true if `path` is at or below a mount point of the table, and nothing is mounted there or further down its way.
 * `message` then names that mount point and the ways forward. The path need not exist. Returns false if the table or the kernel
 * cannot tell.
 */
[[nodiscard]] bool fstab_lacks_mount(const char *path, struct fstab_message *message);

#endif
