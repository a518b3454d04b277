/* Writes stored indexes; see the drawing in index_file.h. */
#include "worker/storage/index_writer.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/crc32c.h"
#include "worker/storage/index_layout.h"
#include "worker/storage/segment.h"
#include "worker/storage/syscalls.h"

enum {
	BUFFER_BYTES = 32 * 1024,
	/*
	 * A slow log adds an almost empty chunk every few seconds. The file is compacted when the heads exceed the marks by this
	 * many bytes.
	 */
	HEADS_MAX_BYTES = 64 * 1024,
};

/* One chunk while it is written. */
struct writing {
	int dir_fd;
	int64_t base;
	enum record_format format;
	const struct index_mark *marks;	/* the marks to add */
	size_t count;
	struct times times;		/* the time marks to add */
	const struct index_file *copied;	/* the marks of this file come first; NULL = none */
	struct index_file file;		/* the result; `bytes` and `sum` follow the output */
	int fd;
	int error;			/* the first errno; nothing is written after it */
	size_t filled;
	uint8_t buffer[BUFFER_BYTES];
};

static void
write_buffer(struct writing *w)
{
	if (w->error == 0 && segment_write(w->fd, w->buffer, w->filled, w->file.bytes - (int64_t)w->filled) == -1)
		w->error = errno;
	w->filled = 0;
}

static void
put_bytes(struct writing *w, const uint8_t *bytes, size_t count)
{
	if (w->filled + count > BUFFER_BYTES)
		write_buffer(w);
	memcpy(w->buffer + w->filled, bytes, count);
	w->filled += count;
	w->file.bytes += (int64_t)count;
	w->file.sum = crc32c_extend(w->file.sum, bytes, count);
}

static void
put_pair(struct writing *w, int64_t first, int64_t second)
{
	uint8_t bytes[MARK_BYTES];

	bytes_put_i64(bytes_put_i64(bytes, first), second);
	put_bytes(w, bytes, sizeof(bytes));
}

static void
put_header(struct writing *w)
{
	w->filled = HEADER_BYTES;
	w->file = (struct index_file){ .point = w->file.point, .bytes = HEADER_BYTES,
		.sum = index_file_put_header(w->buffer, w->base, w->format) };
}

/* Begins the chunk's sum with the sum before it. */
static void
put_head(struct writing *w, size_t count, size_t time_count)
{
	const struct index_point *point = &w->file.point;
	uint8_t bytes[HEAD_BYTES + COUNT_BYTES], *p;

	bytes_put_u32(bytes, w->file.sum);
	w->file.sum = crc32c(bytes, SUM_BYTES);
	p = bytes_put_u32(bytes, (uint32_t)count | (time_count > 0 ? HAS_TIMES : 0));
	p = bytes_put_i64(p, point->end);
	p = bytes_put_i64(p, point->position);
	p = bytes_put_i64(p, point->last_position);
	memcpy(p, point->last_bytes, INDEX_LAST_BYTES);
	p = bytes_put_i64(p + INDEX_LAST_BYTES, point->first_append_ms);
	p = bytes_put_i64(p, point->last_append_ms);
	if (time_count > 0)
		p = bytes_put_u32(p, (uint32_t)time_count);
	put_bytes(w, bytes, (size_t)(p - bytes));
}

static void
put_range(struct writing *w)
{
	const struct times_range *range = &w->file.range;
	uint8_t bytes[RANGE_BYTES], *p = bytes_put_i64(bytes_put_i64(bytes, w->file.point.end), range->earliest_ms);

	p = bytes_put_i64(bytes_put_i64(p, range->latest_ms), range->last_ms);
	bytes_put_u32(p, crc32c(bytes, RANGE_BYTES - SUM_BYTES));
	put_bytes(w, bytes, sizeof(bytes));
}

static void
put_sum(struct writing *w)
{
	uint32_t sum = w->file.sum;
	uint8_t bytes[SUM_BYTES];

	bytes_put_u32(bytes, sum);
	put_bytes(w, bytes, sizeof(bytes));
	w->file.sum = sum;
}

