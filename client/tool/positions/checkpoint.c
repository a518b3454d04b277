/*
 * Locks and replaces the files of a checkpoint. checkpoint_text.c has their format.
 *
 * If FILE is a symbolic link, its target takes its place in all these names.
 *
 * The lock is an flock on the file itself. Saving renames a new file over it, which is locked ahead of that: the name never
 * stands for a file that is not locked. Who gets the lock on a file that has lost its name meanwhile begins again. Of two that
 * make the first file at a time, the one comes too late that finds the new file locked, or already in its place.
 */
#include "client/tool/positions/checkpoint.h"

#include <sys/file.h>
#include <sys/stat.h>

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/shared/tool.h"
#include "client/tool/positions/checkpoint_text.h"
#include "client/tool/positions/links.h"
#include "common/durable.h"

/* ---- reading ---- */

static void
init(struct checkpoint *checkpoint, const char *path, const char *topic)
{
	*checkpoint = (struct checkpoint){ .path = path, .fd = -1 };
	if (topic != NULL)
		snprintf(checkpoint->topic, sizeof(checkpoint->topic), "%s", topic);
}

bool
checkpoint_has_read_all(const struct checkpoint *checkpoint)
{
	char name[PATH_MAX];

	return !checkpoint_is_empty(checkpoint) && checkpoint_text_name_beside(name, checkpoint, ".partitions") &&
	    access(name, F_OK) != 0;
}

int
checkpoint_read(struct checkpoint *checkpoint, const char *path, const char *topic)
{
	int fd, result;

	init(checkpoint, path, topic);
	result = links_follow(path, false, &checkpoint->target);
	if (result != TOOL_DONE)
		return result;
	fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
	if (fd < 0 && errno == ENOENT && topic != NULL)
		return TOOL_DONE;
	if (fd < 0)
		return checkpoint_text_say_unreadable(checkpoint);
	fcntl(fd, F_SETFL, 0);		/* a pipe's writer may be slow */
	result = checkpoint_text_read(checkpoint, fd, topic);
	close(fd);
	return result == TOOL_DONE ? checkpoint_text_read_selection(checkpoint) : result;
}

int
checkpoint_read_fingerprints(struct checkpoint *checkpoint, struct tool_reason *reason)
{
	if (checkpoint->is_directory || checkpoint->http_text != NULL)
		return TOOL_DONE;
	return checkpoint_text_read_fingerprints(checkpoint, reason);
}

/* ---- locking and saving ---- */

static bool
is_named(int fd, const char *path)
{
	struct stat open_one, named;

	return fstat(fd, &open_one) == 0 && stat(path, &named) == 0 && open_one.st_ino == named.st_ino &&
	    open_one.st_dev == named.st_dev;
}

static int
lock(int fd, int how)
{
	int result;

	do
		result = flock(fd, how);
	while (result != 0 && errno == EINTR);
	return result;
}

/* Opens the temporary file of a save. It replaces a link, through which root could overwrite any file. */
static int
open_new(const char *path, mode_t mode)
{
	const int flags = O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC | O_NONBLOCK;
	int fd = open(path, flags, mode);
	struct stat status;

	if (fd < 0 ? errno != ELOOP : fstat(fd, &status) == 0 && status.st_nlink <= 1)
		return fd;
	if (fd >= 0)
		close(fd);
	return unlink(path) == 0 ? open(path, flags | O_EXCL, mode) : -1;
}

/* Opens what is at `path` and locks it, `how` as flock has it. -1 with errno; EWOULDBLOCK: somebody else has it. */
static int
open_locked(const char *path, int flags, int how)
{
	for (;;) {
		int fd = (flags & O_CREAT) != 0 ? open_new(path, 0666) : open(path, flags | O_CLOEXEC | O_NONBLOCK);
		int error;

		if (fd < 0)
			return -1;
		if (lock(fd, how) != 0) {
			error = errno;
			close(fd);
			errno = error;
			return -1;
		}
		if (is_named(fd, path))
			return fd;
		close(fd);
	}
}

/* Root gives a first checkpoint to the owner of its directory, who could not use it otherwise. */
static void
inherit_owner(int fd, const char *path)
{
	char copy[PATH_MAX];
	struct stat directory;

	snprintf(copy, sizeof(copy), "%s", path);
	if (geteuid() == 0 && stat(dirname(copy), &directory) == 0 && directory.st_uid != 0 &&
	    fchown(fd, directory.st_uid, directory.st_gid) != 0)
		return;
}

/* Gives a new file the checkpoint's mode and owner, as far as our rights and the file system allow. */
static void
copy_permissions(int fd, const struct checkpoint *checkpoint)
{
	struct stat old;

	if (checkpoint->fd < 0)
		inherit_owner(fd, checkpoint_file(checkpoint));
	if (checkpoint->fd < 0 || fstat(checkpoint->fd, &old) != 0)
		return;
	if (fchown(fd, old.st_uid, old.st_gid) != 0 && fchown(fd, (uid_t)-1, old.st_gid) != 0)
		old.st_mode &= ~(mode_t)S_IRWXG | (old.st_mode & S_IRWXO) << 3;	/* our group gains no rights */
	fchmod(fd, (old.st_mode & ACCESSPERMS) | S_IRUSR | S_IWUSR);
}

