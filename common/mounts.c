/* See mounts.h. */
#include "common/mounts.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

static_assert(PATH_MAX == 4096, "parse_line has this width");

static bool
parse_line(const char *line, struct mounts_entry *mount)
{
	const char *rest = strstr(line, " - ");

	if (rest == nullptr || sscanf(rest, " - %*s %255s", mount->source) != 1)
		return false;
	/* NOLINTNEXTLINE(cert-err34-c): the kernel writes this number */
	if (sscanf(line, "%*d %d %31s %4095s %4095s", &mount->parent_id, mount->device, mount->root, mount->point) != 4)
		return false;
	if (strcmp(mount->root, "/") == 0)
		mount->root[0] = '\0';
	if (strcmp(mount->point, "/") == 0)
		mount->point[0] = '\0';
	return true;
}

static bool
read_entry(FILE *table, long id, struct mounts_entry *mount)
{
	char *line = nullptr;
	size_t size = 0;
	bool is_found = false;

	rewind(table);
	while (!is_found && getline(&line, &size, table) != -1)
		is_found = strtol(line, nullptr, 10) == id && parse_line(line, mount);
	free(line);
	return is_found;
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
	if ((status.stx_mask & STATX_MNT_ID) == 0 || (table = fopen("/proc/self/mountinfo", "re")) == nullptr)
		return false;
	/* After chroot, the table can lack the mount of the root. */
	if (!read_entry(table, (long)status.stx_mnt_id, mount))
		*mount = (struct mounts_entry){};
	while (mount->point[0] != '\0' && read_entry(table, mount->parent_id, &parent) && is_bound_onto_itself(mount, &parent))
		*mount = parent;
	has_failed = ferror(table) != 0;
	fclose(table);
	return !has_failed;
}