/* Copies the old file's marks or time marks. A lack of memory or descriptors does not make that file stale. */
static void
copy_runs(struct writing *w, enum index_part wanted)
{
	struct index_reader r;
	struct index_run run;
	int part = 0;

	if (w->copied == NULL || w->error != 0)
		return;
	if (index_file_begin(&r, w->dir_fd, w->base, w->format, NULL) == -1) {
		w->error = file_is_shortage(errno) ? errno : ESTALE;
		return;
	}
	while (w->error == 0 && r.at.file.bytes < w->copied->bytes && (part = index_file_next(&r, &run)) > INDEX_END) {
		if (part != (int)wanted)
			continue;
		put_bytes(w, run.bytes, (size_t)run.count * MARK_BYTES);
		for (size_t i = 0; part == INDEX_TIMES && i < run.count; i++)
			times_extend_range(&w->file.range, index_layout_get_time_mark(run.bytes + i * MARK_BYTES).ms);
	}
	if (w->error == 0 && !index_file_is_same(&r.at.file, w->copied))
		w->error = ESTALE;
	index_file_finish(&r, 0);
}

/* Writes the chunk and closes the file. Returns 0, or -1 with errno. */
static int
write_chunk(struct writing *w)
{
	size_t count = w->count + (w->copied != NULL ? w->copied->marks : 0);
	size_t time_count = w->times.count + (w->copied != NULL && w->times.count > 0 ? w->copied->time_marks : 0);

	put_head(w, count, time_count);
	copy_runs(w, INDEX_MARKS);
	for (size_t i = 0; i < w->count; i++)
		put_pair(w, w->marks[i].offset, w->marks[i].position);
	if (time_count > 0) {
		copy_runs(w, INDEX_TIMES);
		for (size_t i = 0; i < w->times.count; i++) {
			put_pair(w, w->times.marks[i].offset, w->times.marks[i].ms);
			times_extend_range(&w->file.range, w->times.marks[i].ms);
		}
		put_range(w);
	} else {
		times_extend_range(&w->file.range, -1);
	}
	put_sum(w);
	write_buffer(w);
	w->file.marks += count;
	w->file.time_marks += MAX(time_count, 1);
	w->file.chunks++;
	errno = w->error;
	return file_close(w->fd, w->error == 0 ? 0 : -1);
}

/* Begins a file under a temporary name, so that it replaces an older one in one step. */
static int
write_first(struct writing *w)
{
	char temporary[SEGMENT_NAME_BYTES], name[SEGMENT_NAME_BYTES];
	int error;

	index_file_name(name, w->base);
	snprintf(temporary, sizeof(temporary), "%020" PRId64 ".index.tmp", w->base);
	w->fd = segment_create_file(w->dir_fd, temporary);
	if (w->fd == -1)
		return -1;
	put_header(w);
	if (write_chunk(w) == 0 && syscalls.rename(w->dir_fd, temporary, name) == 0)
		return 0;
	error = errno;
	syscalls.unlink(w->dir_fd, temporary);
	errno = error;
	return -1;
}

/* Writes after the last chunk, over what an interrupted write may have left. */
static int
write_next(struct writing *w)
{
	int64_t file_bytes, position = w->file.bytes;

	w->fd = index_file_open(w->dir_fd, w->base, O_WRONLY);
	if (w->fd == -1) {
		errno = errno == ENOENT ? ESTALE : errno;
		return -1;
	}
	file_bytes = segment_file_bytes(w->fd);
	if (file_bytes == position || (file_bytes > position && segment_truncate(w->fd, position) == 0))
		return write_chunk(w);
	if (file_bytes != -1 && file_bytes < position)
		errno = ESTALE;
	return file_close(w->fd, -1);
}

int
index_writer_fill(int fd, enum record_format format, const struct index *index, const struct index_point *point,
    struct times_range *range)
{
	struct writing w = { .base = index->marks[0].offset, .format = format, .marks = index->marks, .count = index->count,
		.file.point = *point };
	int done = times_copy(&w.times, point->times, w.base, point->end, point->last_append_ms);

