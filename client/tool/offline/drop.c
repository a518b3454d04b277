/* Turns damaged records into gaps, see drop.h. */
#include "client/tool/offline/drop.h"

#include <fcntl.h>
#include <inttypes.h>
#include <sys/param.h>

#include "client/shared/tool.h"
#include "client/tool/offline/loss.h"
#include "client/tool/offline/split.h"
#include "common/array.h"
#include "worker/recovery/cut.h"
#include "worker/storage/scan.h"

/* A range that a segment loses. */
struct removal {
	int64_t base;
	struct finding finding;
	char copy[SEGMENT_NAME_BYTES];	/* its .cut file, or "" */
};

/* Goes from the last segment to the first, because a gap may continue in the next segment. */
struct drop {
	struct examine *e;
	const char *path;
	const struct stop_state *stopped;
	void (*found)(void *with, const struct finding *finding);	/* the caller's */
	void *found_with;
	bool lacks_memory;
	int64_t *suspects;		/* bases of segments, ascending */
	size_t suspect_count, suspect_capacity;
	struct removal *removals;	/* descending */
	size_t removal_count, removal_capacity;
	int64_t first_base;		/* of the oldest segment that has a file */
};

/* One segment. */
struct plan {
	struct survey survey;
	size_t at;			/* its index in the manifest */
	bool active;
	struct manifest_entry whole;
	struct parts parts;
	int64_t content_end;		/* only unused space follows this position */
};

static bool
is_suspect(const struct drop *d, const struct finding *finding, int64_t base)
{
	switch (finding->kind) {
	case FINDING_BAD_RECORD:
	case FINDING_UNREADABLE:
	case FINDING_SURPLUS:
	case FINDING_LOST:
	case FINDING_HOLE:
	case FINDING_WRONG_INDEX:	/* the only trace of an interrupted split, if the damage is zeros at the end */
		return true;
	case FINDING_TORN:		/* a clean stop leaves no torn write */
		return d->stopped->base == base && finding->position < d->stopped->position;
	default:
		return false;
	}
}

static void
note_finding(void *with, const struct finding *finding)
{
	struct drop *d = with;
	int64_t base = segment_parse_base(finding->name);
	struct finding shown = *finding;

	shown.dropping = true;
	d->found(d->found_with, &shown);
	if (!is_suspect(d, finding, base) || (d->suspect_count > 0 && d->suspects[d->suspect_count - 1] == base))
		return;
	/* The start deals with a wrong index of the active segment. */
	if (finding->kind == FINDING_WRONG_INDEX && base == d->e->last.base)
		return;
	if (array_reserve(&d->suspects, &d->suspect_capacity, d->suspect_count + 1, sizeof(base)) == -1)
		d->lacks_memory = true;
	else
		d->suspects[d->suspect_count++] = base;
}

/* ---- the plan ---- */

/* Only an entry with a span has a counted end. One that was built from the files may include lost offsets. */
static int
plan_sealed(struct plan *p)
{
	p->whole = p->survey.manifest.sealed[p->at];
	if (p->survey.sealed[p->at] == SURVEY_INTACT && p->whole.span_ms > 0 &&
	    parts_add_anchor(&p->parts, (struct index_mark){ p->whole.end, p->whole.bytes }) == -1)
		return -1;
	return parts_find(&p->parts, p->whole.end);
}

static int
plan_active(const struct drop *d, struct plan *p)
{
	const struct journaled *journaled = &d->e->journaled;
	const struct stop_state *stopped = d->stopped;
	struct manifest_entry *whole = &p->whole;
	struct parts *parts = &p->parts;

	if (journaled->to > 0)
		parts->journaled = (struct part){ .begin = journaled->begin, .end = journaled->end };
	if (parts_add_anchor(parts, journaled->begin) == -1 || parts_add_anchor(parts, journaled->end) == -1)
		return -1;
	if (stopped->base == whole->base && stopped->file_bytes == parts->file_bytes &&
	    parts_add_anchor(parts, (struct index_mark){ stopped->end, stopped->position }) == -1)
		return -1;
	if (parts_find(parts, INT64_MAX) == -1)
		return -1;
	whole->end = MAX(parts_get_last_anchor(parts).offset, parts_get_end_before(parts, parts->count).offset);
	whole->end = MAX(whole->end, MAX(p->survey.flushed_end, stopped->end));
	whole->bytes = parts->file_bytes;
	whole->last_append_ms = parts->point.last_append_ms;
	if (whole->end > parts->point.end)
		whole->last_append_ms = MAX(whole->last_append_ms, listing_find(&p->survey.listing, whole->base)->last_append_ms);
	return 0;
}

