/* See installed.h. */
#include "supervisor/status/installed.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* Each supervisor of this release has these bytes in its file, because it searches for them. */
static const char stamp[] = "the supervisor of release " PACKAGE_VERSION;

/* Returns true, with the program's path, if the kernel marks that as deleted. */
static bool
find_replaced_path(pid_t pid, char path[PATH_MAX])
{
	static const char mark[] = " (deleted)";
	const size_t mark_length = sizeof(mark) - 1;
	char link[64];
	ssize_t length;

	snprintf(link, sizeof(link), "/proc/%ld/exe", (long)pid);
	length = readlink(link, path, PATH_MAX);
	if (length <= (ssize_t)mark_length || memcmp(path + length - mark_length, mark, mark_length) != 0)
		return false;
	path[(size_t)length - mark_length] = '\0';
	return true;
}

bool
installed_has_replaced(pid_t pid)
{
	char path[PATH_MAX];

	return pid != 0 && find_replaced_path(pid, path);
}

/* Returns false if the file cannot be read. */
static bool
lacks_stamp(FILE *file)
{
	char *text = NULL;
	size_t room = 0;
	ssize_t size;

	do
		size = getdelim(&text, &room, '\0', file);
	while (size > 0 && memmem(text, (size_t)size, stamp, sizeof(stamp)) == NULL);
	free(text);
	return size <= 0 && feof(file);
}

static bool
is_same_file(const struct stat *a, const struct stat *b)
{
	return a->st_ino == b->st_ino && a->st_size == b->st_size && memcmp(&a->st_ctim, &b->st_ctim, sizeof(a->st_ctim)) == 0;
}

bool
installed_is_other_release(struct installed *installed)
{
	char path[PATH_MAX];
	struct stat now;
	FILE *file;

	if (!find_replaced_path(getpid(), path))
		return false;
	if (stat(path, &now) == -1)
		return errno == ENOENT;
	if (!is_same_file(&now, &installed->file) && (file = fopen(path, "re")) != NULL) {
		*installed = (struct installed){ now, lacks_stamp(file) };
		fclose(file);
	}
	return installed->differs;
}
