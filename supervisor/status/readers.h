/* What the supervisor shows of the roster and of the gone readers: sums for each partition, and the rows themselves. */
#ifndef SUPERVISOR_READERS_H
#define SUPERVISOR_READERS_H

#include "common/roster.h"
#include "supervisor/status/page.h"
#include "supervisor/status/pages.h"

/* Fills `sums`, which has an element for each partition. */
void readers_sum(struct pages_readers *sums, const struct pages_view *view);

/*
 * Returns the number of readers that the log start has overtaken. Also counts and logs each of them once, because a hung reader
 * sends no FETCH that a worker could refuse.
 */
int64_t readers_check(const struct pages_view *view);

/* Prints a part of the rows from `cursor` on, of one topic or of all (NULL). logsupervisor(8) describes the lines. */
void readers_put_rows(struct page *page, const struct pages_view *view, const struct topic *only, uint32_t cursor);

#endif
