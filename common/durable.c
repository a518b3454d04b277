/* Flushes that confirm their success, see durable.h. */
#include "common/durable.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <stdbool.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/vfs.h>
#include <sys/xattr.h>
#include <unistd.h>

/* Asks for the device first. NFS and FUSE have none, and their fstatfs would wait for a server. */
static bool
is_on_ext4(int fd, struct statfs *fs)
{
	struct statx stx;

	if (statx(fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_TYPE, &stx) == 0 && stx.stx_dev_major == 0)
		return false;
	return fstatfs(fd, fs) == 0 && fs->f_type == EXT4_SUPER_MAGIC;
}

/*
 * If a commit of ext4's journal fails, as on a full thin volume, Linux 6.1 gives an error only to the threads that already wait for
 * it. A later flush finds the transaction ended, and returns 0; in Linux 7.3 it fails. ext4 notices the abort when the next change
 * begins. The removal of an absent attribute begins a change, and writes nothing. Its other errors, such as EACCES for another
 * user's file, say nothing of the disk.
 *
 * A read-only mount refuses each removal. But older kernels also show an abort as a read-only mount, and then fail a new flush.
 */
static int
flush_and_confirm(int (*flush)(int), int fd)
{
	struct statfs fs;

	if (flush(fd) == -1)
		return -1;
	if (!is_on_ext4(fd, &fs))
		return 0;
	if ((fs.f_flags & ST_RDONLY) != 0)
		return flush(fd);
	if (fremovexattr(fd, "user.logbroker.absent") == -1 && (errno == EROFS || errno == EIO))
		return -1;
	return 0;
}

int
durable_fdatasync(int fd)
{
	return flush_and_confirm(fdatasync, fd);
}

int
durable_fsync(int fd)
{
	return flush_and_confirm(fsync, fd);
}

int
durable_syncfs(int fd)
{
	return flush_and_confirm(syncfs, fd);
}
