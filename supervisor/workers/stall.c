/* Finds out whether a worker waits for the disk; see stall.h. */
#include "supervisor/workers/stall.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/service/heartbeat.h"

/* A stall is reported at the third probe, 4 to 5 s into the wait. That is before the worker counts as silent. */
enum { REPORT_MS = 1500 };
/* A slow disk is reported after the same delay: at the fourth probe after its last progress. */
enum { SLOW_MS = 3500 };
/* Columns of a block device's file "stat". A write that ends a commit of ext4 completes only after two flushes. */
enum { STAT_READS = 0, STAT_WRITES = 4, STAT_DISCARDS = 11, STAT_FLUSHES = 15 };

struct threads {
	bool blocked;		/* any thread sleeps uninterruptibly */
	bool loop_sleeps;
	bool jobs_sleep;	/* all other threads sleep */
};

/* `line` holds zeros, and keeps them if the file cannot be read. */
static void
read_line(const char *path, char *line, size_t size)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC);

	if (fd < 0)
		return;
	if (read(fd, line, size) < 0)
		line[0] = '\0';
	close(fd);
}

/* Returns the state letter of proc(5), or '?'. */
static int
read_state(pid_t pid, long thread)
{
	char path[64], line[128] = "";
	const char *name_end;

	snprintf(path, sizeof(path), "/proc/%ld/task/%ld/stat", (long)pid, thread);
	read_line(path, line, sizeof(line) - 3);
	name_end = strrchr(line, ')');
	return name_end != NULL ? name_end[2] : '?';
}

/* A thread whose state cannot be read counts as sleeping, so the board decides. */
static struct threads
read_threads(pid_t pid)
{
	struct threads threads = { .loop_sleeps = true, .jobs_sleep = true };
	char path[64];
	DIR *tasks;

	snprintf(path, sizeof(path), "/proc/%ld/task", (long)pid);
	tasks = opendir(path);
	if (tasks == NULL)
		return threads;
	for (const struct dirent *entry; (entry = readdir(tasks)) != NULL;) {
		long thread = strtol(entry->d_name, NULL, 10);
		int state = thread > 0 ? read_state(pid, thread) : '?';
		bool sleeps = state != 'R' && state != 'T';

		threads.blocked = threads.blocked || state == 'D';
		if (thread == pid)
			threads.loop_sleeps = sleeps;
		else
			threads.jobs_sleep = threads.jobs_sleep && sleeps;
	}
	closedir(tasks);
	return threads;
}

/* Probes and hints come once a second, like heartbeats. */
static bool
is_recent(int64_t at_ns, int64_t now_ns)
{
	return heartbeat_judge(at_ns, now_ns) == HEARTBEAT_FRESH;
}

static bool
has_slow_job(const struct board_worker *board, int64_t now_ns)
{
	return is_recent(board_get(&board->slow_job_ns), now_ns);
}

/*
 * Block devices and NFS make a thread sleep uninterruptibly. On FUSE it sleeps like a deadlocked thread, so the hints on the
 * board decide.
 */
bool
stall_probe(pid_t pid, const struct board_worker *board, int64_t now_ns)
{
	struct threads threads = read_threads(pid);

	if (threads.blocked || board == NULL)
		return threads.blocked;
	return (threads.loop_sleeps && board_get(&board->disk_call_ns) != 0) ||
	    (threads.jobs_sleep && has_slow_job(board, now_ns));
}

/* Returns 0 for a file system without a block device of its own, such as NFS or btrfs. */
static uint64_t
count_requests(dev_t device)
{
	char path[64], line[256] = "", *next = line;
	uint64_t columns[STAT_FLUSHES + 1];

	snprintf(path, sizeof(path), "/sys/dev/block/%u:%u/stat", major(device), minor(device));
	read_line(path, line, sizeof(line) - 1);
	for (int i = 0; i <= STAT_FLUSHES; i++)
		columns[i] = strtoull(next, &next, 10);
	return columns[STAT_READS] + columns[STAT_WRITES] + columns[STAT_DISCARDS] + columns[STAT_FLUSHES];
}

