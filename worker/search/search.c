/*
 * See search.h. Times are not sorted after a step of the clock, so the search visits every segment. The span in the
 * manifest usually decides without a read. Otherwise the search reads the range at the end of the index, and the marks only
 * where that range contains the time.
 */
#include "worker/search/search.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "common/clock.h"
#include "worker/search/snapshot.h"
#include "worker/storage/index_layout.h"
#include "worker/storage/segments.h"
#include "worker/storage/steps.h"

struct search {
	struct snapshot log;
	int64_t time_ms;
	int64_t previous_ms;	/* the time of the last dated mark visited, or 0 */
	struct search_bounds bounds;
	int error;
	size_t sealed_count;
	struct snapshot_extent extents[];	/* the sealed segments, then the active one */
};

struct search *
search_begin(const struct partition *p, int64_t time_ms)
{
	struct search *search = calloc(1, sizeof(*search) + (p->sealed_count + 1) * sizeof(search->extents[0]));

	if (search == NULL || snapshot_take(&search->log, p, clock_wall_ms()) == -1) {
		free(search);
		return NULL;
	}
	search->time_ms = time_ms;
	search->sealed_count = p->sealed_count;
	for (size_t i = 0; i < p->sealed_count; i++) {
		search->extents[i] = snapshot_get_extent(p, &p->sealed[i]);
		/* A gap has no times. As undated records, it would draw the lower bound back for any time; see include_gaps. */
		if (p->sealed[i].gap_base != 0)
			search->extents[i].end = p->sealed[i].gap_base;
	}
	search->extents[p->sealed_count] = search->log.active;
	search->bounds = (struct search_bounds){ .lower = search->log.log_end, .upper = search->extents[0].base };
	return search;
}

/* The times at which the records of the next mark may have been appended. */
static struct times_range
date_mark(const struct search *search, int64_t ms)
{
	struct times_range range = { 0 };

	if (ms >= 0) {
		times_extend_range(&range, ms);
		return range;
	}
	/* If the limits contradict each other, the clock went back by an unknown amount. */
	range.earliest_ms = search->previous_ms <= ~ms ? search->previous_ms : 0;
	range.latest_ms = MAX(~ms, search->previous_ms);
	range.last_ms = search->previous_ms;
	steps_widen(&range.earliest_ms, &range.latest_ms);
	return range;
}

static void
visit_records(struct search *search, int64_t begin, int64_t end, struct times_range range)
{
	if (begin >= end)
		return;
	if (range.latest_ms >= search->time_ms)
		search->bounds.lower = MIN(search->bounds.lower, begin);
	if (range.earliest_ms <= search->time_ms)
		search->bounds.upper = end;
	search->previous_ms = range.last_ms;
}

static void
visit_marks(struct search *search, const struct times *times, int64_t end)
{
	for (size_t i = 0; i < times->count; i++) {
		const struct time_mark *mark = &times->marks[i];

		visit_records(search, mark->offset, i + 1 < times->count ? MIN(mark[1].offset, end) : end,
		    date_mark(search, mark->ms));
	}
}

/*
 * A mark's records end at the next mark, so the run's final mark is not visited. It waits in *last for the next call.
 * Before the first mark, last->offset is INT64_MAX.
 */
static void
visit_run(struct search *search, const struct index_run *run, int64_t end, struct time_mark *last)
{
	for (size_t i = 0; i < run->count; i++) {
		struct time_mark mark = index_layout_get_time_mark(run->bytes + i * MARK_BYTES);

		visit_records(search, last->offset, MIN(mark.offset, end), date_mark(search, last->ms));
		*last = mark;
	}
}

/* Visits the records that the file's valid chunks cover. Returns their end. */
static int64_t
visit_chunks(struct search *search, struct index_reader *reader, int64_t end)
{
	struct search trial = *search;	/* a chunk counts only after its checksum is verified */
	struct time_mark last = { .offset = INT64_MAX }, trial_last = last;
	struct index_run run;
	int part;

	while ((part = index_file_next(reader, &run)) > INDEX_END) {
		if (part == INDEX_TIMES) {
			visit_run(&trial, &run, MIN(end, reader->at.chunk.point.end), &trial_last);
		} else if (part == INDEX_CHUNK) {
			search->bounds = trial.bounds;
			search->previous_ms = trial.previous_ms;
			last = trial_last;
		}
	}
	end = MIN(end, reader->at.file.point.end);
	visit_records(search, last.offset, end, date_mark(search, last.ms));
	return end;
}

