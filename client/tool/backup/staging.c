/* See staging.h. */
#include "client/tool/backup/staging.h"

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "client/shared/tool.h"
#include "client/tool/backup/stored.h"

#define STAGE_NAME "lock"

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

int
staging_publish(const struct staging *staging, const struct catalog *catalog)
{
	int result = stored_flush(&staging->stage, catalog, STORED_IN_DATA);

	if (result != TOOL_DONE || (result = folder_flush(&staging->data, "..")) != TOOL_DONE)
		return result;
	if (move_staged(staging, catalog) == -1)
		return folder_fail(&staging->data, "rename the files in", "");
	if ((result = folder_flush(&staging->data, ".")) != TOOL_DONE)
		return result;
	if (unlinkat(staging->data.fd, STAGE_NAME, AT_REMOVEDIR) == -1)
		return folder_fail(&staging->data, "remove", STAGE_NAME);
	return folder_flush(&staging->data, ".");
}

int
staging_open(struct staging *staging, const char *path)
{
	int result;

	folder_close(&staging->data);
	result = folder_open(&staging->data, NULL, path, O_CREAT);
	if (result == TOOL_DONE && faccessat(staging->data.fd, STAGE_NAME "/", F_OK, 0) == 0) {
		tool_say("%s holds an unfinished restore; unless that is still running, empty the directory and try again", path);
		return TOOL_USAGE;
	}
	return result == TOOL_DONE ? folder_expect_empty(&staging->data, "", empty_advice) : result;
}

int
staging_begin(struct staging *staging)
{
	int data = staging->data.fd, result;

	if (fstat(data, &staging->owner) == -1 || mkdirat(data, STAGE_NAME, 0700) == -1)
		return folder_fail(&staging->data, "create", STAGE_NAME);
	result = folder_flush(&staging->data, ".");
	return result == TOOL_DONE ? folder_open(&staging->stage, &staging->data, STAGE_NAME, O_NOFOLLOW) : result;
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
