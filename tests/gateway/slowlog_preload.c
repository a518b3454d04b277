/*
 * Preloaded into a broker. The flushes of partition t/0 wait while the current directory has the file "hold". Other flushes work,
 * unlike with faults/badsync.c. A waiting flush creates the directory that procs_wait_held expects.
 */
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

int
fdatasync(int fd)
{
	char link[32], path[PATH_MAX] = "";

	snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
	if (readlink(link, path, sizeof(path) - 1) > 0 && strstr(path, "/t-0/") != NULL)
		for (; access("hold", F_OK) == 0; usleep(5000))
			mkdir("badsync.held", 0700);
	return (int)syscall(SYS_fdatasync, fd);
}
