/* See journaled.h. */
#include "client/tool/offline/journaled.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "client/shared/tool.h"
#include "common/lockfile.h"
#include "worker/recovery/cut.h"
#include "worker/recovery/missing.h"
#include "worker/recovery/replay.h"
#include "worker/storage/segment.h"
#include "worker/storage/syscalls.h"

/* All logs of a data directory share its journals. A broker writes only to journals that it has created. */
struct cache {
	struct stat directory;
	struct journal_set set;
};

static void
add_finding(struct journaled *journaled, struct finding finding, const char *journal)
{
	finding.why = journal;
	finding.error = errno;
	journaled->failed |= finding.kind == FINDING_JOURNAL_FAILED;
	if (journaled->count < JOURNALED_FINDINGS_MAX)
		journaled->findings[journaled->count++] = finding;
}

static void
update_cache(struct cache *cache, int data_fd)
{
	struct stat now = { 0 };

	if (fstat(data_fd, &now) == 0 && now.st_dev == cache->directory.st_dev && now.st_ino == cache->directory.st_ino &&
	    file_modified_ns(&now) == file_modified_ns(&cache->directory))
		return;
	cache->directory = now;
	journal_set_free(&cache->set);
	journal_set_read(&cache->set, data_fd, NULL);
}

static int
copy_aside(int dir_fd, const struct journal_entry *run)
{
	char name[SEGMENT_NAME_BYTES];
	int fd = memfd_create("run", MFD_CLOEXEC);

	if (fd == -1)
		return -1;
	file_copy_owner(fd, dir_fd);
	if (segment_write(fd, run->records, run->bytes, 0) == -1)
		return file_close(fd, -1);
	return file_close(fd, cut_copy_aside(dir_fd, fd, run->offset, 0, (int64_t)run->bytes, name));
}

/*
 * As at a cold start, replay also flushes records that are already in the segment. Their journal entries would no longer apply if
 * repair gave the log a new identity.
 */
static enum replay_verdict
restore_run(int data_fd, int dir_fd, const struct journal_entry *run)
{
	enum replay_verdict verdict = replay_apply(data_fd, run, &(struct replay_options){ .start = START_COLD });

	if (verdict == REPLAY_GAP || verdict == REPLAY_NO_SEGMENT)
		return copy_aside(dir_fd, run) == 0 ? verdict : REPLAY_ERROR;
	return verdict;
}

static void
note_run(struct journaled *journaled, const struct journal_entry *run, enum replay_verdict verdict, const char *journal,
    bool restore)
{
	enum finding_kind kind = FINDING_JOURNAL_FAILED;

	if (verdict == REPLAY_NO_LOG)
		journaled->awaits_log = true;
	if (verdict == REPLAY_NEEDED || verdict == REPLAY_PRESENT)
		journaled->replay_end = run->position + (int64_t)run->bytes;
	if (verdict == REPLAY_NEEDED && restore) {
		kind = FINDING_REPLAYED;
	} else if (verdict == REPLAY_NEEDED) {
		kind = FINDING_JOURNALED;
		journaled->from = run->position;
		journaled->to = run->position + (int64_t)run->bytes;
	} else if (verdict == REPLAY_GAP || verdict == REPLAY_NO_SEGMENT) {
		kind = restore ? FINDING_SAVED : FINDING_STRANDED;
		journaled->lost_end = run->end_offset;
	} else if (verdict != REPLAY_ERROR) {
		return;
	}
	journaled->begin = (struct index_mark){ run->offset, run->position };
	journaled->end = (struct index_mark){ run->end_offset, run->position + (int64_t)run->bytes };
	add_finding(journaled, finding_of_range(kind, run->offset, run->end_offset), journal);
}

/* A damaged journal may have held records of any log. */
static void
note_files(struct journaled *journaled, const struct journal_set *set)
{
	if ((errno = set->error) != 0)
		add_finding(journaled, finding_new(FINDING_JOURNAL_FAILED), set->unread);
	for (size_t i = 0; i < set->file_count; i++)
		if (set->files[i].damage_position != -1)
			add_finding(journaled, finding_new(FINDING_BAD_JOURNAL), set->files[i].name);
}

/* A log that is a symbolic link has two data directories, and a name in each. */
static void
search_data_dirs(struct journaled *journaled, const struct offline_log *log, bool restore)
{
	static struct cache caches[2];
	char real[PATH_MAX];
	const char *paths[2] = { log->path, realpath(log->path, real) };

	for (int i = 0; i < 2 && paths[i] != NULL; i++) {
		const struct journal_set *set = &caches[i].set;
		int data_fd = open(log->data_dirs[i], O_RDONLY | O_DIRECTORY | O_CLOEXEC);

		if (data_fd == -1)
			continue;
		update_cache(&caches[i], data_fd);
		note_files(journaled, set);
		for (const struct journal_run *run = NULL; (run = journal_set_next(set, basename(paths[i]), run)) != NULL;)
			note_run(journaled, &run->entry, restore ? restore_run(data_fd, log->dir_fd, &run->entry) :
			    replay_judge(data_fd, &run->entry), set->files[run->file].name, restore);
		close(data_fd);
	}
}

