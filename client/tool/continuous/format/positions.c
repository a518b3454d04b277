/* See positions.h. */
#include "client/tool/continuous/format/positions.h"

#include <fcntl.h>
#include <grp.h>
#include <libgen.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>

#include "client/shared/tool.h"
#include "common/durable.h"
#include "common/number.h"
#include "worker/storage/file.h"

enum { OPEN_TRIES = 10, OPEN_PAUSE_US = 10000, READ_TRIES = 100, OWNER_BYTES = 256, PARENT_MODE = 0755 };

/* The last owner that was looked up. The files of a directory mostly share one. */
struct owner {
	uid_t uid;
	gid_t gid;
	char user[OWNER_BYTES], group[OWNER_BYTES];	/* a number if the system has no name */
};

/* ---- reading ---- */

struct reading {
	struct fileset *set;
	const char *const *directories;
	int directory_count;
	FILE *lacks, *notices;
	struct owner owner;
	char path[PATH_MAX];	/* of the current file; it stays after a failure */
};

static void
name_owner(struct owner *owner, const struct stat *st)
{
	const struct passwd *user;
	const struct group *group;

	if (owner->user[0] != '\0' && owner->uid == st->st_uid && owner->gid == st->st_gid)
		return;
	owner->uid = st->st_uid;
	owner->gid = st->st_gid;
	if ((user = getpwuid(owner->uid)) != NULL)
		snprintf(owner->user, OWNER_BYTES, "%s", user->pw_name);
	else
		snprintf(owner->user, OWNER_BYTES, "%u", owner->uid);
	if ((group = getgrgid(owner->gid)) != NULL)
		snprintf(owner->group, OWNER_BYTES, "%s", group->gr_name);
	else
		snprintf(owner->group, OWNER_BYTES, "%u", owner->gid);
}

static int
add_content(struct reading *r, const struct stat *st, const char *content, size_t size)
{
	name_owner(&r->owner, st);
	if (fileset_put(r->set, &(struct fileset_file){ r->path, r->owner.user, r->owner.group, content, size, st->st_mode }) == -1)
		return -1;
	if (r->set->count <= FILESET_FILES_MAX && r->set->bytes <= FILESET_BYTES_MAX)
		return 0;
	fileset_remove(r->set, r->path);
	errno = EFBIG;
	return -1;
}

/* The libraries overwrite their files in place, so one read may mix two saves. Fails with EBUSY if two reads differ. */
static int
read_twice(struct reading *r, int fd)
{
	struct stat st;
	ssize_t first, second;
	size_t room;
	char *buffer;
	int done = -1;

	if (fstat(fd, &st) == -1)
		return -1;
	errno = EFBIG;
	room = (size_t)st.st_size + 1;
	if (st.st_size > FILESET_BYTES_MAX || (buffer = malloc(2 * room)) == NULL)
		return -1;
	first = segment_read(fd, buffer, room, 0);
	second = first == -1 ? -1 : segment_read(fd, buffer + room, room, 0);
	if (first == st.st_size && second == first && memcmp(buffer, buffer + room, (size_t)first) == 0)
		done = add_content(r, &st, buffer, (size_t)first);
	else if (second != -1)
		errno = EBUSY;
	free(buffer);
	return done;
}

/* A consumer creates a temporary file with mode 0600, and then widens it. */
static int
read_file(struct reading *r, int dir_fd, const char *name)
{
	int fd = segment_open_regular(dir_fd, name, O_RDONLY), done, tries = 0;

	while (fd == -1 && errno == EACCES && ++tries < OPEN_TRIES) {
		usleep(OPEN_PAUSE_US);
		fd = segment_open_regular(dir_fd, name, O_RDONLY);
	}
	if (fd == -1)
		return -1;
	do
		done = read_twice(r, fd);
	while (done == -1 && errno == EBUSY && ++tries < READ_TRIES);
	return file_close(fd, done);
}

int
positions_read_file(struct fileset *set, int dir_fd, const char *name, const char *path)
{
	struct reading r = { .set = set };

	snprintf(r.path, sizeof(r.path), "%s", path);
	return read_file(&r, dir_fd, name);
}

/* Adds components to a path of PATH_MAX bytes. It resolves "." and "..", but no links. */
static int
extend_path(char *path, const char *more)
{
	while (*more != '\0') {
		size_t used = strlen(path), length = strcspn(more, "/");
		bool is_dots = strncmp(more, "..", length) == 0;

		errno = ENAMETOOLONG;
		if (used + 1 + length >= PATH_MAX)
			return -1;
		if (!is_dots)
			snprintf(path + used, PATH_MAX - used, "/%.*s", (int)length, more);
		else if (length == 2 && used > 0)
			*strrchr(path, '/') = '\0';
		more += length + strspn(more + length, "/");
	}
	return 0;
}

