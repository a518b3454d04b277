/* See fstab.h. */
#include "common/fstab.h"

#include <errno.h>
#include <fcntl.h>
#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* Like realpath, but keeps the names at the end that do not exist. The result ends with a slash. */
static bool
resolve_path(const char *path, char whole[PATH_MAX])
{
	char known[PATH_MAX], resolved[PATH_MAX];
	size_t length = strlen(path);

	for (;;) {
		snprintf(known, sizeof(known), "%s%.*s", path[0] == '/' ? "" : "./", (int)length, path);
		if (realpath(known, resolved) != nullptr)
			break;
		if (length == 0)
			return false;
		do
			length--;
		while (length > 0 && path[length - 1] != '/');
	}
	return snprintf(whole, PATH_MAX, "%s/%s/", strcmp(resolved, "/") == 0 ? "" : resolved, path + length) < PATH_MAX;
}

/* Removes the slashes at the end of `point`. False for the root, which is always there, and for the "none" of a swap entry. */
static bool
is_above(char *point, const char *whole)
{
	size_t length = strlen(point);

	while (length > 0 && point[length - 1] == '/')
		point[--length] = '\0';
	return length > 0 && strncmp(whole, point, length) == 0 && whole[length] == '/';
}

static bool
is_unmounted(const char *point)
{
	struct statx status;

	if (statx(AT_FDCWD, point, AT_STATX_DONT_SYNC, 0, &status) == -1)
		return errno == ENOENT;
	return (status.stx_attributes_mask & STATX_ATTR_MOUNT_ROOT) != 0 && (status.stx_attributes & STATX_ATTR_MOUNT_ROOT) == 0;
}

static bool
is_overruled(const char *point)
{
	char marker[PATH_MAX + sizeof(FSTAB_NO_MOUNT_NAME)];

	snprintf(marker, sizeof(marker), "%s/" FSTAB_NO_MOUNT_NAME, point);
	return access(marker, F_OK) == 0;
}

/* Touches only the mount points above the path, because a look at another one could hang, or mount it. */
bool
fstab_lacks_mount(const char *path, struct fstab_message *message)
{
	char whole[PATH_MAX], line[2 * PATH_MAX];
	struct mntent entry;
	bool is_missing = false;
	FILE *table;

	if (!resolve_path(path, whole) || (table = setmntent("/etc/fstab", "re")) == nullptr)
		return false;
	while (!is_missing && getmntent_r(table, &entry, line, sizeof(line)) != nullptr)
		is_missing = is_above(entry.mnt_dir, whole) && is_unmounted(entry.mnt_dir) && !is_overruled(entry.mnt_dir);
	endmntent(table);
	if (is_missing)
		snprintf(message->text, sizeof(message->text), "%s is in /etc/fstab, but is not mounted; mount it. If that line is "
		    "outdated, remove it, or create the file %s/" FSTAB_NO_MOUNT_NAME, entry.mnt_dir, entry.mnt_dir);
	return is_missing;
}
