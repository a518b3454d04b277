/* Reads the kernel's table of mounts. Knows nothing of fstab. Any thread; the calls may block. */
#ifndef COMMON_MOUNTS_H
#define COMMON_MOUNTS_H

#include <limits.h>
#include <stdio.h>

/* Unlike /proc/self/mounts and getmntent, this table has the root and the device of each mount. */
#define MOUNTS_TABLE "/proc/self/mountinfo"

/* The path "/" is empty. */
struct mounts_entry {
	char point[PATH_MAX];
	char root[PATH_MAX];	/* the directory of the file system that appears at `point` */
	char source[256], type[32];
	char options[1024];	/* those of the file system; the rest of a longer list is missing */
	char device[32];	/* unlike st_dev, this is the same for all subvolumes of a btrfs */
	int id, parent_id;
};

/* Reads the next entry of an open table. Returns false at its end, or after an error. */
[[nodiscard]] bool mounts_read_next(FILE *table, struct mounts_entry *mount);

/*
 * Finds the mount that decides where the existing `path` is stored. That is never a directory which is bound onto itself, as by
 * ReadWritePaths= of systemd. Starts no automount at the path's end. Returns false if the kernel cannot tell.
 */
[[nodiscard]] bool mounts_find(const char *path, struct mounts_entry *mount);

#endif
