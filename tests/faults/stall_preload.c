/*
 * Preloaded into a broker. A file CALL.HOW in the current directory changes that call for as long as the file exists.
 * CALL is "write", "flush" or "list", which is the creation of known/. HOW is "sleep" (state S, as on FUSE), "block" (state D, as
 * on a block device), "slow" (state D for one second), "crawl" (for 2.5 s) or "abort". A call that begins to wait creates the
 * directory "stalled".
 * The counters of every block device stand still, except while the file "device.busy" or "device.flushing" exists.
 */
#undef _FORTIFY_SOURCE
#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

static bool
is_set(const char *call, const char *how)
{
	char name[32];

	snprintf(name, sizeof(name), "%s.%s", call, how);
	return access(name, F_OK) == 0;
}

static void
sleep_while_set(const char *call, const char *how)
{
	while (is_set(call, how)) {
		mkdir("stalled", 0700);
		usleep(170000);
	}
}

static void
stall_call(const char *call)
{
	pid_t child;

	if (is_set(call, "abort"))
		abort();
	sleep_while_set(call, "sleep");
	if (!is_set(call, "block") && !is_set(call, "slow") && !is_set(call, "crawl"))
		return;
	/* CLONE_VFORK keeps the caller in state D until the child exits. */
	child = (pid_t)syscall(SYS_clone, (long)(CLONE_VFORK | SIGCHLD), 0L, 0L, 0L, 0L);
	if (child == 0) {
		if (is_set(call, "slow"))
			sleep(1);
		if (is_set(call, "crawl"))
			usleep(2500000);
		sleep_while_set(call, "block");
		syscall(SYS_exit_group, 0);
	}
	waitpid(child, NULL, 0);
}

static int
open_counters(void)
{
	static int writes = 1, flushes = 1;
	int fd = memfd_create("counters", MFD_CLOEXEC);

	writes += is_set("device", "busy");
	flushes += is_set("device", "flushing");
	dprintf(fd, "%8d %8d %8d %8d %8d 0 0 0 1 0 0 0 0 0 0 %8d 0\n", 7, 0, 56, 3, writes, flushes);
	lseek(fd, 0, SEEK_SET);
	return fd;
}

int
open(const char *path, int flags, ...)
{
	va_list arguments;
	mode_t mode;

	if (strncmp(path, "/sys/dev/block/", strlen("/sys/dev/block/")) == 0)
		return open_counters();
	va_start(arguments, flags);
	mode = (flags & O_CREAT) != 0 || (flags & O_TMPFILE) == O_TMPFILE ? va_arg(arguments, mode_t) : 0;
	va_end(arguments);
	return openat(AT_FDCWD, path, flags, mode);
}

int
mkdirat(int dir_fd, const char *path, mode_t mode)
{
	if (strcmp(path, "known") == 0)
		stall_call("list");
	return (int)syscall(SYS_mkdirat, dir_fd, path, mode);
}

ssize_t
pwrite(int fd, const void *from, size_t size, off_t position)
{
	stall_call("write");
	return syscall(SYS_pwrite64, fd, from, size, position);
}

int
fdatasync(int fd)
{
	stall_call("flush");
	return (int)syscall(SYS_fdatasync, fd);
}
