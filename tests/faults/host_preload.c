/*
 * For LD_PRELOAD: the host seems to have HOST_PROCESSORS processors (default 2), no cgroup, and a limit of HOST_PROCESSES
 * processes (default: none). The real limits still apply.
 */
#include <dlfcn.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

static rlim_t
read_number(const char *name, rlim_t otherwise)
{
	const char *text = getenv(name);

	return text != NULL ? strtoul(text, NULL, 10) : otherwise;
}

int
sched_getaffinity(pid_t pid, size_t size, cpu_set_t *set)
{
	(void)pid;
	CPU_ZERO_S(size, set);
	for (size_t count = read_number("HOST_PROCESSORS", 2); count > 0; count--)
		CPU_SET_S(count - 1, size, set);
	return 0;
}

int
getrlimit(__rlimit_resource_t resource, struct rlimit *limit)
{
	if (resource != RLIMIT_NPROC)
		return prlimit(0, resource, NULL, limit);
	limit->rlim_cur = limit->rlim_max = read_number("HOST_PROCESSES", RLIM_INFINITY);
	return 0;
}

FILE *
fopen(const char *path, const char *mode)
{
	FILE *(*next)(const char *, const char *);

	*(void **)&next = dlsym(RTLD_NEXT, "fopen64");
	return next(strcmp(path, "/proc/self/cgroup") == 0 ? "/dev/null" : path, mode);
}
