/* Splits a segment; see the steps in split.h. */
#include "client/tool/offline/split.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "worker/storage/index_writer.h"
#include "worker/storage/segment.h"
#include "worker/storage/syscalls.h"

enum { COPY_BYTES = 1024 * 1024, INDEX_INTERVAL_BYTES = 4096 };

struct split {
	int dir_fd;
	const struct manifest *manifest;
	const struct manifest_entry *whole;
	const struct parts *parts;
	const struct part *head;	/* NULL if the first record is lost */
	const struct part *others;
	size_t other_count;
	struct manifest_entry *entries;	/* of the old file, then of the other parts */
};

/* ---- files ---- */

/* A file that gets its name only when it is complete. */
struct draft {
	char name[SEGMENT_NAME_BYTES];
	char temporary[SEGMENT_NAME_BYTES + sizeof(".tmp")];
	int fd;
};

static int
begin_draft(const struct split *s, struct draft *draft)
{
	snprintf(draft->temporary, sizeof(draft->temporary), "%s.tmp", draft->name);
	draft->fd = segment_create_file(s->dir_fd, draft->temporary);
	return draft->fd == -1 ? -1 : 0;
}

/* A manifest that is built from the files takes the ages for retention from them. */
static int
date_and_flush(const struct split *s, int fd)
{
	int64_t ms = s->whole->last_append_ms;

	futimens(fd, (struct timespec[]){ { .tv_nsec = UTIME_OMIT }, { .tv_sec = ms / 1000, .tv_nsec = ms % 1000 * 1000000 } });
	return syscalls.fsync(fd);
}

static int
publish_draft(const struct split *s, const struct draft *draft)
{
	struct stat st;

	file_copy_owner(draft->fd, s->parts->fd);
	if (fstat(s->parts->fd, &st) == -1 || syscalls.fchmod(draft->fd, st.st_mode & 0666) == -1)
		return -1;
	if (date_and_flush(s, draft->fd) == -1 || syscalls.rename(s->dir_fd, draft->temporary, draft->name) == -1)
		return -1;
	return syscalls.fsync(s->dir_fd);
}

/* `written` is the result of writing the content. */
static int
finish_draft(const struct split *s, const struct draft *draft, int written)
{
	int done = written == -1 ? -1 : publish_draft(s, draft);
	int error = errno;

	if (done == -1)
		syscalls.unlink(s->dir_fd, draft->temporary);
	errno = error;
	return file_close(draft->fd, done);
}

static int
copy_records(int to_fd, int from_fd, const struct part *part)
{
	static uint8_t bytes[COPY_BYTES];

	for (int64_t at = part->begin.position; at < part->end.position;) {
		ssize_t n = segment_read(from_fd, bytes, (size_t)MIN(part->end.position - at, COPY_BYTES), at);

		if (n == 0)
			errno = EIO;
		if (n <= 0 || segment_write(to_fd, bytes, (size_t)n, at - part->begin.position) == -1)
			return -1;
		at += n;
	}
	return 0;
}

static int
write_segment(const struct split *s, const struct part *part)
{
	struct draft draft;

	segment_name(draft.name, part->begin.offset);
	return begin_draft(s, &draft) == -1 ? -1 : finish_draft(s, &draft, copy_records(draft.fd, s->parts->fd, part));
}

/* Gives the marks and the point of `count` parts, for a file that begins at `start` of the old one. */
static int
build_index(int fd, struct index_mark start, const struct part *parts, size_t count, struct index *index, struct index_point *point)
{
	const struct segment segment = { .fd = fd, .format = RECORD_CRC32C };

	if (start.offset < parts[0].begin.offset && index_add(index, start.offset, start.position) == -1)
		return -1;
	for (size_t i = 0; i < count; i++)
		if (segment_index_between(&segment, parts[i].begin, parts[i].end, index) == -1)
			return -1;
	point->end = parts[count - 1].end.offset;
	point->position = parts[count - 1].end.position;
	if (index_point_find_last(point, fd, RECORD_CRC32C, index->marks[index->count - 1]) == -1)
		return -1;
	point->position -= start.position;
	point->last_position -= start.position;
	for (size_t i = 0; i < index->count; i++)
		index->marks[i].position -= start.position;
	return 0;
}

/* Returns the span of the records for the manifest, or -1 with errno. */
static int64_t
write_index(const struct split *s, struct index_mark start, const struct part *parts, size_t count)
{
	int64_t last_ms = s->whole->last_append_ms;
	struct index_point point = { .first_append_ms = s->parts->point.end > 0 ? s->parts->point.first_append_ms : last_ms,
		.last_append_ms = last_ms, .times = &s->parts->times };
	struct times_range range;
	struct index index;
	struct draft draft;
	int done = -1;

	index_init(&index, INDEX_INTERVAL_BYTES);
	index_file_name(draft.name, start.offset);
	if (build_index(s->parts->fd, start, parts, count, &index, &point) == 0 && begin_draft(s, &draft) == 0)
		done = finish_draft(s, &draft, index_writer_fill(draft.fd, RECORD_CRC32C, &index, &point, &range));
	index_free(&index);
	return done == -1 ? -1 : times_measure_span(&range, last_ms);
}

