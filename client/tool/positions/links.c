/* See links.h. */
#include "client/tool/positions/links.h"

#include <sys/stat.h>

#include <errno.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/shared/tool.h"

enum { LINKS_MAX = 40 };

/* Replaces `name` with the target of that link, in its real directory if that exists. Returns 0, or -1 with errno. */
static int
read_link(char name[PATH_MAX])
{
	char target[PATH_MAX] = "", joined[2 * PATH_MAX], folder[PATH_MAX], *slash;

	if (readlink(name, target, sizeof(target) - 1) < 0)
		return -1;
	snprintf(joined, sizeof(joined), "%s/%s", target[0] == '/' ? "" : dirname(name), target);
	slash = strrchr(joined, '/');
	*slash = '\0';
	if (snprintf(name, PATH_MAX, "%s/%s", realpath(joined, folder) != NULL ? folder : joined, slash + 1) < PATH_MAX)
		return 0;
	errno = ENAMETOOLONG;
	return -1;
}

static bool
owns_directory_of(uid_t user, const char *path)
{
	char copy[PATH_MAX];
	struct stat directory;

	snprintf(copy, sizeof(copy), "%s", path);
	return stat(dirname(copy), &directory) == 0 && directory.st_uid == user;
}

static int
report_error(const char *path, int error)
{
	tool_say("%s: %s", path, tool_explain(error));
	return error == EIO ? TOOL_INTERNAL : TOOL_USAGE;
}

int
links_follow(const char *path, bool saves, char **target)
{
	char name[PATH_MAX];
	uid_t owners[LINKS_MAX];
	struct stat status;
	int count = 0;

	snprintf(name, sizeof(name), "%s", path);
	while (lstat(name, &status) == 0 && S_ISLNK(status.st_mode)) {
		if (count == LINKS_MAX)
			return report_error(path, ELOOP);
		if (read_link(name) != 0)
			return report_error(path, errno);
		owners[count++] = status.st_uid;
	}
	for (int i = 0; i < count && saves && geteuid() == 0; i++) {
		if (owners[i] != 0 && !owns_directory_of(owners[i], name)) {
			tool_say("%s: root follows another user's link only into that user's directory; give the real path", path);
			return TOOL_USAGE;
		}
	}
	if (count == 0)
		return TOOL_DONE;
	*target = strdup(name);
	return *target != NULL ? TOOL_DONE : report_error(path, ENOMEM);
}
