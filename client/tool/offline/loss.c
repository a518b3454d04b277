/* Accepts lost records, see loss.h. */
#include "client/tool/offline/loss.h"

#include <fcntl.h>
#include <string.h>

#include "client/tool/offline/caches.h"
#include "worker/recovery/cut.h"
#include "worker/storage/roll.h"
#include "worker/storage/scan.h"
#include "worker/storage/syscalls.h"

/* `at` is the index of a sealed segment. An index equal to the number of sealed segments means the active segment. */
static bool
is_lost(const struct examine *e, const struct survey *survey, size_t at)
{
	int64_t base = manifest_base_at(&survey->manifest, at);

	if (e->only != -1 && e->only != base)
		return false;
	if (at == survey->manifest.count)
		return survey->verdict == SURVEY_ACTIVE_MISSING || survey->verdict == SURVEY_ACTIVE_SHORT;
	if (survey->sealed[at] == SURVEY_RESIZED)
		return listing_find(&survey->listing, base)->bytes < survey->manifest.sealed[at].bytes;
	return survey->sealed[at] == SURVEY_MISSING;
}

bool
loss_exists(const struct examine *e, const struct survey *survey)
{
	for (size_t i = 0; i <= survey->manifest.count; i++)
		if (is_lost(e, survey, i))
			return true;
	return false;
}

static int
cut_tail(int dir_fd, int fd, const struct look *look)
{
	int64_t end = scan_content_end(fd, look->prefix_bytes, look->file_bytes);
	char name[SEGMENT_NAME_BYTES];

	if (end == -1 || (end > look->prefix_bytes && cut_copy_aside(dir_fd, fd, look->base, look->prefix_bytes, end, name) == -1))
		return -1;
	segment_name(name, look->base);
	return look->prefix_bytes == 0 ? syscalls.unlink(dir_fd, name) : segment_truncate(fd, look->prefix_bytes);
}

/* Ends the entry at its last record. A file with valid records after damage stays whole and keeps its range. */
static int
trim_file(const struct examine *e, int fd, struct manifest_entry *entry, bool active)
{
	struct look look;
	int64_t later_records;

	if (look_at(&look, fd, e->record_format, entry->base, entry->end, NULL, NULL) == -1)
		return -1;
	for (int i = 0; i < look.count; i++)
		if ((errno = look.found[i].error) != 0)
			return -1;	/* a read error may be temporary, so do not cut the file */
	later_records = look.records - (look.prefix_end - look.base);
	entry->bytes = look.file_bytes;
	if (later_records == 0 && look.prefix_end <= entry->end) {
		if (cut_tail(e->dir_fd, fd, &look) == -1)
			return -1;
		entry->end = look.prefix_end;
		entry->bytes = look.prefix_bytes;
	} else if (active) {
		entry->end += later_records;	/* these records may all be after the recovery point */
	} else {
		entry->span_ms = 0;		/* the file lacks its end, so drop.c must not count back from it */
	}
	return syscalls.fdatasync(fd);
}

static int
trim_entry(const struct examine *e, const struct survey *survey, struct manifest_entry *entry)
{
	const struct listing_segment *file = listing_find(&survey->listing, entry->base);
	bool active = entry->base == survey->manifest.active_base;
	int fd;

	if (file == NULL) {
		entry->end = entry->base;
		return 0;
	}
	if (active)
		entry->last_append_ms = file->last_append_ms;
	fd = segment_open_file(e->dir_fd, entry->base, O_RDWR);
	return fd == -1 ? -1 : file_close(fd, trim_file(e, fd, entry, active));
}

/* Returns the entry of a sealed segment, or the known range of the active one. */
static struct manifest_entry
get_entry(const struct survey *survey, size_t at)
{
	if (at < survey->manifest.count)
		return survey->manifest.sealed[at];
	return (struct manifest_entry){ .base = survey->manifest.active_base, .end = survey->flushed_end };
}

/* Lists the remaining records of the first `count` segments. A lost active segment is sealed. */
static int
list_remains(const struct examine *e, const struct survey *survey, size_t count, struct manifest *result)
{
	for (size_t i = 0; i < count; i++) {
		struct manifest_entry entry = get_entry(survey, i);

		if (is_lost(e, survey, i) && trim_entry(e, survey, &entry) == -1)
			return -1;
		if (entry.end > entry.base && manifest_add(result, &entry) == -1)
			return -1;
		if (i == survey->manifest.count)
			result->active_base = entry.end > survey->flushed_end ? entry.end : survey->flushed_end;
	}
	result->log_start = manifest_base_at(result, manifest_seek(result, result->log_start));
	return 0;
}

/* An unreadable index may hold a later recovery point than the survey found. */
static int
check_index(int dir_fd, const struct survey *survey)
{
	struct caches_index index;
	int done = caches_read_index(&index, dir_fd, survey->flushed_end, survey->manifest.format);

	if (done == 0 && index.file.point.end > survey->flushed_end) {
		errno = EIO;
		done = -1;
	}
	caches_free_index(&index);
	return index.unread ? -1 : done;
}

static int
create_active(int dir_fd, int64_t base)
{
	char name[SEGMENT_NAME_BYTES];
	int fd;

	segment_temporary_name(name, base);
	fd = segment_create_file(dir_fd, name);
	if (fd == -1)
		return -1;
	file_copy_owner(fd, dir_fd);
	if (file_close(fd, syscalls.fsync(fd)) == -1 || roll_publish_segment(dir_fd, base) == -1)
		return -1;
	return syscalls.fsync(dir_fd);
}

static void
report_gaps(struct examine *e, const struct survey *survey, size_t count, const struct manifest *result)
{
	struct finding finding;

	for (size_t i = 0; i < count; i++) {
		struct manifest_entry entry = get_entry(survey, i);
		size_t at = manifest_seek(result, entry.base);
		bool kept = at < result->count && result->sealed[at].base == entry.base;

		finding = finding_of_range(FINDING_ACCEPTED, kept ? result->sealed[at].end : entry.base, entry.end);
		finding.resume = manifest_base_at(result, manifest_seek(result, entry.end));
		finding.raises_start = finding.resume == result->log_start;
		if (finding.records > 0)
			examine_report(e, &finding, entry.base);
	}
	finding = finding_new(FINDING_CONTINUED);
	finding.offset = result->active_base;
	if (count > survey->manifest.count)
		examine_report(e, &finding, result->active_base);
}

/* Writes the manifest before it creates the new segment. After a crash between the two, the next run creates the segment. */
int
loss_accept(struct examine *e, const struct survey *survey)
{
	bool active = is_lost(e, survey, survey->manifest.count);
	size_t count = survey->manifest.count + active;
	struct manifest result = survey->manifest;
	int done = 0;

	/*
	 * Drop the log's identity. Otherwise a backup would assume that retention has raised the log start, and would remove the
	 * only copy of the lost records.
	 */
	memset(result.identity, 0, sizeof(result.identity));
	result.sealed = NULL;
	result.count = result.capacity = 0;
	if ((active && check_index(e->dir_fd, survey) == -1) || list_remains(e, survey, count, &result) == -1 ||
	    syscalls.fsync(e->dir_fd) == -1 || manifest_write(e->dir_fd, &result) == -1 ||
	    (active && create_active(e->dir_fd, result.active_base) == -1))
		done = -1;
	else
		report_gaps(e, survey, count, &result);
	manifest_free(&result);
	return done;
}
