/*
 * `logbroker restore`: verifies a backup, then copies it into an empty data directory.
 *
 * The copy is built in a directory that has the name of the broker's lock file, and moved up when it is durable. No broker
 * starts while that directory exists, so none serves an unfinished restore.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "client/tool/backup/destination.h"
#include "client/tool/backup/stored.h"
#include "client/tool/backup/summary.h"
#include "client/tool/verb.h"
#include "worker/storage/manifest.h"
#include "worker/storage/segment.h"

#define STAGE_NAME "lock"

static const char empty_advice[] = "; restore writes only into a new or empty directory";

struct restore {
	struct catalog catalog;
	struct folder backup, data, stage;
	struct stat owner;	/* of the data directory */
	bool damaged;		/* a record was already damaged when the backup was made */
};

/* Names every damaged file. */
static int
verify_backup(const struct restore *restore)
{
	int result = TOOL_DONE;

	for (size_t i = 0; i < restore->catalog.count; i++) {
		int verdict = stored_verify_dir(&restore->backup, &restore->catalog.dirs[i]);

		result = verdict > result ? verdict : result;
	}
	if (result == TOOL_CORRUPTION)
		tool_say("nothing was restored; see \"Use a damaged backup\" in logbroker-operations(7)");
	return result;
}

/* A file system with one fixed owner refuses even a change to that owner. */
static int
set_owner(const struct restore *restore, const struct folder *folder, const char *name)
{
	const struct stat *owner = &restore->owner;
	struct stat st;

	if (geteuid() != 0 ||
	    (fstatat(folder->fd, name, &st, 0) == 0 && st.st_uid == owner->st_uid && st.st_gid == owner->st_gid) ||
	    fchownat(folder->fd, name, owner->st_uid, owner->st_gid, AT_SYMLINK_NOFOLLOW) == 0)
		return TOOL_DONE;
	return folder_fail(folder, "set the owner of", name);
}

static int
stage_file(struct restore *restore, const struct folder *from, const struct catalog_file *file, const struct folder *to,
    struct records *records)
{
	int result = stored_read_file(from, file, to, records);

	restore->damaged |= records != NULL && records->damage != NULL;
	return result == TOOL_DONE ? set_owner(restore, to, file->name) : result;
}

/* The manifest is already in `to`. Its format and offsets are used to verify the records. */
static int
stage_segments(struct restore *restore, struct catalog_dir *dir, const struct folder *from, const struct folder *to)
{
	struct manifest manifest;
	enum manifest_state state;
	int result = TOOL_DONE;

	if (manifest_read(to->fd, &manifest, &state) == -1)
		return folder_fail(to, "read", MANIFEST_NAME);
	for (size_t i = 0; result == TOOL_DONE && i < dir->count; i++) {
		struct records records = { .format = manifest.format, .offset = segment_parse_base(dir->files[i].name) };
		size_t at = manifest_seek(&manifest, records.offset);

		if (dir->files[i].run != 0)
			continue;
		records.end = at < manifest.count ? manifest.sealed[at].end : dir->end;
		result = stage_file(restore, from, &dir->files[i], to, state == MANIFEST_ABSENT ? NULL : &records);
		dir->copied_bytes += dir->files[i].bytes;
	}
	manifest_free(&manifest);
	return result;
}

static int
stage_directory(struct restore *restore, struct catalog_dir *dir)
{
	struct folder from, to = { .fd = -1 };
	int result = folder_open(&from, &restore->backup, dir->name, O_NOFOLLOW);

	if (result == TOOL_DONE && catalog_is_log(dir) && faccessat(restore->stage.fd, dir->name, F_OK, 0) == 0) {
		tool_say("%s ignores case, so %s and another partition would share a directory; restore to another disk",
		    restore->data.path, dir->name);
		result = TOOL_USAGE;
	}
	if (result == TOOL_DONE)
		result = folder_open(&to, &restore->stage, dir->name, O_CREAT | O_NOFOLLOW);
	for (size_t i = 0; result == TOOL_DONE && i < dir->count; i++)
		if (dir->files[i].run != 0)
			result = stage_file(restore, &from, &dir->files[i], &to, NULL);
	if (result == TOOL_DONE)
		result = stage_segments(restore, dir, &from, &to);
	if (result == TOOL_DONE && catalog_is_log(dir))
		result = set_owner(restore, &to, ".");
	folder_close(&from);
	folder_close(&to);
	return result;
}

