/* See mounts.h. */
#include "common/mounts.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

static_assert(PATH_MAX == 4096, "parse_line has this width");

/* The kernel writes a blank or a backslash as a backslash and three octal digits. */
static void
decode_path(char *path)
{
	for (char *at = path; (at = strchr(at, '\\')) != nullptr && strlen(at) >= 4; at++) {
		*at = (char)strtol((char[]){ at[1], at[2], at[3], '\0' }, nullptr, 8);
		memmove(at + 1, at + 4, strlen(at + 4) + 1);
	}
	if (strcmp(path, "/") == 0)
		path[0] = '\0';
}

static bool
parse_line(const char *line, struct mounts_entry *mount)
{
	const char *rest = strstr(line, " - ");

	/* The source can be empty, so the options are found from the end. */
	if (rest == nullptr || sscanf(rest, " - %31s %255s", mount->type, mount->source) != 2 ||
	    sscanf(strrchr(rest, ' '), "%1023s", mount->options) != 1)
		return false;
	/* NOLINTNEXTLINE(cert-err34-c): the kernel writes these numbers */
	if (sscanf(line, "%d %d %31s %4095s %4095s", &mount->id, &mount->parent_id, mount->device, mount->root, mount->point) != 5)
		return false;
	decode_path(mount->root);
	decode_path(mount->point);
	return true;
}

bool
mounts_read_next(FILE *table, struct mounts_entry *mount)
{
	char *line = nullptr;
	size_t size = 0;
	bool is_found = false;

	while (!is_found && getline(&line, &size, table) != -1)
		is_found = parse_line(line, mount);
	free(line);
	return is_found;
}

static bool
read_entry(FILE *table, int id, struct mounts_entry *mount)
{
	rewind(table);
	while (mounts_read_next(table, mount))
		if (mount->id == id)
			return true;
	return false;
}

/* True if the mount shows the same directory that it covers. */
static bool
is_bound_onto_itself(const struct mounts_entry *mount, const struct mounts_entry *parent)
{
	size_t root_length = strlen(parent->root);

	if (strcmp(mount->device, parent->device) != 0 || strncmp(mount->root, parent->root, root_length) != 0)
		return false;
	return strcmp(mount->root + root_length, mount->point + strnlen(mount->point, strlen(parent->point))) == 0;
}

bool
mounts_find(const char *path, struct mounts_entry *mount)
{
	struct mounts_entry parent;
	struct statx status;
	bool has_failed;
	FILE *table;

	if (statx(AT_FDCWD, path, AT_STATX_DONT_SYNC | AT_NO_AUTOMOUNT, STATX_MNT_ID, &status) == -1)
		return false;
	if ((status.stx_mask & STATX_MNT_ID) == 0 || (table = fopen(MOUNTS_TABLE, "re")) == nullptr)
		return false;
	/* After chroot, the table can lack the mount of the root. */
	if (!read_entry(table, (int)status.stx_mnt_id, mount))
		*mount = (struct mounts_entry){};
	while (mount->point[0] != '\0' && read_entry(table, mount->parent_id, &parent) && is_bound_onto_itself(mount, &parent))
		*mount = parent;
	has_failed = ferror(table) != 0;
	fclose(table);
	return !has_failed;
}
