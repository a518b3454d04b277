/*
 * Preloaded into a broker: a distant disk that serves any number of requests at once. Each fdatasync takes FAR_FLUSH_US longer.
 * With FAR_READ_US, no page of a file is ever in memory, and each pread takes that much longer.
 */
#undef _FORTIFY_SOURCE
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/syscall.h>
#include <unistd.h>

static void
add_delay(const char *variable)
{
	const char *us = getenv(variable);

	if (us != NULL)
		usleep((useconds_t)strtoul(us, NULL, 10));
}

int
fdatasync(int fd)
{
	add_delay("FAR_FLUSH_US");
	return (int)syscall(SYS_fdatasync, fd);
}

ssize_t
pread(int fd, void *to, size_t size, off_t position)
{
	add_delay("FAR_READ_US");
	return syscall(SYS_pread64, fd, to, size, position);
}

int
mincore(void *address, size_t size, unsigned char *pages)
{
	if (getenv("FAR_READ_US") == NULL)
		return (int)syscall(SYS_mincore, address, size, pages);
	memset(pages, 0, howmany(size, (size_t)sysconf(_SC_PAGESIZE)));
	return 0;
}
