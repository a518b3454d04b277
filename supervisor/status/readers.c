/* See readers.h. */
#include "supervisor/status/readers.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "common/clock.h"
#include "common/log.h"
#include "supervisor/status/counters.h"
#include "supervisor/status/gone.h"

/* An answer has at most this many rows, so that it blocks the loop for less than a millisecond. */
enum { ANSWER_ROWS = 500 };
enum { LOGGED_READERS = 10 };	/* each check logs at most this many */

void
readers_sum(struct pages_readers *sums, const struct pages_view *view)
{
	size_t count = counters_count_partitions(view->topics);
	struct roster_entry entry;

	for (size_t i = 0; i < count; i++)
		sums[i] = (struct pages_readers){ 0, INT64_MAX, 0, INT64_MAX, INT64_MAX };
	for (uint32_t cursor = 0; gone_next(view, &cursor, &entry);) {
		struct pages_readers *sum = &sums[entry.partition];

		if (entry.role != ROSTER_READER)
			continue;
		sum->lowest_need = MIN(sum->lowest_need, entry.needs);
		if (entry.gone) {
			sum->lowest_gone_position = MIN(sum->lowest_gone_position, entry.position);
			sum->gone_count++;
		} else {
			sum->lowest_position = MIN(sum->lowest_position, entry.position);
			sum->count++;
		}
	}
}

/* A follower from before the start has no peer. */
static const char *
describe_peer(const struct roster_entry *entry, char *text)
{
	return entry->connection != 0 ? roster_describe(&entry->peer, text) : "-";
}

static const char *
name_protocol(const struct roster_entry *entry)
{
	return entry->connection == 0 ? "-" : entry->peer.is_http ? "http" : "native";
}

int64_t
readers_check(const struct pages_view *view)
{
	struct roster_entry entry;
	int64_t count = 0, fresh = 0;

	for (uint32_t cursor = 0; gone_next(view, &cursor, &entry);) {
		const struct topic *topic = counters_find_topic(view->topics, entry.partition);
		char peer[ACCESS_TEXT_BYTES], pid[PAGE_NUMBER_BYTES] = "";
		struct counters_slot slot;

		counters_read_slot(view, topic, entry.partition - topic->first_number, &slot);
		count += entry.needs < slot.log_start;
		if (entry.needs >= slot.log_start || !gone_count_overtaken(view, cursor, &entry) || ++fresh > LOGGED_READERS)
			continue;
		if (entry.peer.pid != 0)
			snprintf(pid, sizeof(pid), " (pid %d)", (int)entry.peer.pid);
		log_warning("%s/%d: the log start %" PRId64 " has overtaken reader %s%s%s%s at offset %" PRId64 "; its unread "
		    "records are removed", topic->name, (int)(entry.partition - topic->first_number), slot.log_start,
		    describe_peer(&entry, peer), pid, entry.name[0] != '\0' ? " named " : "", entry.name, entry.position);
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
	    topic->name, (int)partition, entry->connection, name_protocol(entry),
	    describe_peer(entry, peer), (int)entry->peer.pid, reads ? entry->position : -1,
	    reads ? MAX(slot.high_watermark, entry->position) - entry->position : -1,
	    entry->records_per_s, entry->idle_ns / CLOCK_NS_PER_MS, entry->needs < slot.log_start ? " overtaken" : "");
	if (entry->name[0] != '\0')
		page_print(page, "name %s\n", entry->name);
	if (entry->gone)
		page_put_text(page, "gone\n");
	if (entry->stuck)
		page_put_text(page, "stuck\n");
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
	while (count < ANSWER_ROWS && gone_next(view, &cursor, &entry)) {
		const struct topic *topic = counters_find_topic(view->topics, entry.partition);

		if (only == NULL || topic == only) {
			put_row(page, view, topic, &entry);
			count++;
		}
	}
	if (count == ANSWER_ROWS)
		page_print(page, "next %" PRIu32 "\n", cursor);
}
