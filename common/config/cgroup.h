/* The limits of this process's control groups and their ancestors, in cgroup v1 and v2. Knows nothing of the settings. */
#ifndef COMMON_CGROUP_H
#define COMMON_CGROUP_H

#include <stdint.h>

/* 0 means that there is no limit, or that it cannot be read. */
struct cgroup_limits {
	int64_t machine_bytes;	/* the machine's own memory, which limits every group */
	int64_t memory_bytes;
	int64_t processors;	/* the CPU quota, rounded up */
	int64_t processes;	/* threads count too */
};

/* The default is "/proc/self". Tests set another directory with the files cgroup and mountinfo. */
extern const char *cgroup_process;

/* The default is 0. Tests set it to fake the size of the machine's memory. */
extern int64_t cgroup_faked_machine_bytes;

struct cgroup_limits cgroup_read_limits(void);

/* Returns a clause about available memory, to append to advice to raise a buffer size. The next call overwrites it. */
const char *cgroup_advise_memory(void);

/* Returns the systemd service that this process runs in, such as "logbroker.service", or NULL. The next call overwrites it. */
const char *cgroup_name_service(void);

#endif
