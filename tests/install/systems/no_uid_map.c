/* A preload that imitates Ubuntu 24.04: an ordinary user can create a user namespace, but cannot write its uid_map. */
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

int
open(const char *path, int flags, ...)
{
	va_list rest;
	int mode;

	if (strcmp(path, "/proc/self/uid_map") == 0 && (flags & O_ACCMODE) != O_RDONLY) {
		errno = EPERM;
		return -1;
	}
	va_start(rest, flags);
	mode = va_arg(rest, int);
	va_end(rest);
	return (int)syscall(SYS_openat, AT_FDCWD, path, flags, mode);
}

int open64(const char *path, int flags, ...) __attribute__((alias("open")));
