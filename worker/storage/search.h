/*
 * Finds the offsets that enclose a time, or lists the times from an offset on. A job: it copies what it needs at its begin,
 * so it may run beside any other job and outlive the partition. It only reads.
 */
#ifndef WORKER_SEARCH_H
#define WORKER_SEARCH_H

#include <stdint.h>

#include "worker/storage/times.h"

struct partition;
struct search;
struct search_stop;

enum { SEARCH_GUIDES = 16 };

struct search_bounds {
	int64_t lower;	/* records below it were appended before the time */
	int64_t upper;	/* records from here on were appended after it */
};

/* Places in one large index file from which a listing can resume. */
struct search_guide {
	int64_t base;
	struct search_stop *stops;
	size_t count, capacity;
};

/* The guides of a partition's last listed segments, most recent first. Zero-initialise. */
struct search_cache {
	struct search_guide *guides;	/* SEARCH_GUIDES of them, or NULL */
};

/* Owning thread. `time_ms` is not negative. Returns NULL with errno. */
struct search *search_begin(const struct partition *partition, int64_t time_ms);

/*
 * The same for a listing of at most `max_marks` marks of one segment, from `offset` or the log start on. The bounds of its
 * result enclose the visible records that the marks cover. The job uses `cache` until it is finished.
 */
struct search *search_begin_listing(const struct partition *partition, int64_t offset, size_t max_marks,
    struct search_cache *cache);

/* Blocking; any thread. A missing or unreadable index only widens the bounds, or leaves records undated. */
void search_run(struct search *search);

/* Owning thread, after the run. Gives the partition the spans that its manifest lacks, so that the next search reads less. */
void search_note_spans(const struct search *search, struct partition *partition);

/*
 * Frees the job. The bounds may lie outside the readable part of the log. Returns 0, or an errno if memory or descriptors
 * were short. Unless `marks` is NULL, it receives those of a listing, and the caller frees them.
 */
int search_finish(struct search *search, struct search_bounds *bounds, struct times *marks);

void search_free_cache(struct search_cache *cache);

#endif
