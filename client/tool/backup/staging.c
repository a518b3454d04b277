/* See staging.h. */
#include "client/tool/backup/staging.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "client/shared/tool.h"
#include "client/tool/backup/inventory.h"
#include "client/tool/backup/stored.h"
#include "common/fstab.h"

#define STAGE_NAME "lock"
#define RETIRED_NAME "restore.done"

static const char empty_advice[] = "; restore writes only into a new or empty directory";

/* A file system with one fixed owner refuses even a change to that owner. */
int
staging_set_owner(const struct staging *staging, const struct folder *folder, const char *name)
{
	const struct stat *owner = &staging->owner;
	struct stat st;

	if (geteuid() != 0 ||
	    (fstatat(folder->fd, name, &st, 0) == 0 && st.st_uid == owner->st_uid && st.st_gid == owner->st_gid) ||
	    fchownat(folder->fd, name, owner->st_uid, owner->st_gid, AT_SYMLINK_NOFOLLOW) == 0)
		return TOOL_DONE;
	return folder_fail(folder, "set the owner of", name);
}

/* Returns 0, or -1 with errno. */
static int
move_staged(const struct staging *staging, const struct catalog *catalog)
{
	int data = staging->data.fd, stage = staging->stage.fd;

	for (size_t i = 0; i < catalog->count; i++) {
		const struct catalog_dir *dir = &catalog->dirs[i];

		if (catalog_is_log(dir) && dir->count > 0 && renameat(stage, dir->name, data, dir->name) == -1)
			return -1;
		for (size_t k = 0; !catalog_is_log(dir) && k < dir->count; k++)
			if (renameat(stage, dir->files[k].name, data, dir->files[k].name) == -1)
				return -1;
	}
	return 0;
}

static int
list_staged(const struct staging *staging, const struct catalog *catalog)
{
	struct inventory inventory = inventory_select(&staging->stage, &staging->data);

	if (inventory_begin(&inventory) != TOOL_DONE)
		return TOOL_INTERNAL;
	for (size_t i = 0; i < catalog->count; i++) {
		const struct catalog_dir *dir = &catalog->dirs[i];

		for (size_t k = 0; k < dir->count; k++)
			inventory_add(&inventory, catalog_is_log(dir) ? dir->name : "", dir->files[k].name);
	}
	return inventory_end(&inventory);
}

/* The rename completes the restore. Without it, a crash could leave a stage that has lost its inventory. */
static int
retire_stage(const struct folder *data)
{
	if (renameat(data->fd, STAGE_NAME, data->fd, RETIRED_NAME) == -1)
		return folder_fail(data, "rename", STAGE_NAME);
	if (folder_flush(data, ".") != TOOL_DONE)
		return TOOL_INTERNAL;
	if (folder_remove_tree(data->fd, RETIRED_NAME) == -1)
		tool_say("cannot remove %s/%s: %s; the restore is complete without that", data->path, RETIRED_NAME,
		    tool_explain(errno));
	return folder_flush(data, ".");
}

int
staging_publish(const struct staging *staging, const struct catalog *catalog)
{
	int result = stored_flush(&staging->stage, catalog, STORED_IN_DATA);

	if (result == TOOL_DONE)
		result = list_staged(staging, catalog);
	if (result != TOOL_DONE || (result = folder_flush(&staging->data, "..")) != TOOL_DONE)
		return result;
	if (move_staged(staging, catalog) == -1)
		return folder_fail(&staging->data, "rename the files in", "");
	result = folder_flush(&staging->data, ".");
	return result == TOOL_DONE ? retire_stage(&staging->data) : result;
}

static bool
has_stage(const struct folder *data)
{
	struct stat st;

	return fstatat(data->fd, STAGE_NAME, &st, AT_SYMLINK_NOFOLLOW) == 0 && S_ISDIR(st.st_mode);
}

/* Without locks, a stage may belong to a running restore. A locked directory without a stage may be a backup. */
static int
lock_data(const struct folder *data)
{
	int error = flock(data->fd, LOCK_EX | LOCK_NB) == 0 ? 0 : errno;
	int result = has_stage(data) ? TOOL_DONE : folder_expect_empty(data, "", empty_advice);

	if (result == TOOL_DONE && error == EWOULDBLOCK) {
		tool_say("another restore into %s is still running; wait for it, or stop it and try again", data->path);
		return TOOL_BUSY;
	}
	if (result == TOOL_DONE && error != 0 && has_stage(data)) {
		tool_say("%s holds an unfinished restore; unless that is still running, empty the directory and try again",
		    data->path);
		return TOOL_USAGE;
	}
	return result;
}

