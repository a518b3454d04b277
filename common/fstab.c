/* See fstab.h. */
#include "common/fstab.h"

#include <errno.h>
#include <fcntl.h>
#include <mntent.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/mounts.h"
#include "common/quote.h"

constexpr uint64_t BTRFS_SUBVOLUME_INODE = 256;

struct place {
	char whole[PATH_MAX];		/* absolute, tidy and without links */
	char existing[PATH_MAX];	/* the part of it that exists */
};

/* Removes each "/." and each slash that no name follows, so the root becomes empty. */
static void
tidy_path(char *path)
{
	char *to = path;

	for (const char *from = path; *from != '\0';) {
		size_t length = 1 + strcspn(from + 1, "/");

		if (strncmp(from, "/.", length) != 0)
			to = (char *)memmove(to, from, length) + length;
		from += length;
	}
	*to = '\0';
}

/*
 * Like realpath, but keeps the names at the end that are missing or forbidden. Any other error may come from an automount. Each
 * further attempt would start that again, and systemd switches it off after a few failures.
 */
static bool
resolve_path(const char *path, struct place *place)
{
	size_t length = strlen(path);
	char start[PATH_MAX];

	for (;;) {
		snprintf(start, sizeof(start), "%s%.*s", path[0] == '/' ? "" : "./", (int)length, path);
		if (realpath(start, place->existing) != nullptr)
			break;
		if (length == 0 || (errno != ENOENT && errno != EACCES))
			return false;
		do
			length--;
		while (length > 0 && path[length - 1] != '/');
	}
	if (snprintf(place->whole, PATH_MAX, "%s/%s", place->existing, path + length) >= PATH_MAX)
		return false;
	tidy_path(place->whole);
	return true;
}

/* Both are tidy. False for the root, which is always there, and for the "none" of a swap entry. */
static bool
is_at_or_above(const char *point, const char *path)
{
	size_t length = strlen(point);

	return point[0] == '/' && strncmp(path, point, length) == 0 && (path[length] == '/' || path[length] == '\0');
}

static int
count_levels(const char *path)
{
	int count = 0;

	for (; (path = strchr(path, '/')) != nullptr; path++)
		count++;
	return count;
}

static bool
is_remote(const char *source)
{
	return strchr(source, ':') != nullptr || strncmp(source, "//", 2) == 0;
}

static bool
is_same_directory(const char *a, const char *b)
{
	struct stat first, second;

	return stat(a, &first) == 0 && stat(b, &second) == 0 && first.st_dev == second.st_dev && first.st_ino == second.st_ino;
}

/* The mount point is bound onto itself, inside the mount `outer`. Returns true if the line's own mount can look like that. */
static bool
may_cover_itself(const struct mntent *line, const char *point, uint64_t inode, const struct mounts_entry *outer)
{
	if (hasmntopt(line, "bind") != nullptr || hasmntopt(line, "rbind") != nullptr)
		return is_same_directory(line->mnt_fsname, point);
	if (hasmntopt(line, "subvol") != nullptr || hasmntopt(line, "subvolid") != nullptr)
		return inode == BTRFS_SUBVOLUME_INODE;
	/* Two exports of one server can share a file system. */
	return is_remote(line->mnt_fsname) && is_remote(outer->source);
}

/* `point` is above the place. The line does not matter if the place is on a mount further down. */
static bool
is_unmounted(const struct mntent *line, const char *point, const struct place *place)
{
	struct mounts_entry mount;
	struct statx status;

	if (!mounts_find(place->existing, &mount) || count_levels(mount.point) >= count_levels(point))
		return false;
	if (statx(AT_FDCWD, point, AT_STATX_DONT_SYNC | AT_NO_AUTOMOUNT, STATX_INO, &status) == -1)
		return errno == ENOENT;
	return (status.stx_attributes & STATX_ATTR_MOUNT_ROOT) == 0 || !may_cover_itself(line, point, status.stx_ino, &mount);
}

static bool
is_overruled(const char *point)
{
	char marker[PATH_MAX + sizeof(FSTAB_NO_MOUNT_NAME)];

	snprintf(marker, sizeof(marker), "%s/" FSTAB_NO_MOUNT_NAME, point);
	return access(marker, F_OK) == 0;
}

static void
write_message(struct fstab_message *message, const char *point)
{
	char *quoted = quote_escape(point);

	snprintf(message->text, sizeof(message->text), "%s is in /etc/fstab, but is not mounted; run mount '%s'. If that line is "
	    "outdated, remove it, or create the file %s/" FSTAB_NO_MOUNT_NAME, point, quoted != nullptr ? quoted : point, point);
	free(quoted);
}

/* Touches only the mount points above the path, because a look at another one could hang, or mount it. */
bool
fstab_lacks_mount(const char *path, struct fstab_message *message)
{
	char spelled[PATH_MAX], text[2 * PATH_MAX];
	struct place place, resolved;
	struct mntent line;
	bool is_missing = false;
	FILE *table;

	if (!resolve_path(path, &place) || (table = setmntent("/etc/fstab", "re")) == nullptr)
		return false;
	snprintf(spelled, sizeof(spelled), "%s", path);
	tidy_path(spelled);
	while (!is_missing && getmntent_r(table, &line, text, sizeof(text)) != nullptr) {
		const char *point = line.mnt_dir;

		tidy_path(line.mnt_dir);
		/* The line and the path may use the same link, such as /mnt on Fedora CoreOS. */
		if (is_at_or_above(point, spelled) && resolve_path(point, &resolved))
			point = resolved.whole;
		is_missing = is_at_or_above(point, place.whole) && is_unmounted(&line, point, &place) && !is_overruled(point);
		if (is_missing)
			write_message(message, point);
	}
	endmntent(table);
	return is_missing;
}