static int
write_all(int fd, const struct checkpoint *checkpoint, void (*print)(FILE *, const struct checkpoint *))
{
	FILE *file;
	int copy = fcntl(fd, F_DUPFD_CLOEXEC, 0);
	bool good;

	if (copy < 0 || ftruncate(fd, 0) != 0 || (file = fdopen(copy, "w")) == NULL) {
		if (copy >= 0)
			close(copy);
		return -1;
	}
	copy_permissions(fd, checkpoint);
	print(file, checkpoint);
	good = fflush(file) == 0 && durable_fsync(fd) == 0;
	return fclose(file) == 0 && good ? 0 : -1;
}

/* Replaces the file with this ending, or removes it if `print` is NULL. Returns 0, or -1 with errno. */
static int
save_beside(const struct checkpoint *checkpoint, const char *ending, void (*print)(FILE *, const struct checkpoint *))
{
	char name[PATH_MAX], temporary[PATH_MAX + sizeof(".new")];
	int fd, result;

	if (!checkpoint_text_name_beside(name, checkpoint, ending))
		return -1;
	if (print == NULL)
		return unlink(name) == 0 || errno == ENOENT ? 0 : -1;
	snprintf(temporary, sizeof(temporary), "%s.new", name);
	fd = open_new(temporary, 0600);
	if (fd < 0)
		return -1;
	result = write_all(fd, checkpoint, print);
	return close(fd) == 0 && result == 0 ? rename(temporary, name) : -1;
}

static int
save_fingerprints(const struct checkpoint *checkpoint)
{
	bool any = false;

	if (checkpoint->http_text != NULL)
		return 0;
	for (int32_t i = 0; i < checkpoint->count; i++)
		any |= checkpoint->positions[i].last.bytes > 0;
	return save_beside(checkpoint, ".fingerprints", any ? checkpoint_text_print_fingerprints : NULL);
}

/* Makes the name of the open file `file_fd` durable. */
static int
force_directory_of(const char *path, int file_fd)
{
	const char *slash = strrchr(path, '/');
	char directory[PATH_MAX];
	int fd, result;

	if (slash == NULL)
		snprintf(directory, sizeof(directory), ".");
	else
		snprintf(directory, sizeof(directory), "%.*s", slash == path ? 1 : (int)(slash - path), path);
	fd = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0)
		return errno == EACCES ? durable_syncfs(file_fd) : -1;	/* a directory may be writable and not readable */
	result = durable_fsync(fd) == 0 || errno == EINVAL ? 0 : -1;	/* EINVAL: this file system cannot flush directories */
	close(fd);
	return result;
}

/* Has somebody else made the file that we did not find? Asked with the lock on the new one, so it cannot come later. */
static bool
is_late(const struct checkpoint *checkpoint)
{
	return checkpoint->fd < 0 && access(checkpoint_file(checkpoint), F_OK) == 0;
}

/* The new file, locked and renamed over the old one; -1 with errno, EWOULDBLOCK: somebody else does that. */
static int
replace(const struct checkpoint *checkpoint)
{
	char beside[PATH_MAX];
	int fd, error;

	/* A follower that seek cannot lock out may write its own FILE.new meanwhile. */
	if (!checkpoint_text_name_beside(beside, checkpoint, checkpoint->http_text != NULL ? ".seek" : ".new"))
		return -1;
	/* Who has the file's lock waits for one that is late, and will see it. */
	fd = open_locked(beside, O_RDWR | O_CREAT, checkpoint->fd >= 0 ? LOCK_EX : LOCK_EX | LOCK_NB);
	if (fd < 0)
		return -1;
	if (is_late(checkpoint))
		errno = EWOULDBLOCK;
	else if (write_all(fd, checkpoint, checkpoint_text_print_positions) == 0 && save_fingerprints(checkpoint) == 0 &&
	    rename(beside, checkpoint_file(checkpoint)) == 0)
		return fd;
	error = errno;
	unlink(beside);
	close(fd);
	errno = error;
	return -1;
}

static int
busy(const struct checkpoint *checkpoint)
{
	tool_say("%s: another logbroker is using this checkpoint; stop it or use another file", checkpoint->path);
	return TOOL_BUSY;
}

static void
say_not_saved(const char *path, int error)
{
	const char *remedy = NULL;

	if (error == ENOENT)
		remedy = "create its directory";
	else if (error == EACCES)
		remedy = "this user must be able to write to its directory, and to any .new file beside it";
	else if (error == EBUSY)
		remedy = "each save replaces the file, so mount its directory instead of the file";
	if (remedy == NULL)
		tool_say("%s: cannot save the checkpoint: %s", path, tool_explain(error));
	else
		tool_say("%s: cannot save the checkpoint: %s; %s", path, strerror(error), remedy);
}

