#include "tests/kit/rest.h"

#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/kit/wire.h"

/* Returns how often the thread has gone to sleep, or -1 while it runs or waits for the disk. */
static long
count_thread_sleeps(const char *path)
{
	static const char state[] = "State:\t", switches[] = "voluntary_ctxt_switches:";
	FILE *file = fopen(path, "re");
	char line[256];
	long sleeps = -1;

	if (file == NULL)
		return -1;
	while (fgets(line, sizeof(line), file) != NULL) {
		if (strncmp(line, state, strlen(state)) == 0 && strchr("RD", line[strlen(state)]) != NULL)
			break;
		if (strncmp(line, switches, strlen(switches)) == 0)
			sleeps = strtol(line + strlen(switches), NULL, 10);
	}
	fclose(file);
	return sleeps;
}

/* The sum of all threads, or -1 while one of them is busy. A process that is gone has 0. */
static long
count_sleeps(pid_t pid)
{
	char pattern[64];
	glob_t threads;
	long sum = 0;

	snprintf(pattern, sizeof(pattern), "/proc/%d/task/*/status", (int)pid);
	if (glob(pattern, GLOB_NOSORT, NULL, &threads) != 0)
		return 0;
	for (size_t i = 0; i < threads.gl_pathc && sum >= 0; i++) {
		long sleeps = count_thread_sleeps(threads.gl_pathv[i]);

		sum = sleeps < 0 ? -1 : sum + sleeps;
	}
	globfree(&threads);
	return sum;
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