void
journaled_find(struct journaled *journaled, const struct offline_log *log)
{
	*journaled = (struct journaled){ 0 };
	if (!offline_is_running((void *)(uintptr_t)log))
		search_data_dirs(journaled, log, false);
}

void
journaled_restore(struct journaled *journaled, const struct offline_log *log)
{
	*journaled = (struct journaled){ 0 };
	search_data_dirs(journaled, log, true);
}

/* ---- repair --drop-journal ---- */

/* Another broker may use the directory through a link, so this locks it. */
static enum replay_verdict
lock_and_restore(int data_fd, const struct journal_entry *run)
{
	int dir_fd = openat(data_fd, run->name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	if (dir_fd == -1)
		return errno == ENOENT ? REPLAY_NO_LOG : REPLAY_ERROR;
	if (lockfile_lock(dir_fd) == -1 && errno == EWOULDBLOCK) {
		errno = EBUSY;
		return file_close(dir_fd, REPLAY_ERROR);
	}
	return file_close(dir_fd, restore_run(data_fd, dir_fd, run));
}

/* Returns why the run's records are given up, or NULL if its log has them. */
static const char *
explain_drop(const struct journal_run *run, enum replay_verdict verdict)
{
	if (verdict == REPLAY_GAP || verdict == REPLAY_NO_SEGMENT)
		return "the log ends before them; a .cut file keeps them for logbroker dump";
	if (verdict == REPLAY_NO_LOG)
		return "the directory is missing or empty";
	if (verdict == REPLAY_FOREIGN || (verdict == REPLAY_OBSOLETE && run->is_stray))
		return "they do not continue this log";
	return NULL;
}

/* A listed log may come back, and then needs its records. The journal is shared, so the command for one log must not drop them. */
static int
check_missing_logs(const struct offline_log *data, const struct journal_set *set)
{
	int result = TOOL_DONE;

	for (size_t i = 0; i < set->run_count; i++) {
		const struct journal_entry *run = &set->runs[i].entry;
		char advice[4 * PATH_MAX] = "";

		if (missing_is_listed(data->dir_fd, run->name) == 0 || replay_judge(data->dir_fd, run) != REPLAY_NO_LOG)
			continue;
		offline_advise_missing(advice, sizeof(advice), data->path, run->name, true);
		tool_say("%s/%s: the log is missing, so the journal with its offsets %" PRId64 " to %" PRId64 " stays. First %s",
		    data->path, run->name, run->offset, run->end_offset - 1, advice);
		result = TOOL_USAGE;
	}
	return result;
}

static int
drop_runs(const struct offline_log *data, const struct journal_set *set, bool apply)
{
	int result = TOOL_DONE;

	for (size_t i = 0; i < set->run_count; i++) {
		const struct journal_entry *run = &set->runs[i].entry;
		enum replay_verdict verdict = apply ? lock_and_restore(data->dir_fd, run) : replay_judge(data->dir_fd, run);
		const char *journal = set->files[set->runs[i].file].name, *why = explain_drop(&set->runs[i], verdict);

		if (verdict == REPLAY_ERROR) {
			tool_say("%s/%s: cannot replay %s: %s; the journals stay. Check free space, the disk and the permissions",
			    data->path, run->name, journal, tool_explain(errno));
			return TOOL_INTERNAL;
		}
		if (why == NULL)
			continue;
		tool_say("%s/%s: %s offsets %" PRId64 " to %" PRId64 " of %s: %s", data->path, run->name,
		    apply ? "giving up" : "--apply would give up", run->offset, run->end_offset - 1, journal, why);
		result = TOOL_CORRUPTION;
	}
	return result;
}

static int
remove_files(const struct offline_log *data, const struct journal_set *set, bool apply)
{
	for (size_t i = 0; i < set->file_count; i++) {
		const struct journal_file *file = &set->files[i];

		if (apply && (syscalls.unlink(data->dir_fd, file->name) == -1 || syscalls.fsync(data->dir_fd) == -1)) {
			tool_say("%s/%s: cannot remove it: %s; check the disk and the permissions", data->path, file->name,
			    tool_explain(errno));
			return -1;
		}
		tool_say("%s/%s: %s this journal%s", data->path, file->name, apply ? "removed" : "--apply would remove",
		    file->damage_position == -1 ? "" : "; it is damaged, so a log may lack its last records");
	}
	return 0;
}

int
journaled_drop(const struct offline_log *data, bool apply)
{
	struct journal_set set;
	int result;

	if (journal_set_read(&set, data->dir_fd, NULL) == -1) {
		tool_say("%s/%s: cannot be read: %s", data->path, set.unread,
		    set.error == ENOTSUP ? "it is from a later version; run that version" : tool_explain(set.error));
		return TOOL_INTERNAL;
	}
	result = check_missing_logs(data, &set);
	if (result == TOOL_DONE)
		result = drop_runs(data, &set, apply);
	if ((result == TOOL_DONE || result == TOOL_CORRUPTION) && remove_files(data, &set, apply) == -1)
		result = TOOL_INTERNAL;
	journal_set_free(&set);
	return result;
}
