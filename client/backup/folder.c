/* See folder.h. */
#include "client/backup/folder.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/shared/tool.h"

int
folder_open(struct folder *folder, const struct folder *parent, const char *name, int flags)
{
	int at = parent == NULL ? AT_FDCWD : parent->fd;

	if (parent == NULL || strcmp(name, ".") == 0)
		snprintf(folder->path, PATH_MAX, "%s", parent == NULL ? name : parent->path);
	else
		snprintf(folder->path, PATH_MAX, "%.*s/%.*s", PATH_MAX - NAME_MAX - 2, parent->path, NAME_MAX, name);
	folder->fd = -1;
	if ((flags & O_CREAT) == 0 || mkdirat(at, name, FOLDER_MODE) == 0 || errno == EEXIST)
		folder->fd = openat(at, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC | (flags & O_NOFOLLOW));
	return folder->fd == -1 ? folder_fail(folder, (flags & O_CREAT) != 0 ? "create or open" : "open", "") : TOOL_DONE;
}

void
folder_close(struct folder *folder)
{
	if (folder->fd != -1)
		close(folder->fd);
	folder->fd = -1;
}

int
folder_fail(const struct folder *folder, const char *action, const char *name)
{
	tool_say("cannot %s %s%s%s: %s", action, folder->path, *name == '\0' ? "" : "/", name, strerror(errno));
	return TOOL_INTERNAL;
}

DIR *
folder_list(const struct folder *folder, const char *name)
{
	int fd = openat(folder->fd, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC | O_NOFOLLOW);
	DIR *dir = fd == -1 ? NULL : fdopendir(fd);

	if (dir == NULL && fd != -1)
		close(fd);
	return dir;
}

static bool
is_ignored(const char *name, const char *allowed)
{
	return strcmp(name, ".") == 0 || strcmp(name, "..") == 0 || strcmp(name, "lost+found") == 0 || strcmp(name, allowed) == 0;
}

int
folder_expect_empty(const struct folder *folder, const char *allowed, const char *advice)
{
	DIR *dir = folder_list(folder, ".");
	const struct dirent *entry;
	int result = TOOL_USAGE;

	if (dir == NULL)
		return folder_fail(folder, "read", "");
	errno = 0;
	while ((entry = readdir(dir)) != NULL && is_ignored(entry->d_name, allowed))
		continue;
	if (entry != NULL)
		tool_say("%s is not empty%s", folder->path, advice);
	else
		result = errno == 0 ? TOOL_DONE : folder_fail(folder, "read", "");
	closedir(dir);
	return result;
}
