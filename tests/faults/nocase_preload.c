/* Preloaded to imitate a disk that ignores case, in every directory whose path contains "nocase". */
#undef _FORTIFY_SOURCE
#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

/* Returns the stored spelling of `name`, valid until the thread's next call. */
static const char *
find_spelling(int dir_fd, const char *name)
{
	static _Thread_local char found[NAME_MAX + 1];
	char link[64], path[PATH_MAX] = "";
	const struct dirent *entry;
	DIR *dir;

	snprintf(link, sizeof(link), "/proc/self/fd/%d", dir_fd);
	if (readlink(link, path, sizeof(path) - 1) == -1 || strstr(path, "nocase") == NULL || (dir = opendir(link)) == NULL)
		return name;
	while ((entry = readdir(dir)) != NULL && strcasecmp(entry->d_name, name) != 0)
		continue;
	if (entry != NULL) {
		snprintf(found, sizeof(found), "%s", entry->d_name);
		name = found;
	}
	closedir(dir);
	return name;
}

int
openat(int dir_fd, const char *name, int flags, ...)
{
	va_list arguments;
	mode_t mode;

	va_start(arguments, flags);
	mode = (flags & O_CREAT) != 0 ? va_arg(arguments, mode_t) : 0;
	va_end(arguments);
	return (int)syscall(SYS_openat, dir_fd, find_spelling(dir_fd, name), flags, mode);
}

int
mkdirat(int dir_fd, const char *name, mode_t mode)
{
	return (int)syscall(SYS_mkdirat, dir_fd, find_spelling(dir_fd, name), mode);
}

int
faccessat(int dir_fd, const char *name, int mode, int flags)
{
	(void)flags;
	return (int)syscall(SYS_faccessat, dir_fd, find_spelling(dir_fd, name), mode);
}
