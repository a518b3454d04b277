/* See holders.h. */
#include "client/tool/positions/seek/holders.h"

#include <sys/file.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

int
holders_lock(int fd)
{
	/* NFS turns an flock into an fcntl lock of the open file, which would conflict with F_SETLK. */
	if (fcntl(fd, F_OFD_SETLK, &(struct flock){ .l_type = F_RDLCK }) != 0)
		return errno;
	return flock(fd, LOCK_EX | LOCK_NB) == 0 ? 0 : errno;
}

static bool
is_socket(int folder, const char *name)
{
	struct stat status;

	return fstatat(folder, name, &status, AT_SYMLINK_NOFOLLOW) == 0 && S_ISSOCK(status.st_mode);
}

/* The folder's own path may be too long for a socket's address. */
static int
probe_socket(int folder, const char *name)
{
	struct sockaddr_un address = { .sun_family = AF_UNIX };
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0), error;

	if (fd < 0)
		return errno;
	snprintf(address.sun_path, sizeof(address.sun_path), "/proc/self/fd/%d/%.64s", folder, name);
	error = connect(fd, (struct sockaddr *)&address, sizeof(address)) == 0 ? EWOULDBLOCK : errno;
	close(fd);
	if (error == ENOENT)	/* Its process has just removed it, or /proc is not mounted. */
		return is_socket(folder, name) ? ENOTSUP : 0;
	return error == ECONNREFUSED ? 0 : error;
}

int
holders_probe(const char *folder)
{
	DIR *directory = opendir(folder);
	int error = 0;

	if (directory == NULL)
		return errno;
	for (const struct dirent *entry; error == 0 && (entry = readdir(directory)) != NULL;)
		if (is_socket(dirfd(directory), entry->d_name))
			error = probe_socket(dirfd(directory), entry->d_name);
	closedir(directory);
	return error;
}

bool
holders_has_link_of_user(const char *path)
{
	char name[PATH_MAX + 1];
	struct stat status;

	snprintf(name, sizeof(name), "%s/", path);
	for (char *slash; (slash = strrchr(name, '/')) != NULL;) {
		*slash = '\0';
		if (lstat(name, &status) == 0 && S_ISLNK(status.st_mode) && status.st_uid != 0)
			return true;
	}
	return false;
}
