/* Lists the append times of records from an offset on. A job that only reads, from a snapshot (snapshot.h). */
#ifndef WORKER_TIMELINE_H
#define WORKER_TIMELINE_H

#include <stdint.h>

#include "worker/storage/times.h"

struct partition;
struct timeline;
struct timeline_stop;

enum { TIMELINE_GUIDES = 16 };

/* Places in one large index file from which a listing can resume. */
struct timeline_guide {
	int64_t base;
	struct timeline_stop *stops;
	size_t count, capacity;
};

/* The guides of a partition's last listed segments, most recent first. Zero-initialise. */
struct timeline_cache {
	struct timeline_guide *guides;	/* TIMELINE_GUIDES of them, or NULL */
};

/*
 * Owning thread. Begins a listing of at most `max_marks` marks of one segment, from `offset` or the log start on. The job uses
 * `cache` until it is finished. Returns NULL with errno.
 */
struct timeline *timeline_begin(const struct partition *partition, int64_t offset, size_t max_marks,
    struct timeline_cache *cache);

/* Blocking; any thread. A missing or unreadable index only leaves records undated. */
void timeline_run(struct timeline *timeline);

/*
 * Frees the job. The marks cover the visible records from *begin to before *end, and the caller frees them. Returns 0, or an
 * errno if memory or descriptors were short.
 */
int timeline_finish(struct timeline *timeline, int64_t *begin, int64_t *end, struct times *marks);

void timeline_free_cache(struct timeline_cache *cache);

#endif
