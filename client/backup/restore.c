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

#include "client/backup/copy.h"
#include "client/backup/destination.h"
#include "client/backup/summary.h"
#include "client/shared/verb.h"
#include "worker/storage/file.h"

#define STAGE_NAME "lock"

static const char empty_advice[] = "; restore writes only into a new or empty directory";

struct restore {
	struct catalog catalog;
	struct folder backup, data, stage;
	struct stat owner;	/* of the data directory */
};

/* Compares the file with its sum. Also copies it, unless `to` is NULL. */
static int
read_file(const struct folder *from, const struct catalog_file *file, const struct folder *to)
{
	char stored[CATALOG_STORED_BYTES];
	struct copy copy = { .folder = from, .name = catalog_stored_name(file, stored) };
	int result;

	copy.fd = segment_open_regular(from->fd, stored, O_RDONLY);
	if (copy.fd == -1) {
		result = errno == EACCES ? TOOL_INTERNAL : TOOL_CORRUPTION;
		folder_fail(from, "open", stored);
		return result;
	}
	result = to == NULL ? copy_read(&copy, file->bytes) : copy_write(&copy, file->bytes, to, file->name, file->modified_ns);
	close(copy.fd);
	if (result != TOOL_DONE || copy.sum == file->sum)
		return result;
	tool_say("%s/%s is damaged: wrong checksum", from->path, stored);
	return TOOL_CORRUPTION;
}

/* Names every damaged file. */
static int
verify_backup(const struct restore *restore)
{
	int result = TOOL_DONE;

	for (size_t i = 0; i < restore->catalog.count; i++) {
		const struct catalog_dir *dir = &restore->catalog.dirs[i];
		struct folder from = { .fd = -1 };

		if (dir->count > 0 && folder_open(&from, &restore->backup, dir->name, O_NOFOLLOW) != TOOL_DONE)
			result = TOOL_CORRUPTION;
		for (size_t k = 0; from.fd != -1 && k < dir->count; k++) {
			int verdict = read_file(&from, &dir->files[k], NULL);

			result = verdict > result ? verdict : result;
		}
		folder_close(&from);
	}
	if (result == TOOL_CORRUPTION)
		tool_say("nothing was restored; see \"Use a damaged backup\" in logbroker-operations(7)");
	return result;
}

static int
set_owner(const struct restore *restore, const struct folder *folder, const char *name)
{
	if (geteuid() != 0 || fchownat(folder->fd, name, restore->owner.st_uid, restore->owner.st_gid, AT_SYMLINK_NOFOLLOW) == 0)
		return TOOL_DONE;
	return folder_fail(folder, "set the owner of", name);
}

static int
stage_directory(const struct restore *restore, struct catalog_dir *dir)
{
	struct folder from, to = { .fd = -1 };
	int result = folder_open(&from, &restore->backup, dir->name, O_NOFOLLOW);

	if (result == TOOL_DONE)
		result = folder_open(&to, &restore->stage, dir->name, O_CREAT | O_NOFOLLOW);
	for (size_t i = 0; result == TOOL_DONE && i < dir->count; i++) {
		result = read_file(&from, &dir->files[i], &to);
		if (result == TOOL_DONE)
			result = set_owner(restore, &to, dir->files[i].name);
		if (dir->files[i].run == 0)
			dir->copied_bytes += dir->files[i].bytes;
	}
	if (result == TOOL_DONE && catalog_is_log(dir))
		result = set_owner(restore, &to, ".");
	folder_close(&from);
	folder_close(&to);
	return result;
}

/* Returns 0, or -1 with errno. */
static int
publish_stage(const struct restore *restore)
{
	int data = restore->data.fd, stage = restore->stage.fd;

	if (syncfs(data) == -1)
		return -1;
	for (size_t i = 0; i < restore->catalog.count; i++) {
		const struct catalog_dir *dir = &restore->catalog.dirs[i];

		if (catalog_is_log(dir) && dir->count > 0 && renameat(stage, dir->name, data, dir->name) == -1)
			return -1;
		for (size_t k = 0; !catalog_is_log(dir) && k < dir->count; k++)
			if (renameat(stage, dir->files[k].name, data, dir->files[k].name) == -1)
				return -1;
	}
	return fsync(data) == -1 || unlinkat(data, STAGE_NAME, AT_REMOVEDIR) == -1 ? -1 : fsync(data);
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

	if (fstat(data, &restore->owner) == -1 || mkdirat(data, STAGE_NAME, 0700) == -1 || fsync(data) == -1)
		return folder_fail(&restore->data, "create", STAGE_NAME);
	result = folder_open(&restore->stage, &restore->data, STAGE_NAME, O_NOFOLLOW);
	for (size_t i = 0; result == TOOL_DONE && i < restore->catalog.count; i++)
		if (restore->catalog.dirs[i].count > 0)
			result = stage_directory(restore, &restore->catalog.dirs[i]);
	if (result == TOOL_DONE && publish_stage(restore) == -1)
		result = folder_fail(&restore->data, "flush and rename the files in", "");
	if (result != TOOL_DONE)
		tool_say("the restore is unfinished; empty %s and run it again", restore->data.path);
	return result;
}

static int
report_result(const struct restore *restore, enum options_output form)
{
	int result = summary_print(&restore->catalog, form);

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
	/* Verifying takes long, so refuse a used directory before it as well. */
	if (result == TOOL_DONE && access(path, F_OK) == 0)
		result = open_data(&restore, path);
	if (result == TOOL_DONE)
		result = verify_backup(&restore);
	if (result == TOOL_DONE)
		result = open_data(&restore, path);
	if (result == TOOL_DONE)
		result = fill_data(&restore);
	if (result == TOOL_DONE)
		result = report_result(&restore, options->output);
	folder_close(&restore.stage);
	folder_close(&restore.data);
	folder_close(&restore.backup);
	catalog_free(&restore.catalog);
	return result;
}