int
positions_resolve(const char *directory, char path[PATH_MAX])
{
	char top[PATH_MAX] = "";

	path[0] = '\0';
	if (directory[0] != '/' && getcwd(top, sizeof(top)) == NULL)
		return -1;
	return extend_path(path, top) == -1 ? -1 : extend_path(path, directory);
}

bool
positions_is_ignored(const char *name)
{
	return folder_is_mount_name(name) || strncmp(name, POSITIONS_ASIDE_PREFIX, strlen(POSITIONS_ASIDE_PREFIX)) == 0;
}

/* Recognizes a checkpoint, and both forms of a follower's position. */
static bool
is_position_file(const char *path)
{
	static const char checkpoint[] = "logbroker checkpoint ";
	char head[sizeof(checkpoint)] = "";
	struct stat st;
	size_t digits;
	int fd;

	if (stat(path, &st) == -1 || !S_ISREG(st.st_mode) || (fd = segment_open_regular(AT_FDCWD, path, O_RDONLY)) == -1)
		return false;
	file_close(fd, (int)segment_read(fd, head, sizeof(head) - 1, 0));
	digits = strspn(head, "0123456789");
	return strcmp(head, checkpoint) == 0 || digits == sizeof(head) - 1 || (digits > 0 && head[digits] == ':');
}

static bool
is_in_trees(const struct reading *r, const char *path)
{
	for (int i = 0; i < r->directory_count; i++)
		if (folder_is_inside(path, r->directories[i]))
			return true;
	return false;
}

/* A consumer saves the target of a link. A copy under the link's name would not restore that. */
static void
report_link(const struct reading *r)
{
	char target[PATH_MAX];

	if (realpath(r->path, target) != NULL && !is_in_trees(r, target) && is_position_file(target))
		fprintf(r->lacks, "%s is a symbolic link to a position that is not copied; add --checkpoint %s\n", r->path,
		    dirname(target));
	else
		fprintf(r->notices, "%s is a symbolic link, and is not copied\n", r->path);
}

static int read_directory(struct reading *r, int dir_fd, const char *name, int flags);

/* Sockets, such as the locks of the library for Node.js, are left out. */
static int
read_by_type(struct reading *r, int dir_fd, const char *name)
{
	struct stat st;

	if (positions_is_ignored(name))
		return 0;
	if (fstatat(dir_fd, name, &st, AT_SYMLINK_NOFOLLOW) == -1)
		return -1;
	if (S_ISLNK(st.st_mode))
		report_link(r);
	if (S_ISDIR(st.st_mode))
		return read_directory(r, dir_fd, name, O_NOFOLLOW);
	return S_ISREG(st.st_mode) ? read_file(r, dir_fd, name) : 0;
}

/* A follower's temporary file may be gone by now. */
static int
read_entry(int dir_fd, const char *name, void *context)
{
	struct reading *r = context;
	size_t length = strlen(r->path);

	if (extend_path(r->path, name) == -1)
		return -1;
	if (fileset_find(r->set, r->path) == NULL && read_by_type(r, dir_fd, name) == -1 && errno != ENOENT)
		return -1;
	r->path[length] = '\0';
	return 0;
}

/* It lists the directory twice, because a listing can miss a file that a rename replaces meanwhile. */
static int
read_directory(struct reading *r, int dir_fd, const char *name, int flags)
{
	int fd = openat(dir_fd, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC | flags);
	struct stat st;

	if (fd == -1)
		return -1;
	if (fstat(fd, &st) == -1 || add_content(r, &st, "", 0) == -1 || folder_visit(fd, read_entry, r) == -1)
		return file_close(fd, -1);
	return file_close(fd, folder_visit(fd, read_entry, r));
}

static void
read_tree(struct reading *r, const char *directory)
{
	char top[PATH_MAX];

	if (positions_resolve(directory, r->path) == -1) {
		fprintf(r->lacks, "--checkpoint %s: %s\n", directory, tool_explain(errno));
		return;
	}
	memcpy(top, r->path, sizeof(top));
	if (read_directory(r, AT_FDCWD, directory, 0) == 0)
		return;
	if (errno == EFBIG)
		fprintf(r->lacks, "--checkpoint %s: these directories together may have %d MiB and %d files, and %s exceeds that; "
		    "keep the positions in a directory of their own\n", top, FILESET_BYTES_MAX >> 20, FILESET_FILES_MAX, r->path);
	else
		fprintf(r->lacks, "--checkpoint: cannot read %s: %s\n", r->path, tool_explain(errno));
	fileset_remove(r->set, top);
}

void
positions_read_trees(struct fileset *set, const char *const *directories, int count, FILE *lacks, FILE *notices)
{
	struct reading r = { .set = set, .directories = directories, .directory_count = count, .lacks = lacks, .notices = notices };

	for (int i = 0; i < count; i++)
		read_tree(&r, directories[i]);
}