static int
make_plan(const struct drop *d, struct plan *p, int fd)
{
	struct parts *parts = &p->parts;
	int64_t base = p->whole.base, known_bytes;

	if (examine_survey(d->e, &p->survey) == -1 || parts_open(parts, d->e->dir_fd, fd, base) == -1)
		return -1;
	p->at = manifest_seek(&p->survey.manifest, base);
	p->active = p->at == p->survey.manifest.count;
	errno = EBADMSG;
	if (manifest_base_at(&p->survey.manifest, p->at) != base || (p->active ? plan_active(d, p) : plan_sealed(p)) == -1)
		return -1;
	known_bytes = MIN(parts_get_last_anchor(parts).position, parts->file_bytes);
	known_bytes = MAX(known_bytes, parts_get_end_before(parts, parts->count).position);
	p->content_end = scan_content_end(fd, known_bytes, parts->file_bytes);
	if (p->content_end == -1)
		return -1;
	/* The records after the index are undated. */
	return times_add(&parts->times, MAX(parts->point.end, base), times_estimate(p->whole.last_append_ms));
}

static bool
is_copy_of_part(const struct parts *parts, const struct listing_segment *file)
{
	size_t at = array_seek(parts->items, parts->count, sizeof(*parts->items), file->base);

	return at < parts->count && parts->items[at].begin.offset == file->base &&
	    parts->items[at].end.position - parts->items[at].begin.position == file->bytes;
}

/* Returns the base of an unlisted file that the split could overwrite or bring into the log, or -1. */
static int64_t
find_stray_file(const struct plan *p)
{
	const struct listing *listing = &p->survey.listing;
	int64_t end = p->active ? INT64_MAX : p->whole.end;

	for (size_t i = listing_seek(listing, p->whole.base + 1); i < listing->count && listing->segments[i].base < end; i++)
		if (listing->segments[i].bytes > 0 && !is_copy_of_part(&p->parts, &listing->segments[i]))
			return listing->segments[i].base;
	return p->survey.beyond_base;
}

/* ---- removals ---- */

/* Returns the base of the first segment from index `at` on that is not missing. */
static int64_t
find_present_base(const struct survey *survey, size_t at)
{
	while (at < survey->manifest.count && survey->sealed[at] == SURVEY_MISSING)
		at++;
	return manifest_base_at(&survey->manifest, at);
}

/* Returns the first offset after the segment that will be readable. */
static int64_t
find_next_offset(const struct drop *d, const struct plan *p)
{
	const struct finding *later = d->removal_count > 0 ? &d->removals[d->removal_count - 1].finding : NULL;
	int64_t next;

	if (p->active)
		return p->whole.end;
	next = find_present_base(&p->survey, p->at + 1);
	return later != NULL && later->offset == next ? MAX(later->resume, next) : next;
}

static void
date_finding(struct finding *finding, const struct times *times)
{
	struct times_range range = { 0 };

	for (size_t i = 0; i < times->count && times->marks[i].offset < finding->other; i++)
		if (i + 1 == times->count || times->marks[i + 1].offset > finding->offset)
			times_extend_range(&range, times->marks[i].ms);
	if (range.latest_ms != INT64_MAX) {
		finding->earliest_ms = range.earliest_ms;
		finding->latest_ms = range.latest_ms;
	}
}

/* Notes and saves the range before the part at index `at`, or after the last part. */
static int
add_removal(struct drop *d, const struct plan *p, size_t at)
{
	const struct parts *parts = &p->parts;
	const struct part end = { .begin = { p->whole.end, p->content_end }, .unnumbered = parts->unnumbered };
	const struct part *next = at < parts->count ? &parts->items[at] : &end;
	struct index_mark from = parts_get_end_before(parts, at);
	struct removal removal = { .base = p->whole.base };
	struct finding *f = &removal.finding;

	*f = finding_of_range(d->e->repairing ? FINDING_DROPPED : FINDING_WOULD_DROP, from.offset, next->begin.offset);
	f->position = from.position;
	f->bytes = next->begin.position - from.position;
	f->last = p->active && next == &end && p->content_end > parts_get_last_anchor(parts).position;
	f->loses_times = parts->index_is_wrong;
	if (f->records > 0 || p->active)
		f->unnumbered = next->unnumbered;
	if (f->records > 0)
		f->resume = next == &end ? find_next_offset(d, p) : next->begin.offset;
	else if (f->bytes == 0)
		return 0;
	date_finding(f, &parts->times);
	if (d->e->repairing && f->bytes > 0 &&
	    cut_copy_aside(d->e->dir_fd, parts->fd, from.offset, from.position, next->begin.position, removal.copy) == -1)
		return -1;
	if (array_reserve(&d->removals, &d->removal_capacity, d->removal_count + 1, sizeof(removal)) == -1)
		return -1;
	d->removals[d->removal_count++] = removal;
	return 0;
}

