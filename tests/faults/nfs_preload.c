/*
 * Preloaded to imitate NFS, where an exclusive flock needs a descriptor that is open for writing.
 * With NFS_FULL set the server has no space left, which a client learns only when it flushes.
 */
#include <sys/file.h>
#include <sys/syscall.h>

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

int
fdatasync(int fd)
{
	if (getenv("NFS_FULL") == NULL)
		return (int)syscall(SYS_fdatasync, fd);
	unsetenv("NFS_FULL");	/* the kernel reports the error once */
	errno = ENOSPC;
	return -1;
}

int
flock(int fd, int operation)
{
	if ((operation & LOCK_EX) != 0 && (fcntl(fd, F_GETFL) & O_ACCMODE) == O_RDONLY) {
		errno = EBADF;
		return -1;
	}
	return (int)syscall(SYS_flock, fd, operation);
}
