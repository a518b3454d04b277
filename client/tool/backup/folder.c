/* See folder.h. */
#include "client/tool/backup/folder.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/shared/tool.h"
#include "common/clock.h"
#include "common/durable.h"
#include "common/fstab.h"
#include "worker/storage/file.h"

static int
open_directory(struct folder *folder, const struct folder *parent, const char *name, int flags)
{
	int at = parent == NULL ? AT_FDCWD : parent->fd;

	if (parent == NULL || strcmp(name, ".") == 0)
		snprintf(folder->path, PATH_MAX, "%s", parent == NULL ? name : parent->path);
	else
		snprintf(folder->path, PATH_MAX, "%.*s/%.*s", PATH_MAX - NAME_MAX - 2, parent->path, NAME_MAX, name);
	folder->fd = -1;
	if ((flags & O_CREAT) == 0 || mkdirat(at, name, FOLDER_MODE) == 0 || errno == EEXIST)
		folder->fd = openat(at, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC | (flags & O_NOFOLLOW));
	if (folder->fd != -1 && parent != NULL && (flags & O_CREAT) != 0)
		file_copy_owner(folder->fd, parent->fd);
	return folder->fd == -1 ? folder_fail(folder, (flags & O_CREAT) != 0 ? "create or open" : "open", "") : TOOL_DONE;
}

int
folder_open(struct folder *folder, const struct folder *parent, const char *name, int flags)
{
	folder->reason = parent == NULL ? nullptr : parent->reason;
	return open_directory(folder, parent, name, flags);
}

int
folder_open_path(struct folder *folder, const char *path, int flags, struct tool_reason *reason)
{
	folder->reason = reason;
	return open_directory(folder, nullptr, path, flags);
}

struct folder
folder_borrow(const struct folder *folder, struct tool_reason *reason)
{
	struct folder copy = *folder;

	copy.reason = reason;
	return copy;
}

void
folder_close(struct folder *folder)
{
	if (folder->fd != -1)
		close(folder->fd);
	folder->fd = -1;
}

int
folder_check_path(const struct folder *folder)
{
	struct stat opened, named;

	if (fstat(folder->fd, &opened) == 0 && stat(folder->path, &named) == 0 && opened.st_dev == named.st_dev &&
	    opened.st_ino == named.st_ino)
		return TOOL_DONE;
	tool_add_reason(folder->reason,
	    "%s was moved, removed or unmounted during the run, so the copy is not there; check the path and run again",
	    folder->path);
	return TOOL_INTERNAL;
}

int
folder_fail(const struct folder *folder, const char *action, const char *name)
{
	tool_add_reason(folder->reason, "cannot %s %s%s%s: %s", action, folder->path, *name == '\0' ? "" : "/", name,
	    tool_explain(errno));
	return TOOL_INTERNAL;
}

static bool
is_unsupported(int error)
{
	return error == EINVAL || error == ENOTSUP || error == ENOSYS;
}

/* Takes the result of setting a mode or time. Returns 0 instead if the file system refuses, and reports that once. */
static int
accept_refusal(const struct folder *folder, int result)
{
	static bool reported;

	if (result == 0 || (errno != EPERM && errno != EACCES && !is_unsupported(errno)))
		return result;
	if (!reported)
		tool_say("cannot set modes or times in %s: %s; continuing without them. The times are in backup.list; "
		    "check who may read the files", folder->path, strerror(errno));
	reported = true;
	return 0;
}

int
folder_create_file(const struct folder *folder, const char *name)
{
	int flags = O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC | O_NOFOLLOW;
	int fd = openat(folder->fd, name, flags, SEGMENT_FILE_MODE);

	if (fd == -1 && errno == EEXIST && unlinkat(folder->fd, name, 0) == 0)
		fd = openat(folder->fd, name, flags, SEGMENT_FILE_MODE);
	if (fd == -1)
		return -1;
	if (accept_refusal(folder, fchmod(fd, SEGMENT_FILE_MODE)) == -1)
		return file_close(fd, -1);
	file_copy_owner(fd, folder->fd);
	return fd;
}

int
folder_set_time(const struct folder *folder, int fd, int64_t modified_ns)
{
	struct timespec times[2] = { { .tv_nsec = UTIME_OMIT }, { modified_ns / CLOCK_NS_PER_S, modified_ns % CLOCK_NS_PER_S } };

	return accept_refusal(folder, futimens(fd, times));
}

