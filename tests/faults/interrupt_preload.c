/*
 * Preloaded into the tool. Counts the calls that change or flush files, and appends "CALL NAME" for each to the file "calls".
 * INTERRUPT_AT is a number or a pattern for that line. Before the first such call, the shell runs INTERRUPT_WITH; if that
 * fails, the call fails with ENOSPC. Flushes are only noted: a real one would wait for the files of all other tests.
 * With INTERRUPT_ATTRIBUTES, modes and times cannot be set, as on a CIFS share.
 */
#include <errno.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

static bool
pass_call(const char *call, const char *name)
{
	static long count;
	static bool done;
	const char *at = getenv("INTERRUPT_AT");
	FILE *calls = fopen("calls", "ae");
	char line[PATH_MAX + 16];

	snprintf(line, sizeof(line), "%s %s", call, name);
	if (calls != NULL) {
		fprintf(calls, "%s\n", line);
		fclose(calls);
	}
	if (done || at == NULL || (++count != atol(at) && fnmatch(at, line, 0) != 0))
		return true;
	done = true;
	unsetenv("LD_PRELOAD");
	if (system(getenv("INTERRUPT_WITH")) == 0)	/* NOLINT(clang-analyzer-optin.taint.GenericTaint): the test sets it */
		return true;
	errno = ENOSPC;
	return false;
}

static bool
pass_call_on(const char *call, int fd)
{
	char link[32], path[PATH_MAX] = "";

	snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
	return readlink(link, path, sizeof(path) - 1) > 0 && pass_call(call, basename(path));
}

ssize_t
pwrite(int fd, const void *from, size_t size, off_t position)
{
	return pass_call_on("write", fd) ? syscall(SYS_pwrite64, fd, from, size, position) : -1;
}

int
fsync(int fd)
{
	return pass_call_on("fsync", fd) ? 0 : -1;
}

int
syncfs(int fd)
{
	return pass_call_on("syncfs", fd) ? 0 : -1;
}

static bool
refuses_attributes(void)
{
	errno = EPERM;
	return getenv("INTERRUPT_ATTRIBUTES") != NULL;
}

int
fchmod(int fd, mode_t mode)
{
	return refuses_attributes() ? -1 : (int)syscall(SYS_fchmod, fd, mode);
}

int
futimens(int fd, const struct timespec times[2])
{
	return refuses_attributes() ? -1 : (int)syscall(SYS_utimensat, fd, NULL, times, 0);
}

int
renameat(int from_fd, const char *from, int to_fd, const char *to)
{
	return pass_call("rename", to) ? (int)syscall(SYS_renameat2, from_fd, from, to_fd, to, 0) : -1;
}

int
unlinkat(int fd, const char *name, int flags)
{
	return pass_call("unlink", name) ? (int)syscall(SYS_unlinkat, fd, name, flags) : -1;
}
