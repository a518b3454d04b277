/* `logbroker restore`: verifies a backup, then copies it into an empty data directory. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "client/tool/backup/destination.h"
#include "client/tool/backup/staging.h"
#include "client/tool/backup/stored.h"
#include "client/tool/backup/summary.h"
#include "client/tool/cli/verb.h"
#include "worker/storage/manifest.h"
#include "worker/storage/segment.h"

struct restore {
	struct catalog catalog;
	struct folder backup;
	struct staging staging;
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

static int
stage_file(struct restore *restore, const struct folder *from, const struct catalog_file *file, const struct folder *to,
    struct records *records)
{
	int result = stored_read_file(from, file, to, records);

	restore->damaged |= records != NULL && records->damage != NULL;
	return result == TOOL_DONE ? staging_set_owner(&restore->staging, to, file->name) : result;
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

	if (result == TOOL_DONE)
		result = catalog_is_log(dir) ? staging_create_log(&restore->staging, dir->name, &to) :
		    folder_open(&to, &restore->staging.stage, ".", 0);
	for (size_t i = 0; result == TOOL_DONE && i < dir->count; i++)
		if (dir->files[i].run != 0)
			result = stage_file(restore, &from, &dir->files[i], &to, NULL);
	if (result == TOOL_DONE)
		result = stage_segments(restore, dir, &from, &to);
	if (result == TOOL_DONE && catalog_is_log(dir))
		result = staging_set_owner(&restore->staging, &to, ".");
	folder_close(&from);
	folder_close(&to);
	return result;
}

static int
fill_data(struct restore *restore)
{
	int result = staging_begin(&restore->staging, NULL);

	for (size_t i = 0; result == TOOL_DONE && i < restore->catalog.count; i++)
		if (restore->catalog.dirs[i].count > 0)
			result = stage_directory(restore, &restore->catalog.dirs[i]);
	if (result == TOOL_DONE)
		result = staging_publish(&restore->staging, &restore->catalog);
	if (result != TOOL_DONE)
		tool_say("the restore into %s is unfinished; remove the cause and run it again", restore->staging.data.path);
	return result;
}

static int
report_result(const struct restore *restore, enum options_output form)
{
	int result = summary_print(&restore->catalog, form);

	if (result == TOOL_DONE)
		result = summary_print_positions(&restore->catalog);
	if (restore->damaged) {
		tool_say("everything was restored, with the damaged records; run logbroker verify %s before you start the broker",
		    restore->staging.data.path);
		result = TOOL_CORRUPTION;
	}
	for (size_t i = 0; i < restore->catalog.count; i++) {
		if (restore->catalog.dirs[i].end != -1)
			continue;
		tool_say("%s is not in the backup; the broker will start it empty, at offset 0", restore->catalog.dirs[i].name);
		result = TOOL_PARTLY;
	}
	staging_report_owner(&restore->staging);
	return result;
}

int
verb_restore_single(const struct options *options)
{
	struct restore restore = { .staging = { .data.fd = -1, .stage.fd = -1 } };
	const char *path = options->operands[1];
	int result = destination_open(&restore.backup, options->operands[0], false, &restore.catalog);

	umask(0777 & ~FOLDER_MODE);
	if (result == TOOL_DONE && restore.catalog.run == 0) {
		tool_say("%s holds no finished backup; name a directory that logbroker backup has written", restore.backup.path);
		result = TOOL_USAGE;
	}
	/* Verifying takes a long time, so also check before it that the data directory is empty. */
	if (result == TOOL_DONE && access(path, F_OK) == 0)
		result = staging_open(&restore.staging, path);
	if (result == TOOL_DONE)
		result = verify_backup(&restore);
	if (result == TOOL_DONE)
		result = staging_open(&restore.staging, path);
	if (result == TOOL_DONE)
		result = fill_data(&restore);
	if (result == TOOL_DONE)
		result = folder_check_path(&restore.staging.data);
	if (result == TOOL_DONE)
		result = report_result(&restore, options->output);
	staging_close(&restore.staging);
	folder_close(&restore.backup);
	catalog_free(&restore.catalog);
	return result;
}
