/* What the supervisor shows of the roster (common/roster.h): sums for each partition, and the rows themselves. */
#ifndef SUPERVISOR_READERS_H
#define SUPERVISOR_READERS_H

#include "common/roster.h"
#include "supervisor/status/page.h"
#include "supervisor/status/pages.h"

const struct topic *readers_find_topic(const struct topics *topics, const struct roster_entry *entry);

/* Fills `sums`, which has an element for each of `count` partitions. */
void readers_sum(struct pages_readers *sums, size_t count, int64_t now_ns);

/*
 * Returns the number of readers that the log start has overtaken. Also counts and logs each of them once, because a hung reader
 * sends no FETCH that a worker could refuse.
 */
int64_t readers_check(const struct pages_view *view);

/* Prints a part of the rows from `cursor` on, of one topic or of all (NULL). logsupervisor(8) describes the lines. */
void readers_put_rows(struct page *page, const struct pages_view *view, const struct topic *only, uint32_t cursor);

#endif
