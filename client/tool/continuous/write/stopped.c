/* See stopped.h. */
#include "client/tool/continuous/write/stopped.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdio.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/crc32c.h"
#include "common/lockfile.h"
#include "common/topics.h"
#include "worker/recovery/stop_marker.h"
#include "worker/storage/file.h"

struct reading {
	const struct source *answer;
	struct source *left;
	struct stopped_stamp *stamp;
	size_t valid;	/* entries of the markers */
};

/* Returns STOPPED_CLEANLY if the lock is that of the answer, and is free. */
static enum stopped_result
check_lock(const struct source *answer, struct timespec *modified)
{
	char path[PATH_MAX];
	int fd = lockfile_open(answer->data_dir, O_RDONLY, path), held = -1;
	struct stat st;

	if (fd == -1)
		return STOPPED_UNKNOWN;
	if (fstat(fd, &st) == 0 && st.st_ino == answer->lock_inode) {
		*modified = st.st_mtim;
		held = lockfile_is_held(fd);
	}
	close(fd);
	if (held == -1)
		return STOPPED_UNKNOWN;
	return held ? STOPPED_LOCKED : STOPPED_CLEANLY;
}

/* A repair of a sealed segment leaves the marker valid, but changes these times. */
static uint32_t
sum_file_times(int log_fd)
{
	struct stat directory = { 0 }, manifest = { 0 };
	int64_t times[2];

	fstat(log_fd, &directory);
	fstatat(log_fd, MANIFEST_NAME, &manifest, 0);
	times[0] = file_modified_ns(&directory);
	times[1] = file_modified_ns(&manifest);
	return crc32c(times, sizeof(times));
}

/* Returns the start of the log, or -1 if the entry is stale. Adds the times of the log's files to *sum. */
static int64_t
check_entry(int data_fd, const struct stop_entry *entry, uint32_t *sum)
{
	struct manifest manifest;
	int64_t start = -1;
	int log_fd;

	if (topics_parse_directory(entry->name) == -1)
		return -1;
	log_fd = openat(data_fd, entry->name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (log_fd == -1)
		return -1;
	if (source_read_manifest(log_fd, &manifest) == 0) {
		if (stop_marker_is_as_left(&entry->state, log_fd, manifest.active_base))
			start = manifest.log_start;
		manifest_free(&manifest);
	}
	*sum += sum_file_times(log_fd);
	close(log_fd);
	return start;
}

static int
take_entry(struct reading *reading, int data_fd, const struct stop_entry *entry)
{
	int64_t start = check_entry(data_fd, entry, &reading->stamp->sum);
	struct source_log *log;

	if (start == -1)
		return 0;
	log = source_add_log(reading->left, entry->name);
	if (log == NULL)
		return -1;
	log->start = log->wanted_start = start;
	log->durable_end = log->watermark = log->wanted_end = entry->state.end;
	reading->valid++;
	return 0;
}

static int
take_marker(int data_fd, const char *name, void *context)
{
	struct reading *reading = context;
	struct stop_marker marker = { 0 };
	struct stat st;
	int result = 0;

	if (fnmatch(STOP_MARKER_NAME_PATTERN, name, 0) != 0 || fstatat(data_fd, name, &st, 0) == -1)
		return 0;
	reading->stamp->wall_ns = MAX(reading->stamp->wall_ns, file_modified_ns(&st));
	stop_marker_read(&marker, data_fd, name);
	for (size_t i = 0; result == 0 && i < marker.count; i++)
		result = take_entry(reading, data_fd, &marker.entries[i]);
	stop_marker_free(&marker);
	return result;
}

/* Fails at a file that has changed since the broker of the answer started its last worker. */
static int
expect_old_file(int log_fd, const char *name, void *context)
{
	const struct timespec *started = &((const struct reading *)context)->answer->lock_modified;
	struct stat st;

	if (fstatat(log_fd, name, &st, 0) == -1)
		return -1;
	errno = EEXIST;
	return file_modified_ns(&st) > (int64_t)started->tv_sec * CLOCK_NS_PER_S + started->tv_nsec ? -1 : 0;
}

/* A restart since the answer may have added a topic that has no marker. The directory of a removed topic has only old files. */
static int
add_new_directory(int data_fd, const char *name, void *context)
{
	struct reading *reading = context;

	if (topics_parse_directory(name) == -1 || source_find_log(reading->left, name) != NULL)
		return 0;
	if (folder_visit_path(data_fd, name, expect_old_file, reading) == 0 || errno == ENOTDIR)
		return 0;
	return source_add_log(reading->left, name) != NULL ? 0 : -1;
}

/* Each log is closed until a marker gives its end. */
static int
list_logs(struct reading *reading)
{
	const struct source *answer = reading->answer;

	for (size_t i = 0; i < answer->count; i++)
		if (source_add_log(reading->left, answer->logs[i].name) == NULL)
			return -1;
	if (!source_has_lock_time(reading->left, &answer->lock_modified) &&
	    folder_visit_path(AT_FDCWD, answer->data_dir, add_new_directory, reading) == -1)
		return -1;
	return folder_visit_path(AT_FDCWD, answer->data_dir, take_marker, reading);
}

static uint32_t
sum_source(const struct source *left)
{
	uint32_t sum = 0;

	for (const struct source_log *log = left->logs; log < left->logs + left->count; log++) {
		const int64_t numbers[] = { sum, log->start, log->watermark };

		sum = crc32c(numbers, sizeof(numbers));
	}
	return sum;
}

enum stopped_result
stopped_read(const struct source *answer, struct source *left, struct stopped_stamp *stamp)
{
	struct reading reading = { answer, left, stamp, 0 };
	enum stopped_result result;
	struct timespec afterwards;

	*left = *answer;
	left->logs = NULL;
	left->count = left->capacity = 0;
	*stamp = (struct stopped_stamp){ 0 };
	result = answer->data_dir[0] == '\0' ? STOPPED_UNKNOWN : check_lock(answer, &left->lock_modified);
	if (result != STOPPED_CLEANLY)
		return result;
	if (list_logs(&reading) == -1)
		return STOPPED_UNKNOWN;
	/* A broker that has started meanwhile removes the markers. */
	if (check_lock(answer, &afterwards) != STOPPED_CLEANLY || !source_has_lock_time(left, &afterwards))
		return STOPPED_LOCKED;
	stamp->sum += sum_source(left);
	return reading.valid > 0 ? STOPPED_CLEANLY : STOPPED_UNKNOWN;
}
