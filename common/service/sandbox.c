/* Names the setting of the unit that hides or protects a path; see sandbox.h. */
#include "common/service/sandbox.h"

#include <errno.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/mounts.h"

static bool
is_within(const char *path, const char *directory)
{
	size_t length = strlen(directory);

	return strncmp(path, directory, length) == 0 && (path[length] == '/' || path[length] == '\0');
}

const char *
sandbox_advice(const char *path, int error)
{
	bool in_home = is_within(path, "/home") || is_within(path, "/root") || is_within(path, "/run/user");

	if (in_home && (error == EACCES || error == ENOENT || error == EROFS))
		return "; under systemd, ProtectHome= hides this path: choose another one";
	if (error == EROFS)
		return "; under systemd, create the directory and add it to ReadWritePaths= (systemctl edit logbroker)";
	return "";
}

/* Resolves the longest part of `path` that exists into `resolved`, of PATH_MAX bytes. */
static bool
resolve_existing(const char *path, char *resolved)
{
	char copy[PATH_MAX];

	snprintf(copy, sizeof(copy), "%s", path);
	for (char *part = copy; realpath(part, resolved) == NULL; part = dirname(part))
		if (strcmp(part, ".") == 0 || strspn(part, "/") == strlen(part))
			return false;
	return true;
}

const char *
sandbox_explain_owner(const char *path, int error)
{
	static char text[PATH_MAX + 256];
	char resolved[PATH_MAX];
	struct stat status;
	int saved = errno;

	text[0] = '\0';
	if (error == EACCES && resolve_existing(path, resolved) && stat(resolved, &status) == 0 && status.st_uid != geteuid())
		snprintf(text, sizeof(text), "; the broker runs as user %lu, but %s belongs to user %lu and has mode %03o; "
		    "the data directory and its files should belong to the broker's user", (unsigned long)geteuid(), resolved,
		    (unsigned long)status.st_uid, (unsigned)(status.st_mode & ALLPERMS));
	errno = saved;
	return text;
}

/* PrivateTmp= mounts a part of a directory "systemd-private-...". The innermost, latest mount of the path decides. */
static bool
is_private(const char *resolved)
{
	FILE *mounts = fopen(MOUNTS_TABLE, "re");
	struct mounts_entry mount;
	size_t longest = 0;
	bool found = false;

	if (mounts == NULL)
		return false;
	while (mounts_read_next(mounts, &mount)) {
		if (!is_within(resolved, mount.point) || strlen(mount.point) < longest)
			continue;
		longest = strlen(mount.point);
		found = strstr(mount.root, "/systemd-private-") != NULL;
	}
	fclose(mounts);
	return found;
}

bool
sandbox_is_private(const char *path)
{
	char resolved[PATH_MAX];

	return resolve_existing(path, resolved) && is_private(resolved);
}