static void
visit_index(struct search *search, const struct snapshot_extent *extent)
{
	struct index_reader reader;
	int64_t end = extent->base;

	if (index_file_begin(&reader, search->log.dir_fd, extent->base, search->log.format, NULL) == 0) {
		end = visit_chunks(search, &reader, extent->end);
		index_file_finish(&reader, 0);
	} else if (errno == ENOMEM || errno == EMFILE || errno == ENFILE) {
		search->error = errno;
	}
	visit_records(search, end, extent->end, date_mark(search, extent->undated_ms));
}

/* Returns false if the span does not settle both bounds, or the next segment may need this one's last mark. */
static bool
visit_span(struct search *search, const struct snapshot_extent *extent)
{
	struct times_range range = { 0 };

	if (extent->span_ms == 0 || extent->last_append_ms < extent->span_ms)
		return false;
	times_extend_range(&range, extent->last_append_ms);
	search->previous_ms = extent->last_append_ms - extent->span_ms + 1;
	times_extend_range(&range, search->previous_ms);
	if (extent[1].span_ms == 0 || (range.earliest_ms <= search->time_ms && search->time_ms <= range.latest_ms &&
	    (search->time_ms < extent->last_append_ms || search->bounds.lower > extent->base)))
		return false;
	visit_records(search, extent->base, extent->end, range);
	return true;
}

static void
visit_sealed(struct search *search, struct snapshot_extent *extent)
{
	struct times_range range;
	bool worth_reading = true;

	if (visit_span(search, extent))
		return;
	if (index_file_read_range(search->log.dir_fd, extent->base, extent->end, &range)) {
		extent->span_ms = times_measure_span(&range, extent->last_append_ms);
	} else {
		range = date_mark(search, extent->undated_ms);
		/* The indexes of an older version can improve only the lower bound. */
		worth_reading = search->previous_ms > 0 || search->bounds.lower > extent->base;
	}
	if (worth_reading && range.earliest_ms <= search->time_ms && search->time_ms <= range.latest_ms)
		visit_index(search, extent);
	else
		visit_records(search, extent->base, extent->end, range);
}

/* The repair of a lost end has created the empty active segment. */
static bool
is_after_repair(const struct search *search)
{
	char name[SEGMENT_NAME_BYTES];
	struct stat file;

	segment_name(name, search->log.active.base);
	return fstatat(search->log.dir_fd, name, &file, 0) == 0 &&
	    search->time_ms > (int64_t)file.st_mtim.tv_sec * 1000 + file.st_mtim.tv_nsec / CLOCK_NS_PER_MS;
}

/*
 * The records of a gap are no newer than the record after it, or than the repair if there is none. So a gap that ends at the lower
 * bound may have held records from after the time.
 */
static void
include_gaps(struct search *search)
{
	int64_t lower = search->bounds.lower;

	for (size_t i = search->sealed_count; i > 0; i--)
		if (lower == search->extents[i].base)
			lower = search->extents[i - 1].end;
	if (lower < search->bounds.lower && (search->bounds.lower < search->log.log_end || !is_after_repair(search)))
		search->bounds.lower = lower;
}

void
search_run(struct search *search)
{
	for (size_t i = 0; i < search->sealed_count; i++) {
		visit_sealed(search, &search->extents[i]);
		/* The upper bound includes a gap after the segment. */
		if (search->bounds.upper == search->extents[i].end)
			search->bounds.upper = search->extents[i + 1].base;
	}
	visit_index(search, &search->extents[search->sealed_count]);
	visit_marks(search, &search->log.unstored, search->log.log_end);
	include_gaps(search);
}

void
search_note_spans(const struct search *search, struct partition *p)
{
	for (size_t i = 0; i < search->sealed_count; i++) {
		const struct snapshot_extent *extent = &search->extents[i];
		struct sealed *sealed = partition_find_sealed(p, extent->base);

		if (sealed != NULL && sealed->span_ms == 0 && sealed->last_append_ms == extent->last_append_ms)
			sealed->span_ms = extent->span_ms;
	}
}

int
search_finish(struct search *search, struct search_bounds *bounds)
{
	int error = search->error;

	*bounds = search->bounds;
	snapshot_free(&search->log);
	free(search);
	return error;
}
