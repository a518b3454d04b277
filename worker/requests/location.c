/* Notices a data directory or a log that was moved, replaced, removed or mounted over; see location.h. */
#include "worker/requests/location.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include "common/lockfile.h"
#include "worker/requests/flush.h"

/* All workers together look up at most this many logs without new records in a second. */
constexpr int QUIET_LOGS_PER_CHECK = 250;

/* ---- The data directory ---- */

/*
 * Only another directory in its place is a reason to refuse writes, because a start would continue there. A failed look-up may come
 * from a renamed working directory, or from a parent that the broker may no longer enter.
 */
static void
look_up_data_dir(struct location *location)
{
	const struct worker *worker = location->worker;
	struct stat used, named;

	if (fstat(worker->data_fd, &used) != 0 || stat(worker->data_dir, &named) != 0)
		location->found = BOARD_DATA_MOVED;
	else if (used.st_dev != named.st_dev || used.st_ino != named.st_ino)
		location->found = BOARD_DATA_REPLACED;
	else if (!lockfile_is_in(MESSAGE_LOCK_FD, worker->data_fd))
		location->found = BOARD_DATA_UNLOCKED;
	else
		location->found = BOARD_DATA_IN_PLACE;
}

void
location_load_data_dir(struct worker *worker)
{
	worker->is_data_dir_replaced = board_get(&worker->boards[0].worker->data_dir) == BOARD_DATA_REPLACED;
}

static void
report_data_dir(const struct location *location)
{
	struct worker *worker = location->worker;

	if (board_get(&worker->counters->data_dir) == location->found)
		return;
	if (location->found == BOARD_DATA_MOVED)
		log_error("%s no longer names the data directory in use (moved or unreachable). Records still go to the original "
		    "directory; put it back before the next start", worker->data_dir);
	else if (location->found == BOARD_DATA_REPLACED)
		log_error("%s no longer names the data directory in use, but another one. All partitions refuse writes until the "
		    "original is back. Undo the mount or the change of a link. If the original has a new name, run: "
		    "mv -T --backup=numbered NEW_NAME '%s'. A restart instead gives up the records that the other directory lacks",
		    worker->data_dir, worker->quoted_data_dir);
	else if (location->found == BOARD_DATA_UNLOCKED)
		log_error("%s/lock was removed or replaced, so a second broker could start there; restart this broker",
		    worker->data_dir);
	else
		log_info("%s names the locked data directory again", worker->data_dir);
	board_set(&worker->counters->data_dir, location->found);
	location_load_data_dir(worker);
}

/* ---- The logs ---- */

/* The broker may not enter a copy that root has made with cp -r, so only the directory shows that change. */
static bool
has_other_directory(const struct lane *lane)
{
	struct statx named;

	if (statx(lane->worker->data_fd, lane->name, AT_STATX_DONT_SYNC, STATX_INO, &named) == -1)
		return false;
	return named.stx_ino != lane->location.inode || makedev(named.stx_dev_major, named.stx_dev_minor) != lane->location.device;
}

/*
 * Follows the path as a start does. The open files keep its parts in the kernel's cache, so this reads no disk. It asks for no
 * times, because that would make the next append dirty the inode. An error alone proves a move only if it means a wrong path.
 */
static bool
is_displaced(const struct lane *lane)
{
	const struct segment *segment = lane->location.segment;
	char file[SEGMENT_NAME_BYTES], path[sizeof(lane->name) + sizeof(file)];
	struct statx used, named;

	segment_name(file, segment->base);
	snprintf(path, sizeof(path), "%s/%s", lane->name, file);
	if (statx(lane->worker->data_fd, path, AT_SYMLINK_NOFOLLOW | AT_STATX_DONT_SYNC, STATX_INO, &named) == -1)
		return errno == ENOENT || errno == ENOTDIR || errno == ELOOP || has_other_directory(lane);
	if (statx(segment->fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_INO, &used) == -1)
		return false;
	return used.stx_ino != named.stx_ino || used.stx_dev_major != named.stx_dev_major ||
	    used.stx_dev_minor != named.stx_dev_minor;
}

/* Leaves a segment only in the lanes that are displaced. */
static void
look_up_logs(const struct location *location)
{
	for (struct lane *lane = location->lanes; lane != nullptr; lane = lane->location.next) {
		if (is_displaced(lane))
			continue;
		segment_drop(lane->location.segment);
		lane->location.segment = nullptr;
	}
}

/*
 * The broker itself takes the name from a segment only in or after a roll, or after it has released the log to another worker.
 * In those cases the look-up does not count, and the next check repeats it.
 */
static bool
is_look_up_current(const struct lane *lane)
{
	return lane->worker->state == WORKER_SERVING && lane_writable(lane) && lane->roll == nullptr &&
	    partition_get_active(lane->log) == lane->location.segment;
}

static void
fail_displaced(struct lane *lane)
{
	worker_begin_disk_call(lane->worker);
	if (is_look_up_current(lane)) {
		partition_fail_moved(lane->log);
		flush_fail_partition(lane);
	}
	segment_drop(lane->location.segment);
	worker_end_disk_call(lane->worker);
	lane->location = (struct location_lane){ .watermark = -1 };
}

/* Chooses each log with new records, and the others in turn. */
static void
choose_logs(struct location *location, struct worker *worker)
{
	int64_t partitions = 0, turns;

	for (int32_t group = 0; group < worker->topics.group_count; group++)
		partitions += worker->topics.slot_counts[group];
	turns = (partitions - 1) / QUIET_LOGS_PER_CHECK + 1;
	location->turn = (location->turn + 1) % turns;
	location->lanes = nullptr;
	for (int32_t i = 0; i < worker->lane_count; i++) {
		struct lane *lane = &worker->lanes[i];
		int64_t watermark = board_get(&lane->slot->high_watermark);

		if ((watermark == lane->location.watermark && i % turns != location->turn) || !lane_writable(lane))
			continue;
		lane->location = (struct location_lane){ partition_get_active(lane->log), location->lanes, watermark,
			partition_device(lane->log), partition_inode(lane->log) };
		segment_hold(lane->location.segment);
		location->lanes = lane;
	}
}

/* ---- The job ---- */

static void
run_check(struct job *job)
{
	struct location *location = (struct location *)job;

	if (location->worker->number == 0)
		look_up_data_dir(location);
	look_up_logs(location);
}

static void
finish_check(struct job *job)
{
	struct location *location = (struct location *)job;

	if (location->worker->number == 0)
		report_data_dir(location);
	for (struct lane *lane = location->lanes, *next; lane != nullptr; lane = next) {
		next = lane->location.next;
		if (lane->location.segment != nullptr)
			fail_displaced(lane);
	}
	location->worker = nullptr;
}

void
location_check(struct location *location, struct worker *worker)
{
	location_load_data_dir(worker);
	if (location->worker != nullptr)
		return;
	choose_logs(location, worker);
	if (worker->number != 0 && location->lanes == nullptr)
		return;
	location->job = (struct job){ run_check, finish_check, nullptr };
	location->worker = worker;
	jobs_submit(worker->jobs, &location->job);
}
