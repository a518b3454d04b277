/*
 * See timeline.h. A listing may use only marks whose checksum has been verified, but one chunk can hold millions. So the first
 * pass over a large index notes stops, each with the running checksum. A later listing resumes at one stop, and verifies its
 * marks at the next.
 */
#include "worker/search/timeline.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/array.h"
#include "common/clock.h"
#include "worker/search/snapshot.h"
#include "worker/storage/index_layout.h"
#include "worker/storage/segments.h"
#include "worker/storage/steps.h"

enum { STOP_BYTES = 256 * 1024 };	/* two stops in an index file are at least this far apart */

struct timeline_stop {
	struct index_cursor at;
	struct time_mark last;	/* the last mark before it */
};

struct timeline {
	struct snapshot log;
	struct snapshot_extent extent;	/* of the listed segment */
	int64_t begin, end;		/* offsets of the listed records */
	struct timeline_cache *cache;
	size_t max_marks;
	struct times listed;
	int error;
};

struct timeline *
timeline_begin(const struct partition *p, int64_t offset, size_t max_marks, struct timeline_cache *cache)
{
	int64_t end = partition_visible_end(p), first = MIN(MAX(offset, partition_log_start(p)), end);
	const struct sealed *sealed = partition_find_sealed(p, first);
	struct timeline *t = calloc(1, sizeof(*t));

	if (t == NULL || snapshot_take(&t->log, p, ~times_estimate(p->last_append_ms)) == -1) {
		free(t);
		return NULL;
	}
	t->extent = sealed != NULL ? snapshot_get_extent(p, sealed) : t->log.active;
	t->begin = first;
	t->end = sealed != NULL ? MIN(t->extent.end, end) : end;
	t->max_marks = max_marks;
	t->cache = cache;
	return t;
}

/* Takes the marks in order. The first one that does not fit ends the listing. */
static void
list_mark(struct timeline *t, struct time_mark mark)
{
	struct times *listed = &t->listed;

	mark.offset = MAX(mark.offset, t->begin);
	if (mark.offset >= t->end)
		return;
	if (listed->count > 0 && mark.offset <= listed->marks[listed->count - 1].offset)
		listed->marks[listed->count - 1].ms = mark.ms;
	else if (listed->count == t->max_marks)
		t->end = mark.offset;
	else if (times_add(listed, mark.offset, mark.ms) == -1)
		t->error = errno;
}

/* Notes the reader's place if a stop is due. Without memory the stops only lie further apart. */
static void
add_stop(struct timeline_guide *guide, const struct timeline_stop *stop)
{
	if (stop->at.place >= (guide->count > 0 ? guide->stops[guide->count - 1].at.place : 0) + STOP_BYTES &&
	    array_reserve(&guide->stops, &guide->capacity, guide->count + 1, sizeof(*stop)) == 0)
		guide->stops[guide->count++] = *stop;
}

/*
 * Lists the marks from the reader's place on, which is before the stop `next`. `last` is the mark before that place. Returns the
 * offset up to which the marks are verified, or -1 if none is. The caller discards the marks from there on.
 */
static int64_t
list_chunks(struct timeline *t, struct index_reader *reader, struct timeline_guide *guide, size_t next, struct time_mark last)
{
	size_t valid_stops = guide->count;
	int64_t valid_end = -1;
	struct index_run run;
	int part;

	while (valid_end < t->end && (part = index_file_next(reader, &run)) > INDEX_END) {
		for (size_t i = 0; part == INDEX_TIMES && i < run.count; i++) {
			last = index_layout_get_time_mark(run.bytes + i * MARK_BYTES);
			/* A damaged mark must not replace a verified one. */
			list_mark(t, (struct time_mark){ MAX(last.offset, valid_end), last.ms });
		}
		if (next < valid_stops && reader->at.place >= guide->stops[next].at.place) {
			if (reader->at.chunk.sum != guide->stops[next++].at.chunk.sum)
				break;
			valid_end = MAX(last.offset, reader->at.file.point.end);
		}
		add_stop(guide, &(struct timeline_stop){ reader->at, last });
		if (part == INDEX_CHUNK) {
			valid_end = reader->at.file.point.end;
			next += guide->count - valid_stops;
			valid_stops = guide->count;
		}
	}
	guide->count = valid_stops;
	return valid_end;
}