/* ---- writing ---- */

/* Opens the directory that holds the file, and creates missing ones. Follows no link. Returns the descriptor, or -1. */
static int
open_parent(const struct folder *top, const char *path)
{
	int fd = fcntl(top->fd, F_DUPFD_CLOEXEC, 0);
	char name[PATH_MAX];

	for (const char *end; fd != -1 && (end = strchr(path + 1, '/')) != NULL; path = end) {
		snprintf(name, sizeof(name), "%.*s", (int)(end - path - 1), path + 1);
		if (mkdirat(fd, name, PARENT_MODE) == -1 && errno != EEXIST)
			return file_close(fd, -1);
		fd = file_close(fd, openat(fd, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC | O_NOFOLLOW));
	}
	return fd;
}

/* An unknown name gives -1, which fchown ignores. */
static void
find_owner(struct owner *owner, const struct fileset_file *file, struct tool_reason *notices)
{
	const struct passwd *user;
	const struct group *group;

	if (strcmp(owner->user, file->user) == 0 && strcmp(owner->group, file->group) == 0)
		return;
	snprintf(owner->user, OWNER_BYTES, "%s", file->user);
	snprintf(owner->group, OWNER_BYTES, "%s", file->group);
	user = getpwnam(owner->user);
	group = getgrnam(owner->group);
	owner->uid = user != NULL ? user->pw_uid : (uid_t)number_parse(owner->user, UINT32_MAX);
	owner->gid = group != NULL ? group->gr_gid : (gid_t)number_parse(owner->group, UINT32_MAX);
	if (owner->uid == (uid_t)-1 || owner->gid == (gid_t)-1)
		tool_add_reason(notices, "this machine does not know %s:%s, the owner of %s; unless its unit has DynamicUser, "
		    "create the user and run chown -R on the directory", owner->user, owner->group, file->path);
	else if (geteuid() != 0 && owner->uid != geteuid())
		tool_add_reason(notices, "the files of the user %s now belong to you; to keep their owner, restore as root",
		    owner->user);
}

static int
set_access(int fd, const struct fileset_file *file, struct owner *owner, struct tool_reason *notices)
{
	find_owner(owner, file, notices);
	if (fchown(fd, owner->uid, owner->gid) == -1 && geteuid() == 0)
		return -1;
	return fchmod(fd, file->mode & (S_ISDIR(file->mode) ? 03777 : 0777));
}

/* Creates a file that only we can use, at `path` below `top`. With `owner`, it instead gives that file its owner and mode. */
static int
write_file(const struct folder *top, const char *path, const struct fileset_file *file, struct owner *owner)
{
	const char *name = strrchr(path, '/') + 1;
	int flags = owner == NULL ? O_WRONLY | O_CREAT | O_EXCL : O_RDONLY;
	int fd = open_parent(top, path);

	if (fd == -1)
		return -1;
	if (owner == NULL && S_ISDIR(file->mode))
		return file_close(fd, mkdirat(fd, name, 0700));
	fd = file_close(fd, openat(fd, name, flags | O_CLOEXEC | O_NOFOLLOW, 0600));
	if (fd == -1)
		return -1;
	if (owner != NULL)
		return file_close(fd, set_access(fd, file, owner, top->reason));
	return file_close(fd, segment_write(fd, file->content, file->size, 0));
}

/* Returns the rest of the path, from its slash on, or NULL if the file is not below the directory. */
static const char *
strip_prefix(const struct fileset_file *file, const char *prefix)
{
	size_t length = strlen(prefix);

	return strncmp(file->path, prefix, length) == 0 && file->path[length] == '/' ? file->path + length : NULL;
}

/*
 * A directory gets its owner and mode after its files, because either could take it out of our control. A mounted volume may be
 * writable for a user who does not own it.
 */
int
positions_write(const struct fileset *set, const struct fileset_file *tree, const struct folder *top)
{
	const char *prefix = tree == NULL ? "" : tree->path, *path;
	struct owner owner = { 0 };

	for (size_t i = 0; i < set->count; i++)
		if ((path = strip_prefix(&set->files[i], prefix)) != NULL && write_file(top, path, &set->files[i], NULL) == -1)
			return folder_fail(top, "write", path + 1);
	for (size_t i = set->count; i-- > 0;)
		if ((path = strip_prefix(&set->files[i], prefix)) != NULL && write_file(top, path, &set->files[i], &owner) == -1)
			return folder_fail(top, "set the owner or mode of", path + 1);
	if (tree != NULL && set_access(top->fd, tree, &owner, top->reason) == -1 && geteuid() == 0)
		return folder_fail(top, "set the owner or mode of", "");
	return durable_syncfs(top->fd) == 0 ? TOOL_DONE : folder_fail(top, "flush", "");
}
