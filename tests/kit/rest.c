#include "tests/kit/rest.h"

#include <glob.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/kit/wire.h"

enum { AWAIT_MS = 5000, AWAIT_SLEEPS = 200 };

/* The state of several threads. */
struct census {
	long sleeps;	/* how often they have gone to sleep */
	uint64_t busy;	/* a bit for each busy thread, by its position */
	int threads;
};

/* Adds the thread with this status file. It is busy while it runs or waits for the disk, and when it has just ended. */
static void
count_thread(struct census *census, const char *path)
{
	static const char state[] = "State:\t", switches[] = "voluntary_ctxt_switches:";
	FILE *file = fopen(path, "re");
	char line[256];
	uint64_t bit = UINT64_C(1) << census->threads++ % 64;

	if (file == NULL) {
		census->busy |= bit;
		return;
	}
	while (fgets(line, sizeof(line), file) != NULL) {
		if (strncmp(line, state, strlen(state)) == 0 && strchr("RD", line[strlen(state)]) != NULL)
			census->busy |= bit;
		if (strncmp(line, switches, strlen(switches)) == 0)
			census->sleeps += strtol(line + strlen(switches), NULL, 10);
	}
	fclose(file);
}

/* Returns how often the process's threads have gone to sleep: -1 while one is busy, and 0 if the process is gone. */
static long
count_sleeps(pid_t pid)
{
	char pattern[64];
	glob_t threads;
	struct census census = { 0 };

	snprintf(pattern, sizeof(pattern), "/proc/%d/task/*/status", (int)pid);
	if (glob(pattern, GLOB_NOSORT, NULL, &threads) != 0)
		return 0;
	for (size_t i = 0; i < threads.gl_pathc && !census.busy; i++)
		count_thread(&census, threads.gl_pathv[i]);
	globfree(&threads);
	return census.busy ? -1 : census.sleeps;
}

int
rest_measure(pid_t pid, int (*measure)(pid_t))
{
	for (int64_t until_ms = wire_now_ms() + WIRE_DEADLINE_MS; pid != getpid() && wire_now_ms() < until_ms; usleep(500)) {
		long sleeps = count_sleeps(pid);
		int result = measure(pid);

		if (sleeps >= 0 && count_sleeps(pid) == sleeps)
			return result;
	}
	return measure(pid);
}

static void
count_descendants(struct census *census, pid_t parent)
{
	char path[64], child[16];
	FILE *children;

	snprintf(path, sizeof(path), "/proc/%d/task/%d/children", (int)parent, (int)parent);
	if ((children = fopen(path, "re")) == NULL)
		return;
	while (fscanf(children, "%15s", child) == 1) {
		snprintf(path, sizeof(path), "/proc/%s/status", child);
		count_thread(census, path);
		count_descendants(census, (pid_t)strtol(child, NULL, 10));
	}
	fclose(children);
}

/* A fake broker is a thread of the test, and a program may sleep only until it answers. */
static void
count_programs(struct census *census)
{
	glob_t threads;

	count_descendants(census, getpid());
	if (glob("/proc/self/task/*/status", GLOB_NOSORT, NULL, &threads) != 0)
		return;
	for (size_t i = 0; i < threads.gl_pathc; i++)
		if (strtol(threads.gl_pathv[i] + strlen("/proc/self/task/"), NULL, 10) != gettid())
			count_thread(census, threads.gl_pathv[i]);
	globfree(&threads);
}

/* One pass can miss a message on its way between two programs. Two passes with equal counts cannot. */
void
rest_await_programs(void)
{
	int64_t until_ms = wire_now_ms() + AWAIT_MS;
	struct census first = { 0 }, last;
	uint64_t ever_busy = 0;

	count_programs(&first);
	for (last = first; last.sleeps - first.sleeps < AWAIT_SLEEPS && wire_now_ms() < until_ms;) {
		struct census now = { 0 };

		if (last.busy)
			usleep(200);
		count_programs(&now);
		if (!last.busy && !now.busy && now.sleeps == last.sleeps)
			return;
		ever_busy &= now.busy;
		if (ever_busy == 0) {
			ever_busy = now.busy;
			until_ms = wire_now_ms() + AWAIT_MS;
		}
		last = now;
	}
}
