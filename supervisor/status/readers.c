/* See readers.h. */
#include "supervisor/status/readers.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "common/clock.h"
#include "common/log.h"
#include "supervisor/status/counters.h"

/* An answer has at most this many rows, so that it blocks the loop for less than a millisecond. */
enum { ANSWER_ROWS = 500 };
enum { LOGGED_READERS = 10 };	/* each check logs at most this many */

void
readers_sum(struct pages_readers *sums, size_t count, int64_t now_ns)
{
	struct roster_entry entry;

	memset(sums, 0, count * sizeof(*sums));
	for (uint32_t cursor = 0; roster_next(&cursor, now_ns, &entry);) {
		struct pages_readers *sum = &sums[entry.partition];

		if (entry.role != ROSTER_READER)
			continue;
		sum->lowest_position = sum->count > 0 ? MIN(sum->lowest_position, entry.position) : entry.position;
		sum->lowest_need = sum->count > 0 ? MIN(sum->lowest_need, entry.needs) : entry.needs;
		sum->count++;
	}
}

static int
compare_number(const void *key, const void *element)
{
	const struct topic *topic = element;
	int32_t partition = *(const int32_t *)key - topic->first_number;

	return partition < 0 ? -1 : partition >= topic->partition_count;
}

const struct topic *
readers_find_topic(const struct topics *topics, const struct roster_entry *entry)
{
	return bsearch(&entry->partition, topics->list, (size_t)topics->count, sizeof(*topics->list), compare_number);
}

int64_t
readers_check(const struct pages_view *view)
{
	struct roster_entry entry;
	int64_t count = 0, fresh = 0;

	for (uint32_t cursor = 0; roster_next(&cursor, view->now_ns, &entry);) {
		const struct topic *topic = readers_find_topic(view->topics, &entry);
		char peer[ACCESS_TEXT_BYTES], pid[PAGE_NUMBER_BYTES] = "";
		struct counters_slot slot;

		counters_read_slot(view, topic, entry.partition - topic->first_number, &slot);
		count += entry.needs < slot.log_start;
		if (entry.needs >= slot.log_start || !roster_count_overtaken(cursor, &entry) || ++fresh > LOGGED_READERS)
			continue;
		if (entry.peer.pid != 0)
			snprintf(pid, sizeof(pid), " (pid %d)", (int)entry.peer.pid);
		log_warning("%s/%d: the log start %" PRId64 " has overtaken reader %s%s%s%s at offset %" PRId64 "; its unread "
		    "records are removed", topic->name, (int)(entry.partition - topic->first_number), slot.log_start,
		    roster_describe(&entry.peer, peer), pid, entry.name[0] != '\0' ? " named " : "", entry.name, entry.position);
	}
	if (fresh > LOGGED_READERS)
		log_warning("overtaken readers not logged: %" PRId64 "; run logbroker clients", fresh - LOGGED_READERS);
	return count;
}

static void
put_row(struct page *page, const struct pages_view *view, const struct topic *topic, const struct roster_entry *entry)
{
	int32_t partition = entry->partition - topic->first_number;
	bool reads = entry->role == ROSTER_READER;
	char peer[ACCESS_TEXT_BYTES];
	struct counters_slot slot;

	counters_read_slot(view, topic, partition, &slot);
	page_print(page, "%s %s %d %" PRId64 " %s %s %d %" PRId64 " %" PRId64 " %.1f %" PRId64 "%s\n", reads ? "read" : "write",
	    topic->name, (int)partition, entry->connection, entry->peer.is_http ? "http" : "native",
	    roster_describe(&entry->peer, peer), (int)entry->peer.pid, reads ? entry->position : -1,
	    reads ? MAX(slot.high_watermark, entry->position) - entry->position : -1,
	    entry->records_per_s, entry->idle_ns / CLOCK_NS_PER_MS, entry->needs < slot.log_start ? " overtaken" : "");
	if (entry->name[0] != '\0')
		page_print(page, "name %s\n", entry->name);
}

void
readers_put_rows(struct page *page, const struct pages_view *view, const struct topic *only, uint32_t cursor)
{
	struct roster_entry entry;
	struct stat namespace;
	int count = 0;

	if (stat("/proc/self/ns/pid", &namespace) == 0)
		page_print(page, "pid_namespace %ju\n", (uintmax_t)namespace.st_ino);
	if (roster_is_incomplete(view->now_ns))
		page_put_text(page, "incomplete\n");
	while (count < ANSWER_ROWS && roster_next(&cursor, view->now_ns, &entry)) {
		const struct topic *topic = readers_find_topic(view->topics, &entry);

		if (only == NULL || topic == only) {
			put_row(page, view, topic, &entry);
			count++;
		}
	}
	if (count == ANSWER_ROWS)
		page_print(page, "next %" PRIu32 "\n", cursor);
}
