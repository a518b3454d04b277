/* The storage's system calls as the kernel offers them; what a test replaces is a member of the table. */
#include "worker/storage/syscalls.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fiemap.h>
#include <linux/fs.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/uio.h>
#include <unistd.h>

#include "common/durable.h"
#include "common/mounts.h"
#include "worker/storage/store.h"

static int
kernel_open(int dir_fd, const char *name, int flags, mode_t mode)
{
	return openat(dir_fd, name, flags, mode);
}

/*
 * Asks for no times. Since Linux 6.13, a query of the times gives the next write a fine-grained one. Each append would then
 * dirty the inodes of its segment and of the journal, which can cost a second disk write per flush.
 */
static int
kernel_fstat(int fd, struct stat *st)
{
	const unsigned wanted = STATX_TYPE | STATX_NLINK | STATX_SIZE;
	struct statx stx;

	if (statx(fd, "", AT_EMPTY_PATH, wanted, &stx) == -1 || (stx.stx_mask & wanted) != wanted)
		return fstat(fd, st);
	*st = (struct stat){ .st_mode = stx.stx_mode, .st_nlink = stx.stx_nlink, .st_size = (off_t)stx.stx_size };
	return 0;
}

static int
kernel_rename(int dir_fd, const char *from, const char *to)
{
	return renameat(dir_fd, from, dir_fd, to);
}

static int
kernel_unlink(int dir_fd, const char *name)
{
	return unlinkat(dir_fd, name, 0);
}

/* Some file systems do not know the flag. Whoever calls has asked mincore before. */
static ssize_t
kernel_pread_nowait(int fd, void *to, size_t size, off_t position)
{
	struct iovec piece = { to, size };
	ssize_t n = preadv2(fd, &piece, 1, position, RWF_NOWAIT);

	return n == -1 && errno == EOPNOTSUPP ? pread(fd, to, size, position) : n;
}

static int
kernel_fiemap(int fd, struct fiemap *map)
{
	return ioctl(fd, FS_IOC_FIEMAP, map);
}

/* Other file systems, and ext4 in its other modes, show zeros there. */
static bool
kernel_shows_old_blocks(int fd)
{
	struct mounts_entry mount;
	char device[32];
	bool found = false;
	struct stat st;
	FILE *mounts;

	if (fstat(fd, &st) == -1 || (mounts = fopen(MOUNTS_TABLE, "re")) == NULL)
		return false;
	snprintf(device, sizeof(device), "%u:%u", major(st.st_dev), minor(st.st_dev));
	while (!found && mounts_read_next(mounts, &mount))
		found = strcmp(mount.device, device) == 0 && strstr(mount.options, ",data=writeback") != NULL;
	fclose(mounts);
	return found;
}

struct syscalls syscalls = {
	.open = kernel_open,
	.fstat = kernel_fstat,
	.mkdir = mkdirat,
	.fchmod = fchmod,
	.pread = pread,
	.pwrite = pwrite,
	.ftruncate = ftruncate,
	.fallocate = fallocate,
	.mmap = mmap,
	.store = store_bytes,
	.store_length = store_length,
	.publish = store_end,
	.publish_durable = store_end,
	.fdatasync = durable_fdatasync,
	.fsync = durable_fsync,
	.sync_file_range = sync_file_range,
	.rename = kernel_rename,
	.unlink = kernel_unlink,
	.sendfile = sendfile,
	.mincore = mincore,
	.pread_nowait = kernel_pread_nowait,
	.fadvise = posix_fadvise,
	.fiemap = kernel_fiemap,
	.shows_old_blocks = kernel_shows_old_blocks,
};
