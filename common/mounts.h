/* Finds the mount that holds a path, from /proc/self/mountinfo. Knows nothing of fstab. Any thread; the call may block. */
#ifndef COMMON_MOUNTS_H
#define COMMON_MOUNTS_H

#include <limits.h>

/* The texts keep the kernel's escapes, such as \040 for a space. The path "/" is empty. */
struct mounts_entry {
	char point[PATH_MAX];
	char root[PATH_MAX];	/* the directory of the file system that appears at `point` */
	char source[256];
	char device[32];	/* unlike st_dev, this is the same for all subvolumes of a btrfs */
	int parent_id;
};

/*
 * Finds the mount that decides where the existing `path` is stored. That is never a directory which is bound onto itself, as by
 * ReadWritePaths= of systemd. Starts no automount at the path's end. Returns false if the kernel cannot tell.
 */
[[nodiscard]] bool mounts_find(const char *path, struct mounts_entry *mount);

#endif
