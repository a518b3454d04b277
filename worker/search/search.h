/* Finds the offsets that enclose a time. A job that only reads, from a snapshot (snapshot.h). */
#ifndef WORKER_SEARCH_H
#define WORKER_SEARCH_H

#include <stdint.h>

struct partition;
struct search;

struct search_bounds {
	int64_t lower;	/* records below it were appended before the time */
	int64_t upper;	/* records from here on were appended after it */
};

/* Owning thread. `time_ms` is not negative. Returns NULL with errno. */
struct search *search_begin(const struct partition *partition, int64_t time_ms);

/* Blocking; any thread. A missing or unreadable index only widens the bounds. */
void search_run(struct search *search);

/* Owning thread, after the run. Gives the partition the spans that its manifest lacks, so that the next search reads less. */
void search_note_spans(const struct search *search, struct partition *partition);

/*
 * Frees the job. The bounds may lie outside the readable part of the log. Returns 0, or an errno if memory or descriptors
 * were short.
 */
int search_finish(struct search *search, struct search_bounds *bounds);

#endif