/* Returns 0, or -1 with errno. */
static int
move_staged(const struct restore *restore)
{
	int data = restore->data.fd, stage = restore->stage.fd;

	for (size_t i = 0; i < restore->catalog.count; i++) {
		const struct catalog_dir *dir = &restore->catalog.dirs[i];

		if (catalog_is_log(dir) && dir->count > 0 && renameat(stage, dir->name, data, dir->name) == -1)
			return -1;
		for (size_t k = 0; !catalog_is_log(dir) && k < dir->count; k++)
			if (renameat(stage, dir->files[k].name, data, dir->files[k].name) == -1)
				return -1;
	}
	return 0;
}

static int
publish_stage(const struct restore *restore)
{
	int result = stored_flush(&restore->stage, &restore->catalog, STORED_IN_DATA);

	if (result != TOOL_DONE || (result = folder_flush(&restore->data, "..")) != TOOL_DONE)
		return result;
	if (move_staged(restore) == -1)
		return folder_fail(&restore->data, "rename the files in", "");
	if ((result = folder_flush(&restore->data, ".")) != TOOL_DONE)
		return result;
	if (unlinkat(restore->data.fd, STAGE_NAME, AT_REMOVEDIR) == -1)
		return folder_fail(&restore->data, "remove", STAGE_NAME);
	return folder_flush(&restore->data, ".");
}

static int
open_data(struct restore *restore, const char *path)
{
	int result;

	folder_close(&restore->data);
	result = folder_open(&restore->data, NULL, path, O_CREAT);
	if (result == TOOL_DONE && faccessat(restore->data.fd, STAGE_NAME "/", F_OK, 0) == 0) {
		tool_say("%s holds an unfinished restore; unless that is still running, empty the directory and try again", path);
		return TOOL_USAGE;
	}
	return result == TOOL_DONE ? folder_expect_empty(&restore->data, "", empty_advice) : result;
}

static int
fill_data(struct restore *restore)
{
	int data = restore->data.fd, result;

	if (fstat(data, &restore->owner) == -1 || mkdirat(data, STAGE_NAME, 0700) == -1)
		return folder_fail(&restore->data, "create", STAGE_NAME);
	result = folder_flush(&restore->data, ".");
	if (result == TOOL_DONE)
		result = folder_open(&restore->stage, &restore->data, STAGE_NAME, O_NOFOLLOW);
	for (size_t i = 0; result == TOOL_DONE && i < restore->catalog.count; i++)
		if (restore->catalog.dirs[i].count > 0)
			result = stage_directory(restore, &restore->catalog.dirs[i]);
	if (result == TOOL_DONE)
		result = publish_stage(restore);
	if (result != TOOL_DONE)
		tool_say("the restore is unfinished; empty %s and run it again", restore->data.path);
	return result;
}

static int
report_result(const struct restore *restore, enum options_output form)
{
	int result = summary_print(&restore->catalog, form);

	if (restore->damaged) {
		tool_say("everything was restored, with the damaged records; run logbroker verify %s before you start the broker",
		    restore->data.path);
		result = TOOL_CORRUPTION;
	}
	for (size_t i = 0; i < restore->catalog.count; i++) {
		if (restore->catalog.dirs[i].end != -1)
			continue;
		tool_say("%s is not in the backup; the broker will start it empty, at offset 0", restore->catalog.dirs[i].name);
		result = TOOL_PARTLY;
	}
	if (geteuid() == 0 && restore->owner.st_uid == 0)
		tool_say("the files belong to root; for the service, run chown -R logbroker: %s", restore->data.path);
	return result;
}

int
verb_restore(const struct options *options)
{
	struct restore restore = { .data.fd = -1, .stage.fd = -1 };
	const char *path = options->operands[1];
	int result = destination_open(&restore.backup, options->operands[0], false, &restore.catalog);

	umask(0777 & ~FOLDER_MODE);
	if (result == TOOL_DONE && restore.catalog.run == 0) {
		tool_say("%s holds no finished backup; name a directory that logbroker backup has written", restore.backup.path);
		result = TOOL_USAGE;
	}
	/* Verifying takes a long time, so also check before it that the data directory is empty. */
	if (result == TOOL_DONE && access(path, F_OK) == 0)
		result = open_data(&restore, path);
	if (result == TOOL_DONE)
		result = verify_backup(&restore);
	if (result == TOOL_DONE)
		result = open_data(&restore, path);
	if (result == TOOL_DONE)
		result = fill_data(&restore);
	if (result == TOOL_DONE)
		result = folder_check_path(&restore.data);
	if (result == TOOL_DONE)
		result = report_result(&restore, options->output);
	folder_close(&restore.stage);
	folder_close(&restore.data);
	folder_close(&restore.backup);
	catalog_free(&restore.catalog);
	return result;
}
