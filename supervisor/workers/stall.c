/* Finds out whether a worker waits for the disk; see stall.h. */
#include "supervisor/workers/stall.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/log.h"
#include "supervisor/workers/heartbeat.h"

enum { REPORT_MS = 1500 };	/* the third probe: 4 to 5 s into the wait, before the worker counts as silent */

struct threads {
	bool blocked;		/* any thread sleeps uninterruptibly */
	bool loop_sleeps;
	bool jobs_sleep;	/* all other threads */
};

/* Returns the state letter of proc(5), or '?'. */
static int
read_state(pid_t pid, long thread)
{
	char path[64], line[128] = "";
	const char *name_end;
	int fd;

	snprintf(path, sizeof(path), "/proc/%ld/task/%ld/stat", (long)pid, thread);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return '?';
	name_end = read(fd, line, sizeof(line) - 3) > 0 ? strrchr(line, ')') : NULL;
	close(fd);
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

/* Block devices and NFS make a thread sleep uninterruptibly. On FUSE it sleeps like a deadlocked one; the board tells. */
bool
stall_probe(pid_t pid, const struct board_worker *board, int64_t now_ns)
{
	struct threads threads = read_threads(pid);

	if (threads.blocked || board == NULL)
		return threads.blocked;
	return (threads.loop_sleeps && board_get(&board->disk_call_ns) != 0) ||
	    (threads.jobs_sleep && has_slow_job(board, now_ns));
}

static void
note_wait(struct stall *stall, int32_t worker, pid_t pid, int64_t now_ns)
{
	stall->seen_ns = now_ns;
	if (stall->since_ns == 0)
		stall->since_ns = now_ns;
	if (stall->reported || now_ns - stall->since_ns < REPORT_MS * (int64_t)CLOCK_NS_PER_MS)
		return;
	stall->reported = true;
	log_warning("worker %d (pid %ld) is waiting for the disk; it continues when the disk does. Check the device of data_dir "
	    "and the kernel log", (int)worker, (long)pid);
}

void
stall_watch(struct stall *stall, int32_t worker, pid_t pid, const struct board_worker *board, int64_t now_ns)
{
	bool progress = board != NULL && is_recent(board_get(&board->heartbeat_ns), now_ns) && !has_slow_job(board, now_ns);

	if (!progress && stall_probe(pid, board, now_ns)) {
		note_wait(stall, worker, pid, now_ns);
	} else if (progress || !is_recent(stall->seen_ns, now_ns)) {
		if (stall->reported)
			log_info("worker %d (pid %ld) no longer waits for the disk", (int)worker, (long)pid);
		stall->since_ns = 0;
		stall->reported = false;
	}
}

int64_t
stall_deadline_ns(const struct stall *stall, int64_t due_ns, int64_t limit_ns)
{
	return stall->seen_ns != 0 && stall->seen_ns + limit_ns > due_ns ? stall->seen_ns + limit_ns : due_ns;
}
