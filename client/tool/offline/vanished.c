/* See vanished.h. */
#include "client/tool/offline/vanished.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "worker/recovery/missing.h"
#include "worker/storage/file.h"

static bool
is_listed_in(const char *data_dir, const char *path)
{
	int fd = open(data_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	return fd != -1 && file_close(fd, missing_is_listed(fd, basename(path))) == 1;
}

/* The broker's own verdict. If the survey fails, the examination reports that. */
static bool
has_no_log(int dir_fd)
{
	struct survey survey;
	bool is_new;

	if (dir_fd == -1)
		return true;
	if (faccessat(dir_fd, MANIFEST_NAME, F_OK, 0) == 0 || survey_take(&survey, dir_fd, &(struct survey_options){}) == -1)
		return false;
	is_new = survey.verdict == SURVEY_NEW;
	survey_free(&survey);
	return is_new;
}

/* Where a missing log is listed. */
struct entry {
	const char *data_dir, *name;
	char real[PATH_MAX];	/* `name` may point into it */
};

/* Reads the list before the directory, because a running broker lists a new log only after it has created it. */
static bool
find_entry(const struct offline_log *log, struct entry *entry)
{
	const char *paths[2] = { log->path, log->data_dirs[1][0] != '\0' ? realpath(log->path, entry->real) : nullptr };

	for (int i = 0; i < 2 && paths[i] != nullptr; i++)
		if (is_listed_in(log->data_dirs[i], paths[i]) && has_no_log(log->dir_fd)) {
			entry->data_dir = log->data_dirs[i];
			entry->name = basename(paths[i]);
			return true;
		}
	return false;
}

bool
vanished_is_missing(const struct offline_log *log)
{
	struct entry entry;

	return find_entry(log, &entry);
}

bool
vanished_report(struct report *report, const struct offline_log *log)
{
	struct examine e = { .first = -1, .end = -1, .last.base = -1, .findings[FINDING_CORRUPTION] = 1 };
	struct finding finding = finding_new(FINDING_NO_LOG);
	char advice[4 * PATH_MAX] = "stop the broker; then ";
	struct entry entry;

	if (!find_entry(log, &entry))
		return log->dir_fd == -1;
	journaled_find(&e.journaled, log);
	offline_advise_missing(advice, sizeof(advice), entry.data_dir, entry.name, e.journaled.awaits_log);
	finding.why = advice;
	report_log_begin(report, log);
	report_finding(report, &finding);
	report_log_end(report, &e, offline_is_running((void *)(uintptr_t)log), nullptr);
	return true;
}
