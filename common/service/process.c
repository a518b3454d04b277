/* Putting in order what was inherited; see process.h. */
#include "common/service/process.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "common/log.h"

#ifdef SYS_close_range
/* Fails before Linux 5.9, and under seccomp filters that do not know the call. */
static bool
close_in_one_call(int first)
{
	return syscall(SYS_close_range, first, ~0U, 0) == 0;
}
#else
static bool
close_in_one_call(int first __attribute__((unused)))
{
	return false;
}
#endif

/* Returns the number that names an entry of /proc/self/fd, or -1 for "." and "..". */
static int
parse_descriptor(const char *name)
{
	int fd = 0;

	if (*name == '.')
		return -1;
	for (; *name != '\0'; name++)
		fd = fd * 10 + (*name - '0');
	return fd;
}

/* Calls getdents64 directly, because opendir is not async-signal-safe. */
static bool
close_listed(int first)
{
	struct dirent64 entries[8];
	int directory = open("/proc/self/fd", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	long bytes;

	if (directory < 0)
		return false;
	while ((bytes = syscall(SYS_getdents64, directory, entries, sizeof(entries))) > 0)
		for (long at = 0; at < bytes;) {
			const char *entry = (const char *)entries + at;
			int fd = parse_descriptor(entry + offsetof(struct dirent64, d_name));
			unsigned short length;

			if (fd >= first && fd != directory)
				close(fd);
			memcpy(&length, entry + offsetof(struct dirent64, d_reclen), sizeof(length));
			at += length;
		}
	close(directory);
	return bytes == 0;
}

void
process_close_from(int first)
{
	struct rlimit limit = { 0 };

	if (close_in_one_call(first) || close_listed(first))
		return;
	/* Slow with a high limit, but reached only if the list cannot be read, as when all descriptors are in use. */
	getrlimit(RLIMIT_NOFILE, &limit);
	for (int fd = first; (rlim_t)fd < limit.rlim_cur; fd++)
		close(fd);
}

int
process_open_standard_descriptors(void)
{
	int fd;

	do {
		fd = open("/dev/null", O_RDWR);
		if (fd < 0) {
			fprintf(stderr, "%s: cannot open /dev/null: %s; a chroot or container must provide it\n",
			    program_invocation_short_name, strerror(errno));
			return -1;
		}
	} while (fd <= STDERR_FILENO);
	close(fd);
	return 0;
}

bool
process_has_proc(void)
{
	if (access("/proc/self/fd", F_OK) == 0)
		return true;
	log_error("cannot start: /proc/self/fd: %s; mount /proc in the chroot or container", strerror(errno));
	return false;
}

int64_t
process_raise_descriptor_limit(void)
{
	struct rlimit limit;

	if (getrlimit(RLIMIT_NOFILE, &limit) != 0)
		return 1024;
	if (limit.rlim_cur < limit.rlim_max) {
		struct rlimit raised = { limit.rlim_max, limit.rlim_max };

		if (setrlimit(RLIMIT_NOFILE, &raised) == 0)
			limit = raised;
	}
	return limit.rlim_cur > INT32_MAX ? INT32_MAX : (int64_t)limit.rlim_cur;
}
