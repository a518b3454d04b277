/* See powercut_full.h. */
#include "tests/faults/powercut_full.h"

#include <errno.h>
#include <fcntl.h>

#include "worker/storage/file.h"
#include "worker/storage/retention.h"
#include "worker/storage/syscalls.h"

static struct syscalls with_space;
static bool may_overwrite, may_write_half;

static int
refuse(void)
{
	errno = ENOSPC;
	return -1;
}

static int
open_existing(int dir_fd, const char *name, int flags, mode_t mode)
{
	return (flags & O_CREAT) != 0 ? refuse() : with_space.open(dir_fd, name, flags, mode);
}

static ssize_t
write_without_space(int fd, const void *from, size_t size, off_t position)
{
	if (may_overwrite && position + (off_t)size <= segment_file_bytes(fd))
		return with_space.pwrite(fd, from, size, position);
	if (!may_write_half || size < 2)
		return refuse();
	may_write_half = false;
	return with_space.pwrite(fd, from, size / 2, position);
}

void
powercut_full_begin(bool overwrites, bool partial)
{
	with_space = syscalls;
	may_overwrite = overwrites;
	may_write_half = partial;
	syscalls.open = open_existing;
	syscalls.pwrite = write_without_space;
}

int
powercut_full_retire(struct partition *partition)
{
	struct partition_retire *retire;
	bool flush_failed;

	partition_retire(partition, 0);
	if (partition_excess(partition) == PARTITION_SPARED)
		partition_trim(partition, INT64_MAX);
	while ((retire = partition_retire_begin(partition)) != NULL) {
		partition_retire_run(retire);
		if (partition_retire_finish(partition, retire, &flush_failed) == -1)
			return -1;
	}
	return partition_segments(partition) == 1 && !partition_retiring(partition) ? 0 : -1;
}
