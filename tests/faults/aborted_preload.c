/*
 * Preloaded to imitate an ext4 whose journal is aborted while the file "aborted" exists: flushes return 0, and fremovexattr fails.
 *
 *     ABORTED_ERROR    the name of that error; EROFS by default
 *     ABORTED_ONLY     "directories": only their flushes are affected
 *     ABORTED_MOUNT    "xfs"; "nfs", whose fstatfs must not be called; "read-only", an intact mount; or
 *                      "remounted", which turns read-only between a flush and the next fstatfs, and then fails flushes
 */
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <sys/vfs.h>
#include <sys/xattr.h>

#include <errno.h>
#include <linux/magic.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static _Thread_local bool is_remounted;

static bool
is_set(const char *variable, const char *value)
{
	const char *found = getenv(variable);

	return found != NULL && strcmp(found, value) == 0;
}

static bool
is_aborted(int fd)
{
	struct stat st;

	if (is_set("ABORTED_ONLY", "directories") && fstat(fd, &st) == 0 && !S_ISDIR(st.st_mode))
		return false;
	return access("aborted", F_OK) == 0;
}

int
statx(int dirfd, const char *path, int flags, unsigned mask, struct statx *buf)
{
	int result = (int)syscall(SYS_statx, dirfd, path, flags, mask, buf);

	buf->stx_dev_major = is_set("ABORTED_MOUNT", "nfs") ? 0 : 8;
	return result;
}

int
fstatfs(int fildes, struct statfs *buf)
{
	*buf = (struct statfs){ .f_type = is_set("ABORTED_MOUNT", "xfs") ? XFS_SUPER_MAGIC : EXT4_SUPER_MAGIC };
	if (is_set("ABORTED_MOUNT", "nfs") && is_aborted(fildes))
		abort();
	is_remounted = is_set("ABORTED_MOUNT", "remounted") && is_aborted(fildes);
	if (is_remounted || is_set("ABORTED_MOUNT", "read-only"))
		buf->f_flags = ST_RDONLY;
	return 0;
}

int
fremovexattr(int fd, const char *name)
{
	static const struct {
		const char *name;
		int number;
	} errors[] = { { "EIO", EIO }, { "EACCES", EACCES }, { "EPERM", EPERM }, { "ENOTSUP", ENOTSUP } };

	(void)name;
	errno = ENODATA;
	if (!is_aborted(fd))
		return -1;
	errno = EROFS;
	for (size_t i = 0; i < sizeof(errors) / sizeof(errors[0]); i++)
		if (is_set("ABORTED_ERROR", errors[i].name))
			errno = errors[i].number;
	return -1;
}

int
fdatasync(int fildes)
{
	(void)fildes;
	if (!is_remounted)
		return 0;
	errno = EROFS;
	return -1;
}

int
fsync(int fd)
{
	return fdatasync(fd);
}
