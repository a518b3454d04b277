/* See cgroup.h. */
#include "common/config/cgroup.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/mounts.h"

enum { SMALL_MACHINE_BYTES = 1024 * 1024 * 1024 };

const char *cgroup_process = "/proc/self";
int64_t cgroup_faked_machine_bytes;

static FILE *
open_file(const char *directory, const char *name)
{
	char path[PATH_MAX];

	return snprintf(path, sizeof(path), "%s/%s", directory, name) < PATH_MAX ? fopen(path, "re") : NULL;
}

/* Returns the number after the first `label` in the file, or 0. */
static int64_t
read_number(const char *directory, const char *name, const char *label)
{
	FILE *file = open_file(directory, name);
	char text[4096] = "", *found;

	if (file == NULL)
		return 0;
	found = fread(text, 1, sizeof(text) - 1, file) > 0 ? strstr(text, label) : NULL;
	fclose(file);
	return found != NULL ? strtoll(found + strlen(label), NULL, 10) : 0;
}

/* The kernel writes "no limit" as "max", as -1, or as almost INT64_MAX. */
static void
lower_limit(int64_t *limit, int64_t value)
{
	if (value > 0 && value < INT64_MAX / 2 && (*limit == 0 || value < *limit))
		*limit = value;
}

static void
read_group(const char *directory, struct cgroup_limits *limits)
{
	/* A group has the files of only one version. */
	int64_t quota = read_number(directory, "cpu.max", "") + read_number(directory, "cpu.cfs_quota_us", "");
	int64_t period = read_number(directory, "cpu.max", " ") + read_number(directory, "cpu.cfs_period_us", "");

	if (quota > 0 && period > 0)
		lower_limit(&limits->processors, (quota - 1) / period + 1);
	lower_limit(&limits->processes, read_number(directory, "pids.max", ""));
	lower_limit(&limits->memory_bytes, read_number(directory, "memory.max", ""));
	lower_limit(&limits->memory_bytes, read_number(directory, "memory.high", ""));
	lower_limit(&limits->memory_bytes, read_number(directory, "memory.limit_in_bytes", ""));
	/* This limit includes the ancestor groups that a container cannot see. Only cgroup v1 reports it. */
	lower_limit(&limits->memory_bytes, read_number(directory, "memory.stat", "hierarchical_memory_limit "));
}

/* The mount at `point` shows the groups from `root` down. In a container, `root` is often the process's own group. */
static void
read_ancestors(const char *group, const char *root, const char *point, struct cgroup_limits *limits)
{
	size_t hidden = strlen(root);
	char path[PATH_MAX];

	if (strncmp(group, root, hidden) != 0 || (group[hidden] != '/' && group[hidden] != '\0') ||
	    strncmp(group + hidden, "/../", 4) == 0 || snprintf(path, sizeof(path), "%s%s/", point, group + hidden) >= PATH_MAX)
		return;
	for (char *slash; (slash = strrchr(path + strlen(point), '/')) != NULL;) {
		*slash = '\0';
		read_group(path, limits);
	}
}

/*
 * A line of `groups` is "ID:CONTROLLERS:GROUP". In v2 it has no controllers; in v1 they are among the options of their mount.
 * "cpu" also matches the mount of cpuset, which has none of the files.
 */
static void
read_mount(const struct mounts_entry *mount, FILE *groups, struct cgroup_limits *limits)
{
	bool is_v2 = strcmp(mount->type, "cgroup2") == 0;
	char line[4096], controllers[256], group[4096];

	if (!is_v2 && strcmp(mount->type, "cgroup") != 0)
		return;
	rewind(groups);
	while (fgets(line, sizeof(line), groups) != NULL)
		if (is_v2 ? sscanf(line, "0::%4095[^\n]", group) == 1 :
		    sscanf(line, "%*[0-9]:%255[^:]:%4095[^\n]", controllers, group) == 2 &&
		    strstr(mount->options, controllers) != NULL)
			read_ancestors(group, mount->root, mount->point, limits);
}

struct cgroup_limits
cgroup_read_limits(void)
{
	FILE *mounts = open_file(cgroup_process, "mountinfo"), *groups = open_file(cgroup_process, "cgroup");
	struct cgroup_limits limits = { .machine_bytes = cgroup_faked_machine_bytes };
	struct mounts_entry mount;

	if (limits.machine_bytes == 0)
		lower_limit(&limits.machine_bytes, (int64_t)sysconf(_SC_PHYS_PAGES) * sysconf(_SC_PAGESIZE));
	while (mounts != NULL && groups != NULL && mounts_read_next(mounts, &mount))
		read_mount(&mount, groups, &limits);
	if (mounts != NULL)
		fclose(mounts);
	if (groups != NULL)
		fclose(groups);
	return limits;
}

const char *
cgroup_advise_memory(void)
{
	static char text[80];
	struct cgroup_limits limits = cgroup_read_limits();
	long long limit = limits.memory_bytes, machine = limits.machine_bytes;

	if (machine > 0 && machine < SMALL_MACHINE_BYTES && (limit == 0 || machine < limit))
		snprintf(text, sizeof(text), "but first add memory to the machine, which has %lldMiB", machine >> 20);
	else if (limit > 0)
		snprintf(text, sizeof(text), "but first raise the memory limit, which is %lldMiB", limit >> 20);
	else
		return "if the machine or container has memory to spare";
	return text;
}

const char *
cgroup_name_service(void)
{
	static char line[PATH_MAX];
	FILE *groups = open_file(cgroup_process, "cgroup");
	const char *name = NULL;

	while (name == NULL && groups != NULL && fgets(line, sizeof(line), groups) != NULL) {
		if (strstr(line, ".service\n") != NULL && strstr(line, ":/system.slice/") != NULL) {
			line[strcspn(line, "\n")] = '\0';
			name = strrchr(line, '/') + 1;
		}
	}
	if (groups != NULL)
		fclose(groups);
	return name;
}
