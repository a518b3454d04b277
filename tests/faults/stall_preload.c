/*
 * Preloaded into a broker. A file CALL.HOW in the current directory changes that call for as long as the file exists.
 * CALL is "write" or "flush". HOW is "sleep" (state S, as on FUSE), "block" (state D, as on a block device) or "abort".
 * A call that begins to wait creates the directory "stalled".
 */
#include <sched.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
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
	if (!is_set(call, "block"))
		return;
	/* CLONE_VFORK keeps the caller in state D until the child exits. */
	child = (pid_t)syscall(SYS_clone, (long)(CLONE_VFORK | SIGCHLD), 0L, 0L, 0L, 0L);
	if (child == 0) {
		sleep_while_set(call, "block");
		syscall(SYS_exit_group, 0);
	}
	waitpid(child, NULL, 0);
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