/* Some network file systems cannot flush a directory, and a parent directory may be unreadable. */
static int
flush_directory(const struct folder *folder, const char *name)
{
	static atomic_bool reported;
	int fd = openat(folder->fd, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	if (fd != -1 && file_close(fd, durable_fsync(fd)) == 0)
		return TOOL_DONE;
	if (errno != EACCES && !is_unsupported(errno))
		return folder_fail(folder, "flush", name);
	if (!atomic_exchange(&reported, true))
		tool_say("cannot flush the directory %s/%s: %s; a power cut soon after this run may lose new names in it",
		    folder->path, name, strerror(errno));
	return TOOL_DONE;
}

/* CIFS passes a flush to the server only for a file that is open for writing. */
int
folder_flush(const struct folder *folder, const char *name)
{
	int fd;

	if (strcmp(name, ".") == 0 || strcmp(name, "..") == 0)
		return flush_directory(folder, name);
	fd = segment_open_regular(folder->fd, name, O_WRONLY);
	if (fd == -1)
		fd = segment_open_regular(folder->fd, name, O_RDONLY);
	return fd != -1 && file_close(fd, durable_fsync(fd)) == 0 ? TOOL_DONE : folder_fail(folder, "flush", name);
}

DIR *
folder_list(const struct folder *folder, const char *name)
{
	int fd = openat(folder->fd, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC | O_NOFOLLOW);
	DIR *dir = fd == -1 ? NULL : fdopendir(fd);

	if (dir == NULL && fd != -1)
		close(fd);
	return dir;
}

bool
folder_is_mount_name(const char *name)
{
	return strcmp(name, "lost+found") == 0 || strcmp(name, FSTAB_NO_MOUNT_NAME) == 0;
}

static bool
is_ignored(const char *name, const char *allowed)
{
	return strcmp(name, ".") == 0 || strcmp(name, "..") == 0 || folder_is_mount_name(name) || strcmp(name, allowed) == 0;
}

int
folder_refuse_entry(const struct folder *folder, const char *name, const char *advice)
{
	int clause = (int)strcspn(advice, ";");
	char shown[2 * NAME_MAX];

	snprintf(shown, sizeof(shown), "%.*s", (int)sizeof(shown) - 1, name);
	tool_mask_controls(shown);
	tool_add_reason(folder->reason, "%s is not empty%.*s: it has '%s'%s", folder->path, clause, advice, shown, advice + clause);
	return TOOL_USAGE;
}

int
folder_expect_empty(const struct folder *folder, const char *allowed, const char *advice)
{
	DIR *dir = folder_list(folder, ".");
	const struct dirent *entry;
	int result;

	if (dir == NULL)
		return folder_fail(folder, "read", "");
	errno = 0;
	while ((entry = readdir(dir)) != NULL && is_ignored(entry->d_name, allowed))
		continue;
	if (entry != NULL)
		result = folder_refuse_entry(folder, entry->d_name, advice);
	else
		result = errno == 0 ? TOOL_DONE : folder_fail(folder, "read", "");
	closedir(dir);
	return result;
}

bool
folder_is_inside(const char *path, const char *directory)
{
	char copy[PATH_MAX], inner[PATH_MAX], outer[PATH_MAX];
	size_t length;

	snprintf(copy, sizeof(copy), "%s", path);
	if (realpath(directory, outer) == NULL)
		return false;
	/* After another error, a second look could start a failing automount again. */
	if (realpath(path, inner) == NULL && (errno != ENOENT || realpath(dirname(copy), inner) == NULL))
		return false;
	length = strlen(outer);
	return strncmp(inner, outer, length) == 0 && (inner[length] == '/' || inner[length] == '\0');
}

int
folder_visit(int fd, int (*visit)(int fd, const char *name, void *context), void *context)
{
	struct dirent **entries;
	int count = scandirat(fd, ".", &entries, NULL, alphasort), error = 0;

	if (count == -1)
		return -1;
	for (int i = 0; i < count; i++) {
		const char *name = entries[i]->d_name;

		if (error == 0 && strcmp(name, ".") != 0 && strcmp(name, "..") != 0 && visit(fd, name, context) == -1)
			error = errno;
		free(entries[i]);
	}
	free(entries);
	errno = error;
	return error == 0 ? 0 : -1;
}

int
folder_visit_path(int at_fd, const char *path, int (*visit)(int fd, const char *name, void *context), void *context)
{
	int fd = openat(at_fd, path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	if (fd == -1)
		return errno == ENOENT ? 0 : -1;
	return file_close(fd, folder_visit(fd, visit, context));
}

static int
remove_entry(int fd, const char *name, void *unused)
{
	(void)unused;
	return folder_remove_tree(fd, name);
}

int
folder_remove_tree(int at_fd, const char *name)
{
	int fd = openat(at_fd, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC | O_NOFOLLOW), done;

	if (fd == -1 && (errno == ENOTDIR || errno == ELOOP))
		return unlinkat(at_fd, name, 0);
	if (fd == -1)
		return errno == ENOENT ? 0 : -1;
	done = folder_visit(fd, remove_entry, NULL);
	return file_close(fd, done) == 0 ? unlinkat(at_fd, name, AT_REMOVEDIR) : -1;
}

int
folder_write_gently(int fd, const void *bytes, size_t size, int64_t position)
{
	enum { STEP_BYTES = 1024 * 1024 };

	if (segment_write(fd, bytes, size, position) == -1)
		return -1;
	return position % STEP_BYTES + (int64_t)size >= STEP_BYTES ? durable_fdatasync(fd) : 0;
}