static int
follow_plan(struct drop *d, const struct plan *p)
{
	size_t before = d->removal_count;
	int done = 0;

	d->first_base = find_present_base(&p->survey, manifest_seek(&p->survey.manifest, p->survey.manifest.log_start));
	for (size_t i = p->parts.count + 1; done == 0 && i > 0; i--)
		done = add_removal(d, p, i - 1);
	if (done == 0 && d->e->repairing && d->removal_count > before)
		done = split_segment(d->e->dir_fd, &p->survey.manifest, &p->whole, &p->parts);
	if (done == -1)
		d->removal_count = before;
	else if (p->active)
		d->e->journaled.lost_end = 0;
	return done;
}

/* ---- the log ---- */

static void
explain_failure(const struct drop *d, int64_t base)
{
	const char *reason = tool_explain(errno), *advice = "check the disk and the permissions, and repeat the command";

	if (file_is_disk_full(errno)) {
		advice = "make room for a copy of this segment, and repeat the command";
	} else if (errno == EBADMSG) {
		reason = "its good records contradict its index or the manifest";
		advice = "compare the directory with a backup";
	}
	tool_say("%s/%020" PRId64 ".log: cannot drop the damage: %s; %s", d->path, base, reason, advice);
}

static void
drop_in_segment(struct drop *d, int64_t base)
{
	struct plan plan = { .whole.base = base };
	int fd = segment_open_file(d->e->dir_fd, base, d->e->repairing ? O_RDWR : O_RDONLY);
	int done = fd == -1 ? -1 : make_plan(d, &plan, fd);
	int64_t stray = done == 0 ? find_stray_file(&plan) : -1;

	if (stray != -1)
		tool_say("%s/%020" PRId64 ".log: cannot drop the damage, because the manifest does not list %020" PRId64 ".log; "
		    "move that file elsewhere, and repeat the command", d->path, base, stray);
	else if (done == 0)
		done = follow_plan(d, &plan);
	if (done == -1)
		explain_failure(d, base);
	if (done == -1 || stray != -1)
		d->e->findings[FINDING_FAILURE]++;
	/* The plan includes any torn tail. */
	if (base == d->e->last.base)
		d->e->last.base = -1;
	parts_free(&plan.parts);
	survey_free(&plan.survey);
	if (fd != -1)
		close(fd);
}

static void
ignore_finding(void *with, const struct finding *finding)
{
	(void)with;
	(void)finding;
}

void
drop_check_result(struct examine *e)
{
	struct examine again = *e;

	if (e->repaired || e->findings[FINDING_CORRUPTION] == 0 || e->findings[FINDING_FAILURE] > 0)
		return;
	again.found = ignore_finding;
	again.journaled.lost_end = 0;
	if (examine_log(&again) == -1)
		return;
	e->repaired = again.findings[FINDING_CORRUPTION] + again.findings[FINDING_FAILURE] == 0;
	e->misplaced = again.misplaced;
	e->segments = again.segments;
	e->records = again.records;
	e->bytes = again.bytes;
	e->first = again.first;
	e->end = again.end;
}

static void
report_removals(struct drop *d)
{
	int64_t log_start = d->first_base;

	for (size_t i = d->removal_count; i > 0; i--) {
		struct removal *removal = &d->removals[i - 1];
		struct finding *finding = &removal->finding;

		finding->why = removal->copy;
		finding->raises_start = finding->offset <= log_start;
		if (finding->raises_start)
			log_start = MAX(log_start, finding->resume);
		examine_report(d->e, finding, removal->base);
	}
}

static void
drop_in_suspects(struct drop *d)
{
	for (size_t i = d->suspect_count; i > 0; i--)
		drop_in_segment(d, d->suspects[i - 1]);
	report_removals(d);
	if (d->removal_count > 0 && d->e->repairing) {
		tool_say("%s: damaged records were dropped; " LOSS_BACKUP_ADVICE, d->path);
		/* An interrupted split looks like an overlap, which would keep repair from accepting other losses. */
		if (d->e->misplaced)
			drop_check_result(d->e);
	}
}

int
drop_damaged(struct examine *e, const char *path, const struct stop_state *stopped)
{
	struct drop d = { .e = e, .path = path, .stopped = stopped, .found = e->found, .found_with = e->found_with };
	int done;

	e->found = note_finding;
	e->found_with = &d;
	done = examine_log(e);
	e->found = d.found;
	e->found_with = d.found_with;
	if (d.lacks_memory) {
		errno = ENOMEM;
		done = -1;
	}
	if (done == 0 && !e->journaled.failed)
		drop_in_suspects(&d);
	free(d.suspects);
	free(d.removals);
	return done;
}