static bool
is_overdue(int64_t began_ns, int64_t now_ns)
{
	return heartbeat_age_ns(began_ns, now_ns) >= STALL_OPERATION_MAX_S * (int64_t)CLOCK_NS_PER_S;
}

/* Recovery is one long job, so its time starts again with each read. Without a hint on the board, the whole wait counts. */
static bool
has_overdue_operation(struct stall *stall, const struct board_worker *board, int64_t now_ns)
{
	int64_t job_ns = board != NULL ? board_get(&board->oldest_job_ns) : 0;
	int64_t call_ns = board != NULL ? board_get(&board->disk_call_ns) : 0;

	if (job_ns == 0 && call_ns == 0)
		return is_overdue(stall->since_ns, now_ns);
	if (board_get(&board->recovered_bytes) != stall->recovered_bytes)
		stall->recovered_ns = now_ns;
	stall->recovered_bytes = board_get(&board->recovered_bytes);
	return (job_ns != 0 && is_overdue(MAX(job_ns, stall->recovered_ns), now_ns)) || is_overdue(call_ns, now_ns);
}

static bool
waits_for_slow_disk(struct stall *stall, pid_t pid, const struct board_worker *board, dev_t device, int64_t now_ns)
{
	uint64_t before = stall->completed;

	stall->completed = 1 + count_requests(device) + (board != NULL ? (uint64_t)board_get(&board->fsync_duration.sum_ns) : 0);
	return before != 0 && before != stall->completed && !has_overdue_operation(stall, board, now_ns) &&
	    read_threads(pid).blocked;
}

static void
end_report(struct stall *stall, int32_t worker, pid_t pid)
{
	if (stall->reported)
		log_info("worker %d (pid %ld) no longer waits for the disk", (int)worker, (long)pid);
	stall->reported = false;
}

static void
note_wait(struct stall *stall, int32_t worker, pid_t pid, int64_t now_ns)
{
	stall->seen_ns = now_ns;
	if (stall->since_ns == 0)
		stall->since_ns = now_ns;
	if (stall->slow_ns == now_ns)
		end_report(stall, worker, pid);
	if (stall->reported || now_ns - stall->since_ns < REPORT_MS * (int64_t)CLOCK_NS_PER_MS ||
	    now_ns - stall->slow_ns < SLOW_MS * (int64_t)CLOCK_NS_PER_MS)
		return;
	stall->reported = true;
	log_warning("worker %d (pid %ld) is waiting for the disk; it continues when the disk does. Check the device of data_dir "
	    "and the kernel log", (int)worker, (long)pid);
}

void
stall_watch(struct stall *stall, int32_t worker, pid_t pid, const struct board_worker *board, dev_t device, int64_t now_ns)
{
	bool progress = board != NULL && is_recent(board_get(&board->heartbeat_ns), now_ns) && !has_slow_job(board, now_ns);

	/* Short jobs count too: many of them in a queue can outlast a timeout. */
	if (progress && board_get(&board->oldest_job_ns) == 0)
		stall->completed = 0;
	else if (waits_for_slow_disk(stall, pid, board, device, now_ns))
		stall->seen_ns = stall->slow_ns = now_ns;
	if (!progress && (stall->slow_ns == now_ns || stall_probe(pid, board, now_ns))) {
		note_wait(stall, worker, pid, now_ns);
	} else if (progress || !is_recent(stall->seen_ns, now_ns)) {
		end_report(stall, worker, pid);
		stall->since_ns = 0;
	}
}

int64_t
stall_deadline_ns(const struct stall *stall, int64_t due_ns, int64_t limit_ns)
{
	return stall->seen_ns != 0 && stall->seen_ns + limit_ns > due_ns ? stall->seen_ns + limit_ns : due_ns;
}