	if (done == 0) {
		put_header(&w);
		w.fd = fcntl(fd, F_DUPFD_CLOEXEC, 0);
		done = w.fd == -1 ? -1 : write_chunk(&w);
	}
	times_free(&w.times);
	*range = w.file.range;
	return done;
}

bool
index_writer_replaces(const struct index_file *file)
{
	return file->bytes == 0 || file->chunks * HEAD_BYTES > file->marks * MARK_BYTES + HEADS_MAX_BYTES;
}

int
index_writer_append(int dir_fd, int64_t base, enum record_format format, struct index_file *file,
    const struct index_point *point, const struct index_mark *marks, size_t count)
{
	struct writing w = { .dir_fd = dir_fd, .base = base, .format = format, .marks = marks, .count = count, .file = *file };
	int done = 0;

	w.file.point = *point;
	w.file.point.times = NULL;
	if (file->bytes > 0 && index_writer_replaces(file))
		w.copied = file;
	if (point->times != NULL)
		done = times_copy(&w.times, point->times, MAX(file->point.end, base), point->end,
		    MAX(clock_wall_ms(), point->last_append_ms));
	if (done == 0)
		done = index_writer_replaces(file) ? write_first(&w) : write_next(&w);
	times_free(&w.times);
	if (done == 0)
		*file = w.file;
	else if (errno == ESTALE)
		*file = (struct index_file){ 0 };
	return done;
}

/* Gives `dense` all marks from `begin` on. A page whose records cannot be walked keeps only its first mark. */
static int
restore_marks(struct index *dense, const struct segment *segment, const struct index *index, int64_t begin)
{
	for (size_t i = 0; i < index->pages.count && index->pages.items[i].first.offset < index->marks[0].offset; i++) {
		const struct index_page *page = &index->pages.items[i];
		struct index_mark end = index_page_end(index, page);

		if (end.offset > begin && segment_index_between(segment, page->first, end, dense) == -1 &&
		    (errno == ENOMEM || index_add(dense, page->first.offset, page->first.position) == -1))
			return -1;
	}
	for (size_t i = 0; i < index->count; i++)
		if (index_add(dense, index->marks[i].offset, index->marks[i].position) == -1)
			return -1;
	return 0;
}

static int
store_marks(int dir_fd, const struct segment *segment, const struct index *index, struct index_file *file,
    struct index_point *point)
{
	struct index_mark from = { MAX(file->point.end, segment->base), file->point.position };
	size_t first = index_count_below(index, from.offset), count = index_count_below(index, point->end) - first;

	if (count > 0)
		from = index->marks[first + count - 1];
	if (index_point_find_last(point, segment->fd, segment->format, from) == -1)
		return -1;
	return index_writer_append(dir_fd, segment->base, segment->format, file, point, index->marks + first, count);
}

static int
store_rest(int dir_fd, const struct segment *segment, const struct index *index, struct index_file *file,
    struct index_point *point)
{
	struct index dense;
	int done;

	if (index->pages.end <= file->point.end)
		return store_marks(dir_fd, segment, index, file, point);
	index_init(&dense, index->interval_bytes);
	done = restore_marks(&dense, segment, index, file->point.end) == -1 ? -1 :
	    store_marks(dir_fd, segment, &dense, file, point);
	index_free(&dense);
	return done;
}

int
index_writer_store(int dir_fd, const struct segment *segment, const struct index *index, struct index_file *file,
    struct index_point *point, struct index_pages *pages)
{
	const struct index_file before = *file;

	if (store_rest(dir_fd, segment, index, file, point) == -1 &&
	    (errno != ESTALE || store_rest(dir_fd, segment, index, file, point) == -1))
		return -1;
	if (pages != NULL) {
		index_copy_pages(pages, &index->pages);
		index_file_follow(dir_fd, segment, &before, file, pages);
	}
	return 0;
}
