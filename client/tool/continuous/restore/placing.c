/* See placing.h. */
#include "client/tool/continuous/restore/placing.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "client/shared/tool.h"
#include "client/tool/continuous/format/positions.h"
#include "client/tool/positions/seek/holders.h"
#include "worker/storage/file.h"

/* ---- checking ---- */

/* Fails with EWOULDBLOCK if a reader holds this file, or one below it. `context` is the path of `at_fd`. */
static int
probe_entry(int at_fd, const char *name, void *context)
{
	int flags = O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY, fd;
	char path[PATH_MAX];
	struct stat st;

	if (positions_is_ignored(name) || fstatat(at_fd, name, &st, AT_SYMLINK_NOFOLLOW) == -1)
		return 0;
	if (S_ISREG(st.st_mode)) {
		fd = openat(at_fd, name, flags);
		if (fd == -1)
			return errno == ENOENT ? 0 : -1;
		errno = holders_lock(fd);
		return file_close(fd, errno == EWOULDBLOCK ? -1 : 0);
	}
	if (!S_ISDIR(st.st_mode))
		return 0;
	snprintf(path, sizeof(path), "%s/%s", (const char *)context, name);
	if (fnmatch("*.locks", name, 0) == 0 && (errno = holders_probe(path)) != 0)
		return -1;
	fd = openat(at_fd, name, O_DIRECTORY | flags);
	return fd == -1 ? -1 : file_close(fd, folder_visit(fd, probe_entry, path));
}

static int
refuse_running_consumer(const char *directory)
{
	if (folder_visit_path(AT_FDCWD, directory, probe_entry, (void *)directory) == 0)
		return TOOL_DONE;
	if (errno == EWOULDBLOCK) {
		tool_say("--checkpoint %s: a consumer is running there; stop it, and run this command again", directory);
		return TOOL_BUSY;
	}
	tool_say("--checkpoint %s: cannot check the directory: %s", directory, tool_explain(errno));
	return TOOL_USAGE;
}

int
placing_check_directory(const char *directory, const char *data_dir)
{
	if (folder_is_inside(directory, data_dir) || folder_is_inside(data_dir, directory)) {
		tool_say("--checkpoint %s overlaps the data directory %s; choose places outside each other", directory, data_dir);
		return TOOL_USAGE;
	}
	if (geteuid() == 0 && holders_has_link_of_user(directory)) {
		tool_say("--checkpoint %s: root writes through no link of another user; restore with --positions", directory);
		return TOOL_USAGE;
	}
	return refuse_running_consumer(directory);
}

static const struct fileset_file *
find_saved(const struct fileset *set, const char *directory)
{
	char path[PATH_MAX];
	const struct fileset_file *saved = positions_resolve(directory, path) == 0 ? fileset_find(set, path) : NULL;

	return saved != NULL && S_ISDIR(saved->mode) ? saved : NULL;
}

int
placing_check_saved(const struct fileset *set, const char *directory)
{
	const char *other = set->count > 0 && set->files[0].path[0] == '/' ? set->files[0].path : "none";

	if (find_saved(set, directory) != NULL)
		return TOOL_DONE;
	tool_say("--checkpoint %s: this point has no copy of that directory, so nothing was restored; its first saved directory "
	    "is %s. Give the path that the backup was given, or use --positions DIR", directory, other);
	return TOOL_USAGE;
}

/* ---- writing ---- */

struct moving {
	const struct fileset *set;
	const struct fileset_file *saved;	/* the directory in the set */
	const struct folder *top;
	struct folder aside;	/* it is created for the first file */
};

static int
create_aside(struct moving *m)
{
	char name[NAME_MAX];

	for (int number = 1;; number++) {
		snprintf(name, sizeof(name), POSITIONS_ASIDE_PREFIX "%d", number);
		if (mkdirat(m->top->fd, name, FOLDER_MODE) == 0)
			return folder_open(&m->aside, m->top, name, O_CREAT | O_NOFOLLOW) == TOOL_DONE ? 0 : -1;
		if (errno != EEXIST)
			return -1;
	}
}

/* The backup has no links, and a consumer that loses the link to its position starts anew. */
static bool
is_kept_link(const struct moving *m, int fd, const char *name)
{
	char path[PATH_MAX + NAME_MAX + 1];
	struct stat st;

	snprintf(path, sizeof(path), "%s/%s", m->saved->path, name);
	return fstatat(fd, name, &st, AT_SYMLINK_NOFOLLOW) == 0 && S_ISLNK(st.st_mode) && fileset_find(m->set, path) == NULL;
}

static int
move_aside(int fd, const char *name, void *context)
{
	struct moving *m = context;

	if (positions_is_ignored(name) || is_kept_link(m, fd, name))
		return 0;
	if (m->aside.fd == -1 && create_aside(m) == -1)
		return -1;
	return renameat(fd, name, m->aside.fd, name);
}

static int
clear_directory(const struct fileset *set, const struct fileset_file *saved, const struct folder *top)
{
	struct moving m = { .set = set, .saved = saved, .top = top, .aside.fd = -1 };
	int result = folder_visit(top->fd, move_aside, &m) == 0 ? TOOL_DONE : folder_fail(top, "move the files of", "");

	if (m.aside.fd != -1)
		tool_say("the earlier files of %s are in %s; delete them when the consumer runs well", top->path, m.aside.path);
	folder_close(&m.aside);
	return result;
}

/* A new machine may lack the parents too. folder_open reports a failure. */
static void
create_directories(const char *directory)
{
	char path[PATH_MAX];

	snprintf(path, sizeof(path), "%s/", directory);
	for (char *slash = path; (slash = strchr(slash + 1, '/')) != NULL; *slash = '/') {
		*slash = '\0';
		mkdir(path, 0755);
	}
}

int
placing_restore(const struct fileset *set, const char *directory)
{
	const struct fileset_file *saved = find_saved(set, directory);
	struct folder top;
	int result;

	create_directories(directory);
	result = folder_open(&top, NULL, directory, 0);
	if (result == TOOL_DONE)
		result = clear_directory(set, saved, &top);
	if (result == TOOL_DONE)
		result = positions_write(set, saved, &top);
	if (result == TOOL_DONE)
		tool_say("the saved positions of %s are back in place", directory);
	folder_close(&top);
	return result;
}

/* ---- the other consumers ---- */

static bool
is_within(const char *path, const char *directory)
{
	size_t length = strlen(directory);

	return strncmp(path, directory, length) == 0 && (path[length] == '\0' || path[length] == '/');
}

/* Returns true if the path is in one of the directories, or above one. */
static bool
is_touched(const char *path, const char *const *directories, int count)
{
	char named[PATH_MAX];

	for (int i = 0; i < count; i++)
		if (positions_resolve(directories[i], named) == 0 && (is_within(path, named) || is_within(named, path)))
			return true;
	return false;
}

bool
placing_report_others(const struct fileset *set, const char *const *directories, int count)
{
	bool has_others = false;
	char text[PATH_MAX];

	for (size_t i = 0; i < set->count; i++) {
		const char *path = set->files[i].path;

		if (path[0] != '/' || is_touched(path, directories, count))
			continue;
		snprintf(text, sizeof(text), "%.*s", (int)(strrchr(path, '/') - path), path);
		if (fileset_find(set, text) != NULL && !is_touched(text, directories, count))
			continue;	/* its parent has a line */
		snprintf(text, sizeof(text), "%s", path);
		tool_mask_controls(text);
		tool_say("warning: the backup also has %s, which no --checkpoint names, so this run has not restored it", text);
		has_others = true;
	}
	return has_others;
}
