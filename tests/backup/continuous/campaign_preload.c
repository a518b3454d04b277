/*
 * Preloaded into the backup's writer. Before each of these calls, it sends the line "CALL FILE" to the socket CAMPAIGN_TAP, and
 * waits for a byte. So campaign_writer.py can hold or kill the writer at a chosen call, and sees what each flush covers.
 */
#undef _FORTIFY_SOURCE	/* it defines openat inline */
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/un.h>

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* Each call has its own connection, because the writer may have threads and children. */
static void
announce_call(const char *call, const char *file)
{
	struct sockaddr_un address = { .sun_family = AF_UNIX };
	int fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);
	char answer;

	snprintf(address.sun_path, sizeof(address.sun_path), "%s", getenv("CAMPAIGN_TAP"));
	if (connect(fd, (struct sockaddr *)&address, sizeof(address)) == -1 || dprintf(fd, "%s %s", call, file) < 0 ||
	    TEMP_FAILURE_RETRY(read(fd, &answer, 1)) != 1)
		raise(SIGKILL);
	close(fd);
}

static void
announce_call_on(const char *call, int fd)
{
	char link[64];

	snprintf(link, sizeof(link), "/proc/%d/fd/%d", (int)getpid(), fd);
	announce_call(call, link);
}

int
openat(int dir_fd, const char *name, int flags, ...)
{
	va_list arguments;
	mode_t mode = 0;

	va_start(arguments, flags);
	if ((flags & O_CREAT) != 0 || (flags & O_TMPFILE) == O_TMPFILE)
		mode = va_arg(arguments, mode_t);
	va_end(arguments);
	if ((flags & O_CREAT) != 0)
		announce_call("create", name);
	else if (strstr(name, ".log") != NULL)
		announce_call("open", name);
	return (int)syscall(SYS_openat, dir_fd, name, flags, mode);
}

ssize_t
pwrite(int fd, const void *from, size_t size, off_t position)
{
	announce_call_on("write", fd);
	return syscall(SYS_pwrite64, fd, from, size, position);
}

int
fsync(int fd)
{
	announce_call_on("flush", fd);
	return (int)syscall(SYS_fsync, fd);
}

int
fdatasync(int fd)
{
	announce_call_on("flush", fd);
	return (int)syscall(SYS_fdatasync, fd);
}

int
mkdirat(int dir_fd, const char *name, mode_t mode)
{
	announce_call("mkdir", name);
	return (int)syscall(SYS_mkdirat, dir_fd, name, mode);
}

int
renameat(int from_fd, const char *from, int to_fd, const char *to)
{
	announce_call("rename", to);
	return (int)syscall(SYS_renameat2, from_fd, from, to_fd, to, 0);
}

int
unlinkat(int dir_fd, const char *name, int flags)
{
	announce_call("unlink", name);
	return (int)syscall(SYS_unlinkat, dir_fd, name, flags);
}
