/* Putting in order what was inherited; see process.h. */
#include "common/process.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "common/log.h"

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
