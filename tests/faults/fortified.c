/* For the preloads that replace open or openat. With clang and _FORTIFY_SOURCE, a call without a mode goes to these names. */
#undef _FORTIFY_SOURCE
#include <fcntl.h>

int open_fortified(const char *path, int flags) __asm__("__open_2");
int openat_fortified(int dir_fd, const char *path, int flags) __asm__("__openat_2");

int
open_fortified(const char *path, int flags)
{
	return open(path, flags);
}

int
openat_fortified(int dir_fd, const char *path, int flags)
{
	return openat(dir_fd, path, flags);
}