/* Returns an enum tool_exit. */
static int
keep(struct checkpoint *checkpoint)
{
	int fd = replace(checkpoint);

	if (fd < 0 && errno == EWOULDBLOCK)
		return busy(checkpoint);
	if (fd < 0) {
		say_not_saved(checkpoint_file(checkpoint), errno);
		return TOOL_INTERNAL;
	}
	if (checkpoint->fd >= 0)
		close(checkpoint->fd);
	checkpoint->fd = fd;
	for (int32_t i = 0; i < checkpoint->count; i++)
		checkpoint->positions[i].saved = checkpoint->positions[i].last;
	if (force_directory_of(checkpoint_file(checkpoint), fd) == 0)
		return TOOL_DONE;
	tool_say("%s: the checkpoint is saved, but a power cut may undo that; cannot flush its directory: %s", checkpoint->path,
	    tool_explain(errno));
	return TOOL_INTERNAL;
}

int
checkpoint_save(struct checkpoint *checkpoint)
{
	return keep(checkpoint) == TOOL_DONE ? 0 : -1;
}

/* A missing file is an empty checkpoint only with a topic. Returns an enum tool_exit. */
static int
lock_and_read(struct checkpoint *checkpoint, const char *path, const char *topic)
{
	int result;

	init(checkpoint, path, topic);
	result = links_follow(path, true, &checkpoint->target);
	if (result != TOOL_DONE)
		return result;
	path = checkpoint_file(checkpoint);
	/* NFS locks only a descriptor that is open for writing. Elsewhere a read-only file works too. */
	checkpoint->fd = open_locked(path, O_RDWR, LOCK_EX | LOCK_NB);
	if (checkpoint->fd < 0 && (errno == EACCES || errno == EROFS))
		checkpoint->fd = open_locked(path, O_RDONLY, LOCK_EX | LOCK_NB);
	if (checkpoint->fd < 0 && errno == EWOULDBLOCK)
		return busy(checkpoint);
	if (checkpoint->fd < 0)
		return errno == ENOENT && topic != NULL ? TOOL_DONE : checkpoint_text_say_unreadable(checkpoint);
	return checkpoint_text_read(checkpoint, checkpoint->fd, topic);
}

int
checkpoint_lock(struct checkpoint *checkpoint, const char *path, const char *topic)
{
	int result = lock_and_read(checkpoint, path, topic);

	return result == TOOL_DONE ? checkpoint_text_read_selection(checkpoint) : result;
}

int
checkpoint_open(struct checkpoint *checkpoint, const char *path, const char *topic)
{
	int result = lock_and_read(checkpoint, path, topic);

	if (checkpoint->http_text != NULL) {
		tool_say("%s holds an HTTP position, which only topics and seek read; give this command a file of its own",
		    path);
		return TOOL_USAGE;
	}
	if (checkpoint->fd >= 0 && result == TOOL_DONE)
		result = checkpoint_text_read_fingerprints(checkpoint, nullptr);
	if (result == TOOL_DONE)
		result = keep(checkpoint);
	/* A note without positions belongs to a checkpoint that was removed. */
	return result == TOOL_DONE && checkpoint_is_empty(checkpoint) ? checkpoint_save_since(checkpoint, -1) : result;
}

int
checkpoint_select(struct checkpoint *checkpoint, const char *selection)
{
	if ((selection == NULL || (checkpoint->selection = strdup(selection)) != NULL) &&
	    save_beside(checkpoint, ".partitions", selection != NULL ? checkpoint_text_print_selection : NULL) == 0)
		return TOOL_DONE;
	say_not_saved(checkpoint_file(checkpoint), errno);
	return TOOL_INTERNAL;
}

int
checkpoint_save_since(struct checkpoint *checkpoint, int64_t since_ms)
{
	char name[PATH_MAX];

	checkpoint->since_ms = since_ms;
	if (checkpoint_text_name_beside(name, checkpoint, ".since") && since_ms < 0 && access(name, F_OK) != 0)
		return TOOL_DONE;
	if (save_beside(checkpoint, ".since", since_ms >= 0 ? checkpoint_text_print_since : nullptr) == 0 &&
	    force_directory_of(name, checkpoint->fd) == 0)
		return TOOL_DONE;
	say_not_saved(name, errno);
	return TOOL_INTERNAL;
}

void
checkpoint_close(struct checkpoint *checkpoint)
{
	free(checkpoint->target);
	free(checkpoint->selection);
	free(checkpoint->http_text);
	free(checkpoint->http.places);
	free(checkpoint->positions);
	if (checkpoint->fd >= 0)
		close(checkpoint->fd);
	*checkpoint = (struct checkpoint){ .path = checkpoint->path, .fd = -1 };
}
