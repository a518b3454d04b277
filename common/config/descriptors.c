/* See descriptors.h. */
#include "common/config/descriptors.h"

#include <sys/param.h>

enum {
	/* Standard descriptors, event loop, lock, listening sockets, the reserve, a few HTTP clients. */
	DESCRIPTORS_OF_PROCESS = 32,
	DESCRIPTORS_PER_WORKER = 3,	/* the supervisor's: both ends of the channel, board */
	DESCRIPTORS_PER_PARTITION = 2,	/* the worker's: directory and active segment */
	SEALED_PER_PARTITION = 16,	/* the worker's, as long as there are some to spare: sealed segments that are read */
};

int64_t
descriptors_count_kept(int32_t workers, int64_t largest_group)
{
	return DESCRIPTORS_OF_PROCESS + (int64_t)DESCRIPTORS_PER_WORKER * workers + DESCRIPTORS_PER_PARTITION * largest_group;
}

int64_t
descriptors_count_connections(int64_t limit, int32_t workers, int64_t largest_group)
{
	int64_t left = limit - descriptors_count_kept(workers, largest_group);

	/* A segment that cannot be opened is tried again, so these take no more than half. */
	return (left - MIN(SEALED_PER_PARTITION * largest_group, left / 2)) / 2;
}