/* Resumes at the last stop before the first wanted mark. Returns as list_chunks does. */
static int64_t
list_index(struct timeline *t, struct timeline_guide *guide)
{
	struct time_mark last = { .offset = -1 };
	int64_t end = t->end, valid_end;
	struct index_reader reader;
	size_t next = 0;

	while (next < guide->count && guide->stops[next].last.offset <= t->begin)
		last = guide->stops[next++].last;
	if (index_file_begin(&reader, t->log.dir_fd, guide->base, t->log.format,
	    next > 0 ? &guide->stops[next - 1].at : NULL) == -1) {
		if (errno == ENOMEM || errno == EMFILE || errno == ENFILE)
			t->error = errno;
		return -1;
	}
	if (last.offset >= 0)
		list_mark(t, last);
	valid_end = list_chunks(t, &reader, guide, next, last);
	index_file_finish(&reader, 0);
	if (valid_end < t->end)
		t->end = end;
	return valid_end;
}

static void
discard_marks(struct times *times, int64_t from_offset)
{
	while (times->count > 0 && times->marks[times->count - 1].offset >= from_offset)
		times->count--;
}

/* Removes the segment's guide from the cache. Returns an empty one if there is none. */
static struct timeline_guide
take_guide(struct timeline_cache *cache, int64_t base)
{
	for (size_t i = 0; cache->guides != NULL && i < TIMELINE_GUIDES; i++) {
		struct timeline_guide guide = cache->guides[i];

		if (guide.base == base && guide.count > 0) {
			cache->guides[i] = (struct timeline_guide){ 0 };
			return guide;
		}
	}
	return (struct timeline_guide){ .base = base };
}

/* Puts the guide first and shifts the others back. If the cache is full, frees the least recently used guide. */
static void
keep_guide(struct timeline_cache *cache, struct timeline_guide guide)
{
	if (guide.count > 0 && cache->guides == NULL)
		cache->guides = calloc(TIMELINE_GUIDES, sizeof(guide));
	for (size_t i = 0; cache->guides != NULL && i < TIMELINE_GUIDES && guide.count > 0; i++) {
		struct timeline_guide older = cache->guides[i];

		cache->guides[i] = guide;
		guide = older;
	}
	free(guide.stops);
}

static void
list_extent(struct timeline *t, const struct snapshot_extent *extent)
{
	struct timeline_guide guide = take_guide(t->cache, extent->base);
	int64_t first = t->begin, valid_end = list_index(t, &guide);

	/* The stops may be those of a file that has been compacted since. */
	if (valid_end <= first && guide.count > 0) {
		guide.count = t->listed.count = 0;
		valid_end = list_index(t, &guide);
	}
	keep_guide(t->cache, guide);
	valid_end = MIN(MAX(valid_end, first), extent->end);
	discard_marks(&t->listed, valid_end);
	if (valid_end < extent->end)
		list_mark(t, (struct time_mark){ valid_end, extent->undated_ms });
}

/*
 * An undated mark has an upper time limit, which is one reading of the wall clock. Returns a limit that is still valid if the clock
 * has stepped.
 */
static int64_t
widen_limit(int64_t limit_ms)
{
	int64_t earliest_ms = limit_ms, latest_ms = limit_ms;

	steps_widen(&earliest_ms, &latest_ms);
	return MAX(latest_ms, clock_wall_ms() - steps_age_ms(MIN(limit_ms, INT64_MAX / 2)));
}

void
timeline_run(struct timeline *t)
{
	const struct snapshot_extent *extent = &t->extent;
	int64_t first = t->begin;
	struct times_range range;

	if (first == extent->end - 1 && index_file_read_range(t->log.dir_fd, extent->base, extent->end, &range))
		list_mark(t, (struct time_mark){ first, range.last_ms });
	else if (first < MIN(extent->end, t->end))
		list_extent(t, extent);
	for (size_t i = 0; i < t->log.unstored.count; i++)
		list_mark(t, t->log.unstored.marks[i]);
	for (size_t i = 0; i < t->listed.count; i++)
		if (t->listed.marks[i].ms < 0)
			t->listed.marks[i].ms = ~widen_limit(~t->listed.marks[i].ms);
}

int
timeline_finish(struct timeline *t, int64_t *begin, int64_t *end, struct times *marks)
{
	int error = t->error;

	*begin = t->begin;
	*end = t->end;
	*marks = t->listed;
	snapshot_free(&t->log);
	free(t);
	return error;
}

void
timeline_free_cache(struct timeline_cache *cache)
{
	for (size_t i = 0; cache->guides != NULL && i < TIMELINE_GUIDES; i++)
		free(cache->guides[i].stops);
	free(cache->guides);
	cache->guides = NULL;
}