/* Writes the part's index, and fills in its entry. */
static int
index_part(const struct split *s, const struct part *part, struct manifest_entry *entry)
{
	*entry = (struct manifest_entry){ .base = part->begin.offset, .end = part->end.offset,
		.bytes = part->end.position - part->begin.position, .last_append_ms = s->whole->last_append_ms };
	entry->span_ms = write_index(s, part->begin, part, 1);
	return entry->span_ms == -1 ? -1 : 0;
}

static int
remove_segment(int dir_fd, int64_t base)
{
	char name[SEGMENT_NAME_BYTES];

	segment_name(name, base);
	if (index_file_remove(dir_fd, base) == -1)
		return -1;
	if (syscalls.unlink(dir_fd, name) == -1)
		return errno == ENOENT ? 0 : -1;
	return syscalls.fsync(dir_fd);
}

/* Lists `entries` in place of the old segment. The log gets a new identity, so that a backup keeps its copy of the lost records. */
static int
write_manifest(const struct split *s, const struct manifest_entry *entries, size_t count)
{
	const struct manifest *old = s->manifest;
	struct manifest result = { .format = old->format, .active_base = MAX(old->active_base, s->whole->end) };
	size_t at = manifest_seek(old, s->whole->base);
	int done = 0;

	for (size_t i = 0; done == 0 && i < at; i++)
		done = manifest_add(&result, &old->sealed[i]);
	for (size_t i = 0; done == 0 && i < count; i++)
		done = manifest_add(&result, &entries[i]);
	for (size_t i = at + 1; done == 0 && i < old->count; i++)
		done = manifest_add(&result, &old->sealed[i]);
	result.log_start = manifest_base_at(&result, manifest_seek(&result, old->log_start));
	if (done == 0)
		done = manifest_write(s->dir_fd, &result);
	manifest_free(&result);
	return done;
}

/* ---- steps ---- */

static int
pin_offsets(const struct split *s)
{
	const struct parts *parts = s->parts;

	if (syscalls.fdatasync(parts->fd) == -1)
		return -1;
	if (parts->count == 0 || parts->items[parts->count - 1].end.offset <= parts->point.end)
		return 0;
	return write_index(s, parts_get_end_before(parts, 0), parts->items, parts->count) == -1 ? -1 : 0;
}

static int
seal_active(const struct split *s)
{
	const struct part empty = { .begin.offset = s->whole->end };

	if (s->whole->base != s->manifest->active_base)
		return 0;
	return write_segment(s, &empty) == -1 ? -1 : write_manifest(s, s->whole, 1);
}

/* Frees the space of unlisted copies, and keeps errno. */
static void
remove_copies(const struct split *s)
{
	int error = errno;

	for (size_t i = 0; i < s->other_count; i++)
		if (remove_segment(s->dir_fd, s->others[i].begin.offset) == -1)
			break;
	errno = error;
}

/* A start may adopt an unlisted copy (hides_file in chain.c). So a copy exists only while all later ones do. */
static int
copy_parts(const struct split *s)
{
	remove_copies(s);
	for (size_t i = s->other_count; i > 0; i--)
		if (index_part(s, &s->others[i - 1], &s->entries[i]) == -1 || write_segment(s, &s->others[i - 1]) == -1) {
			remove_copies(s);
			return -1;
		}
	return 0;
}

/* The old file keeps its size, so that the broker accepts the gap after the head. Without a span, its end is no anchor. */
static int
list_parts(const struct split *s)
{
	struct manifest_entry *old = &s->entries[0];

	*old = *s->whole;
	old->span_ms = 0;
	if (s->head != NULL)
		old->end = s->head->end.offset;
	else if (s->other_count > 0)
		old->end = s->others[0].begin.offset;
	return write_manifest(s, s->entries, s->other_count + 1);
}

static int
cut_old_file(const struct split *s)
{
	int fd = s->parts->fd;

	if (s->head == NULL)
		return remove_segment(s->dir_fd, s->whole->base) == -1 ? -1 : write_manifest(s, s->entries + 1, s->other_count);
	if (index_part(s, s->head, &s->entries[0]) == -1 || segment_truncate(fd, s->head->end.position) == -1 ||
	    date_and_flush(s, fd) == -1)
		return -1;
	return write_manifest(s, s->entries, s->other_count + 1);
}

int
split_segment(int dir_fd, const struct manifest *manifest, const struct manifest_entry *whole, const struct parts *parts)
{
	static int (*const steps[])(const struct split *) = { pin_offsets, seal_active, copy_parts, list_parts, cut_old_file };
	struct split s = { .dir_fd = dir_fd, .manifest = manifest, .whole = whole, .parts = parts, .others = parts->items,
		.other_count = parts->count };
	int done = 0;

	/* An active segment without any known offset stays active. */
	if (whole->end == whole->base)
		return segment_truncate(parts->fd, 0) == -1 ? -1 : syscalls.fdatasync(parts->fd);
	if (parts->count > 0 && parts->items[0].begin.position == 0) {
		s.head = s.others++;
		s.other_count--;
	}
	s.entries = calloc(s.other_count + 1, sizeof(*s.entries));
	if (s.entries == NULL)
		return -1;
	for (size_t i = 0; done == 0 && i < sizeof(steps) / sizeof(*steps); i++)
		done = steps[i](&s);
	free(s.entries);
	return done;
}
