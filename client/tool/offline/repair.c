/*
 * `logbroker repair`: replays journals and cuts a torn tail off the active segment, as the broker's start would, and accepts the
 * loss of missing and shortened segments. Without --apply it changes nothing. Other damage needs --drop-damaged.
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <string.h>
#include <unistd.h>

#include "client/tool/offline/drop.h"
#include "client/tool/offline/examine.h"
#include "client/tool/offline/loss.h"
#include "client/tool/offline/offline.h"
#include "client/tool/offline/report.h"
#include "client/tool/offline/vanished.h"
#include "client/tool/cli/verb.h"
#include "worker/recovery/cut.h"
#include "worker/recovery/stop_marker.h"
#include "worker/storage/index_file.h"
#include "worker/storage/segment.h"
#include "worker/storage/syscalls.h"

static bool
cannot(const struct offline_log *log, const char *file, const char *what)
{
	tool_say("%s/%s: cannot %s: %s", log->path, file, what, tool_explain(errno));
	return false;
}

/*
 * An index that is wrong, or may be, could come to fit once the log has grown again, and say of records that they had been forced.
 * So it goes before the cut, durably. One that ends at or ahead of the cut stays right.
 */
static int
remove_wrong_index(int dir_fd, const struct look *last)
{
	if (last->note.kind != FINDING_WRONG_INDEX && last->note.kind != FINDING_UNREADABLE_INDEX)
		return 0;
	return index_file_remove(dir_fd, last->base) == -1 ? -1 : syscalls.fsync(dir_fd);
}

/* In recovery's order: the copy is on disk before anything is cut. */
static bool
cut(const struct offline_log *log, int fd, const struct look *last, const char *file, char *copy)
{
	int64_t end = last->prefix_bytes + last->torn_bytes;

	if (segment_file_bytes(fd) != last->file_bytes) {
		tool_say("%s/%s: changed during the repair; stop the process that writes to it and try again", log->path,
		    file);
		return false;
	}
	if (cut_copy_aside(log->dir_fd, fd, last->base, last->prefix_bytes, end, copy) == -1)
		return cannot(log, file, "save a copy of its damaged end");
	if (remove_wrong_index(log->dir_fd, last) == -1)
		return cannot(log, file, "remove its index");
	if (segment_truncate(fd, last->prefix_bytes) == -1)
		return cannot(log, file, "cut it");
	if (syscalls.fdatasync(fd) == -1)
		return cannot(log, file, "flush it after the cut");
	return true;
}

static bool
apply(const struct offline_log *log, const struct look *last, const char *file, char *copy)
{
	int fd = segment_open_file(log->dir_fd, last->base, O_RDWR);
	bool done;

	if (fd == -1)
		return cannot(log, file, "open it for writing");
	done = cut(log, fd, last, file, copy);
	close(fd);
	return done;
}

/* Nothing is cut off what nothing tells to be a log: a file of another kind has a name like a segment's, perhaps. */
static bool
knows_format(const struct offline_log *log, const struct examine *e)
{
	if (!e->format_told)
		tool_say("%s: cannot detect the record format; if this is a log, use --format crc32c or --format plain",
		    log->path);
	return e->format_told;
}

static bool
may_accept(const struct offline_log *log, const struct examine *e, const struct survey *survey)
{
	if (e->misplaced)
		tool_say("%s: the loss is not accepted, because a misplaced file may hold the records; rename or move that file "
		    "and try again", log->path);
	else if (e->record_format != survey->manifest.format)
		tool_say("%s: the loss is not accepted, because the log has another record format; omit --format", log->path);
	else
		return knows_format(log, e);
	return false;
}

static bool
is_same_log(int data_fd, const char *name, int dir_fd)
{
	struct stat a, b;

	return fstatat(data_fd, name, &a, 0) == 0 && fstat(dir_fd, &b) == 0 && a.st_dev == b.st_dev && a.st_ino == b.st_ino;
}

/* Raises *stopped to the log's latest state in the clean-stop markers of `data_dir`. */
static void
raise_to_clean_stop(const char *data_dir, int dir_fd, struct stop_state *stopped)
{
	DIR *dir = opendir(data_dir);

	if (dir == NULL)
		return;
	for (const struct dirent *file; (file = readdir(dir)) != NULL;) {
		struct stop_marker marker = { 0 };

		if (fnmatch(STOP_MARKER_NAME_PATTERN, file->d_name, 0) == 0)
			stop_marker_read(&marker, dirfd(dir), file->d_name);
		for (size_t i = 0; i < marker.count; i++)
			if (marker.entries[i].state.end > stopped->end && is_same_log(dirfd(dir), marker.entries[i].name, dir_fd))
				*stopped = marker.entries[i].state;
		stop_marker_free(&marker);
	}
	closedir(dir);
}

static struct stop_state
find_clean_stop(const struct offline_log *log)
{
	struct stop_state stopped = { 0 };

	for (int i = 0; i < 2; i++)
		raise_to_clean_stop(log->data_dirs[i], log->dir_fd, &stopped);
	return stopped;
}

