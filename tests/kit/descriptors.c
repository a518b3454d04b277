#include "tests/kit/descriptors.h"

#include <dirent.h>
#include <limits.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "tests/kit/broker.h"
#include "tests/kit/wire.h"

static void
list_targets(pid_t pid, char *list, size_t size)
{
	char path[64], target[BROKER_PATH_BYTES];
	struct dirent *entry;
	size_t used = 0;
	DIR *directory;

	snprintf(path, sizeof(path), "/proc/%d/fd", (int)pid);
	directory = opendir(path);
	if (directory == NULL)
		return;
	while (used < size && (entry = readdir(directory)) != NULL) {
		int length = (int)readlinkat(dirfd(directory), entry->d_name, target, sizeof(target));

		if (length > 0)
			used += (size_t)snprintf(list + used, size - used, "%6s %.*s\n", entry->d_name, length, target);
	}
	closedir(directory);
}

/* An open segment keeps one descriptor of its index once a page was read, so that one is not counted. */
static int
count_kept_indexes(const char *list)
{
	int count = 0;

	for (const char *end = list; (end = strstr(end, ".index\n")) != NULL; end++) {
		const char *path = end;
		char segment[BROKER_PATH_BYTES + 8], index[BROKER_PATH_BYTES + 8];

		while (path > list && path[-1] != ' ')
			path--;
		snprintf(segment, sizeof(segment), "%.*s.log\n", (int)(end - path), path);
		snprintf(index, sizeof(index), "%.*s.index\n", (int)(end - path), path);
		count += strstr(list, segment) != NULL && strstr(end, index) == NULL;
	}
	return count;
}

/* Renames each outgoing TCP connection in the list from "socket" to "uplink". The kernel's table starts with the listeners. */
static void
mark_uplinks(char *list)
{
	unsigned char listening[65536 / NBBY] = { 0 };
	char line[256], target[32], *found;
	FILE *table = fopen("/proc/net/tcp", "re");
	unsigned port, state, inode;

	ck_assert_ptr_nonnull(table);
	while (fgets(line, sizeof(line), table) != NULL) {
		if (sscanf(line, "%*s %*x:%4x %*s %x %*s %*s %*s %*s %*s %u", &port, &state, &inode) != 3)
			continue;
		if (state == TCP_LISTEN)
			setbit(listening, port);
		snprintf(target, sizeof(target), "socket:[%u]", inode);
		if (isclr(listening, port) && (found = strstr(list, target)) != NULL)
			memcpy(found, "uplink", sizeof("uplink") - 1);
	}
	fclose(table);
}

static int
count_text(const char *list, const char *text)
{
	int count = 0;

	for (; (list = strstr(list, text)) != NULL; list++)
		count++;
	return count;
}

struct descriptors
descriptors_take(pid_t pid)
{
	struct descriptors taken = { .count = broker_fd_count(pid) };

	list_targets(pid, taken.list, sizeof(taken.list));
	taken.count -= count_kept_indexes(taken.list);
	/* Newer versions of librdkafka open some connections to Kafka only after serve is ready. */
	if (broker_is_serve() && pid != getpid()) {
		mark_uplinks(taken.list);
		taken.count = count_text(taken.list, "\n") - count_text(taken.list, " uplink:");
	}
	return taken;
}

bool
descriptors_report(pid_t pid, const struct descriptors *baseline)
{
	struct descriptors now = descriptors_take(pid);

	fprintf(stderr, "the baseline has %d descriptors:\n%s", baseline->count, baseline->list);
	fprintf(stderr, "process %d has %d descriptors:\n%s", (int)pid, now.count, now.list);
	return false;
}

static bool
await_count(pid_t pid, int least, int most)
{
	int64_t until_ms = wire_now_ms() + WIRE_DEADLINE_MS;

	for (int count; (count = descriptors_take(pid).count) < least || count > most; usleep(2000))
		if (wire_now_ms() > until_ms)
			return false;
	return true;
}

bool
descriptors_await(pid_t pid, const struct descriptors *baseline, int extra)
{
	return await_count(pid, baseline->count + extra, baseline->count + extra) || descriptors_report(pid, baseline);
}

bool
descriptors_await_at_most(pid_t pid, const struct descriptors *baseline, int extra)
{
	return await_count(pid, INT_MIN, baseline->count + extra) || descriptors_report(pid, baseline);
}

bool
descriptors_are_unchanged(const struct descriptors *baseline)
{
	return descriptors_take(getpid()).count == baseline->count || descriptors_report(getpid(), baseline);
}
