/* Free space and inodes; see room.h. */
#include "common/room.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <sys/statvfs.h>
#include <unistd.h>

/* The threshold is above 0, because a failed roll frees the inodes that it allocated. */
enum { FEW_INODES = 4 };

struct room
room_measure(int fd)
{
	struct statvfs fs;

	if (fstatvfs(fd, &fs) != 0 || fs.f_blocks == 0)
		return (struct room){ -1, -1, -1 };
	return (struct room){ (int64_t)(fs.f_bavail * fs.f_frsize), fs.f_files > 0 ? (int64_t)fs.f_favail : -1,
		(int64_t)(fs.f_blocks * fs.f_frsize) };
}

bool
room_lacks_inodes(struct room room)
{
	return room.inodes >= 0 && room.inodes < FEW_INODES;
}

const char *
room_explain(int fd, int error)
{
	int saved = errno;
	bool inodes = error == ENOSPC && room_lacks_inodes(room_measure(fd));

	errno = saved;
	if (error == EDQUOT)
		return " (the quota limits bytes or inodes; see repquota)";
	return inodes ? " (no inodes left; see df -i)" : "";
}

const char *
room_explain_path(const char *path, int error)
{
	char copy[PATH_MAX];
	int saved = errno, fd;
	const char *text;

	snprintf(copy, sizeof(copy), "%s", path);
	fd = open(dirname(copy), O_PATH | O_CLOEXEC);
	text = room_explain(fd, error);
	if (fd >= 0)
		close(fd);
	errno = saved;
	return text;
}