static void
accept_losses(const struct offline_log *log, struct examine *e)
{
	struct survey survey = { 0 };
	int done = examine_survey(e, &survey);

	if (done == 0 && loss_exists(e, &survey) && may_accept(log, e, &survey)) {
		struct stop_state stopped = find_clean_stop(log);

		if (stopped.end > survey.flushed_end)
			survey.flushed_end = stopped.end;
		done = loss_accept(e, &survey);
		if (done == 0)
			tool_say("%s: the loss was accepted; " LOSS_BACKUP_ADVICE, log->path);
	}
	if (done == -1) {
		tool_say("%s: cannot record the loss: %s; check the disk and the permissions, and try again", log->path,
		    strerror(errno));
		e->findings[FINDING_FAILURE]++;
	}
	survey_free(&survey);
}

/* What is to be done is done, or planned. */
static void
finish_log(struct report *report, const struct options *options, struct offline_log *log, struct examine *e)
{
	char file[SEGMENT_NAME_BYTES], copy[SEGMENT_NAME_BYTES];
	struct report_plan plan = { .file = file };

	if (e->last.base == -1 || e->last.torn_bytes == 0 || !knows_format(log, e)) {
		report_log_end(report, e, false, NULL);
		return;
	}
	segment_name(file, e->last.base);
	plan.position = e->last.prefix_bytes;
	plan.offset = e->last.prefix_end;
	plan.bytes = e->last.torn_bytes;
	if (options->apply) {
		plan.done = apply(log, &e->last, file, copy);
		plan.copy = plan.done ? copy : NULL;
		report_failure(report, plan.done ? TOOL_DONE : TOOL_INTERNAL);
	}
	report_log_end(report, e, false, &plan);
}

static int
claim_log(const struct options *options, struct offline_log *log)
{
	char names[256];

	if (log->in_backup) {
		tool_say("%s is part of a backup (it is beside backup.list); run logbroker restore, then repair the result", log->path);
		return TOOL_USAGE;
	}
	if (options->apply)
		return offline_lock(log);
	if (!offline_is_running(log))
		return TOOL_DONE;
	offline_name_holders(log, names, sizeof(names));
	tool_say("%s: a broker is running here%s%s; stop it first", log->path, names[0] == '\0' ? "" : ": pid ", names);
	return TOOL_BUSY;
}

static bool
nobody(void *with)
{
	(void)with;
	return false;
}

/* Returns an exit code. If the survey fails, the examination reports that. */
static int
require_checksums(const struct offline_log *log, struct examine *e)
{
	struct survey survey;
	bool plain, is_new;

	if (examine_survey(e, &survey) == -1)
		return TOOL_DONE;
	plain = e->record_format == RECORD_PLAIN || survey.manifest.format == RECORD_PLAIN;
	is_new = survey.verdict == SURVEY_NEW;
	survey_free(&survey);
	if (!plain)
		return is_new || knows_format(log, e) ? TOOL_DONE : TOOL_USAGE;
	tool_say("%s: --drop-damaged needs checksums to find the good records, but the record format is plain; "
	    "nothing was changed. Restore a damaged segment from a backup", log->path);
	return TOOL_USAGE;
}

static int
examine_and_drop(const struct offline_log *log, struct examine *e)
{
	struct stop_state stopped = find_clean_stop(log);

	return drop_damaged(e, log->path, &stopped);
}

static void
repair_log(struct report *report, const struct options *options, const struct offline *offline, struct offline_log *log)
{
	struct examine e = { .dir_fd = log->dir_fd, .format = options->format, .only = offline->base, .running = nobody,
		.repairing = options->apply, .found = report_finding, .found_with = report, .progress = { report_progress, report } };
	int claimed = claim_log(options, log);

	if (claimed == TOOL_DONE && vanished_report(report, log))
		return;
	if (claimed == TOOL_DONE && options->drop_damaged)
		claimed = require_checksums(log, &e);
	report_failure(report, claimed);
	if (claimed != TOOL_DONE)
		return;
	(options->apply ? journaled_restore : journaled_find)(&e.journaled, log);
	report_log_begin(report, log);
	if ((options->drop_damaged ? examine_and_drop(log, &e) : examine_log(&e)) == -1) {
		tool_say("%s: cannot be read: %s", log->path, tool_explain(errno));
		e.findings[FINDING_FAILURE]++;
		e.last.base = -1;
	} else if (e.journaled.failed || (options->drop_damaged && e.findings[FINDING_FAILURE] > 0)) {
		e.last.base = -1;
	} else if (options->apply) {
		accept_losses(log, &e);
		if (options->drop_damaged)
			drop_check_result(&e);
	}
	finish_log(report, options, log, &e);
}

static int
drop_journals(const struct options *options, const char *path)
{
	struct offline offline;
	struct offline_log data;
	int result = offline_open(&offline, path);

	if (result == TOOL_DONE) {
		result = offline_open_data_dir(&offline, &data);
		if (result == TOOL_DONE)
			result = claim_log(options, &data);
		if (result == TOOL_DONE)
			result = journaled_drop(&data, options->apply);
		offline_close_log(&data);
	}
	offline_free(&offline);
	return result;
}

/* Repairs no log while a journal could not be dropped, because its records would become a gap. */
int
verb_repair(const struct options *options)
{
	bool gave_up = false;
	int result;

	for (int32_t i = 0; options->drop_journal && i < options->operand_count; i++) {
		result = drop_journals(options, options->operands[i]);
		if (result != TOOL_DONE && result != TOOL_CORRUPTION)
			return result;
		gave_up |= result == TOOL_CORRUPTION;
	}
	result = report_logs(options, repair_log);
	return result == TOOL_DONE && gave_up ? TOOL_CORRUPTION : result;
}