static int
refuse_entry(int fd, const char *name, void *unused)
{
	(void)fd, (void)name, (void)unused;
	errno = ENOTEMPTY;
	return -1;
}

/* The inventory is the first file in a stage, and the last. It tells a stage from a user's directory of that name. */
static bool
is_stage(const struct folder *folder)
{
	return faccessat(folder->fd, INVENTORY_NAME, F_OK, 0) == 0 || folder_visit(folder->fd, refuse_entry, NULL) == 0;
}

int
staging_open(struct staging *staging, const char *path)
{
	struct fstab_message message;
	int result;

	if (fstab_lacks_mount(path, &message)) {
		tool_say("cannot restore into %s: %s", path, message.text);
		return TOOL_INTERNAL;
	}
	staging_close(staging);
	result = folder_open(&staging->data, NULL, path, O_CREAT);
	if (result == TOOL_DONE && fstat(staging->data.fd, &staging->owner) == -1)
		result = folder_fail(&staging->data, "read", "");
	if (result == TOOL_DONE)
		result = lock_data(&staging->data);
	if (result != TOOL_DONE || !has_stage(&staging->data))
		return result;
	if (folder_open(&staging->stage, &staging->data, STAGE_NAME, O_NOFOLLOW) != TOOL_DONE)
		return TOOL_INTERNAL;
	if (!is_stage(&staging->stage))
		return folder_refuse_entry(&staging->data, STAGE_NAME, empty_advice);
	return inventory_check(inventory_select(&staging->stage, &staging->data),
	    "; the interrupted restore did not write that, so move it away and try again");
}

static int
remove_staged(int fd, const char *name, void *unused)
{
	(void)unused;
	return strcmp(name, INVENTORY_NAME) == 0 ? 0 : folder_remove_tree(fd, name);
}

static int
empty_stage(const struct folder *stage)
{
	return folder_visit(stage->fd, remove_staged, NULL) == 0 ? folder_flush(stage, ".") : folder_fail(stage, "empty", "");
}

static int
create_stage(struct staging *staging)
{
	if (mkdirat(staging->data.fd, STAGE_NAME, 0700) == -1)
		return folder_fail(&staging->data, "create", STAGE_NAME);
	if (folder_flush(&staging->data, ".") != TOOL_DONE)
		return TOOL_INTERNAL;
	return folder_open(&staging->stage, &staging->data, STAGE_NAME, O_NOFOLLOW);
}

/* The stage stays in place, so that no broker starts meanwhile. */
static int
remove_leftovers(const struct staging *staging, const struct folder *positions)
{
	int result = inventory_remove(inventory_select(&staging->stage, &staging->data));

	if (result == TOOL_DONE && positions != NULL)
		result = inventory_remove(inventory_select(&staging->stage, positions));
	return result;
}

int
staging_begin(struct staging *staging, const struct folder *positions)
{
	int result = staging->stage.fd == -1 ? create_stage(staging) : remove_leftovers(staging, positions);

	if (result == TOOL_DONE)
		result = inventory_reset(&staging->stage);
	return result == TOOL_DONE ? empty_stage(&staging->stage) : result;
}

void
staging_cancel(const struct staging *staging)
{
	if (empty_stage(&staging->stage) == TOOL_DONE)
		folder_remove_tree(staging->data.fd, STAGE_NAME);
}

int
staging_create_log(const struct staging *staging, const char *name, struct folder *log)
{
	if (faccessat(staging->stage.fd, name, F_OK, 0) == -1)
		return folder_open(log, &staging->stage, name, O_CREAT | O_NOFOLLOW);
	tool_say("%s ignores case, so %s and another partition would share a directory; restore to another disk",
	    staging->data.path, name);
	return TOOL_USAGE;
}

void
staging_report_owner(const struct staging *staging)
{
	if (geteuid() == 0 && staging->owner.st_uid == 0)
		tool_say("the files belong to root; for the service, run chown -R logbroker: %s", staging->data.path);
}

void
staging_close(struct staging *staging)
{
	folder_close(&staging->stage);
	folder_close(&staging->data);
}
