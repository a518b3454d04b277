/* Pages of an index file, see index_page.h. */
#include "worker/storage/index_page.h"

#include <fcntl.h>
#include <sys/param.h>

#include "common/array.h"
#include "common/crc32c.h"
#include "worker/storage/file.h"
#include "worker/storage/index_layout.h"
#include "worker/storage/syscalls.h"

enum { PAGE_MAX_BYTES = 16 * 1024 };	/* a page includes the ends and heads of the chunks between its marks */

/* Returns how many marks from `place` on fit into the last page. */
static int64_t
count_room(const struct index_pages *pages, int64_t place)
{
	const struct index_page *page = pages->count > 0 ? &pages->items[pages->count - 1] : NULL;

	return page == NULL ? 0 : MIN(INDEX_PAGE_MARKS - page->count, (page->place + PAGE_MAX_BYTES - place) / MARK_BYTES);
}

int
index_page_add(struct index_pages *pages, const struct index_run *run)
{
	for (uint32_t done = 0, count; done < run->count; done += count) {
		const uint8_t *bytes = run->bytes + (size_t)done * MARK_BYTES;
		int64_t place = run->place + (int64_t)done * MARK_BYTES;
		struct index_page *page;

		if (count_room(pages, place) <= 0) {
			if (array_reserve(&pages->items, &pages->capacity, pages->count + 1, sizeof(*page)) == -1)
				return -1;
			pages->items[pages->count++] = (struct index_page){ .first = index_layout_get_mark(bytes), .place = place,
				.in_chunk = run->in_chunk - done, .time_count = run->time_count };
		}
		count = MIN(run->count - done, (uint32_t)count_room(pages, place));
		page = &pages->items[pages->count - 1];
		page->count = (uint16_t)(page->count + count);
		page->bytes = (uint16_t)(place + (int64_t)count * MARK_BYTES - page->place);
		page->sum = crc32c_extend(page->sum, bytes, (size_t)count * MARK_BYTES);
	}
	return 0;
}

/*
 * Decodes the page's marks, and skips the chunk ends and heads between them. The counts in those heads are not validated here, but
 * a wrong count makes the page's checksum fail.
 */
static bool
decode_marks(const struct index_page *page, const uint8_t *bytes, struct index_mark *marks)
{
	int64_t at = 0, in_chunk = page->in_chunk, time_count = page->time_count;
	uint32_t sum = 0;

	for (int64_t done = 0;;) {
		int64_t count = MIN(in_chunk, page->count - done);

		if (at + count * MARK_BYTES > page->bytes)
			return false;
		sum = crc32c_extend(sum, bytes + at, (size_t)count * MARK_BYTES);
		for (; count > 0; count--, at += MARK_BYTES)
			marks[done++] = index_layout_get_mark(bytes + at);
		if (done == page->count)
			return sum == page->sum;
		at += index_layout_trailer_bytes(time_count);
		if (at + HEAD_BYTES + COUNT_BYTES > page->bytes)
			return false;
		in_chunk = bytes_get_u32(bytes + at) & ~HAS_TIMES;
		time_count = (bytes_get_u32(bytes + at) & HAS_TIMES) != 0 ? bytes_get_u32(bytes + at + HEAD_BYTES) : 0;
		at += HEAD_BYTES + (time_count > 0 ? COUNT_BYTES : 0);
	}
}

int
index_page_read(int fd, const struct index_page *page, struct index_mark marks[INDEX_PAGE_MARKS])
{
	uint8_t bytes[PAGE_MAX_BYTES];
	ssize_t n = segment_read(fd, bytes, page->bytes, page->place);

	if (n == -1)
		return -1;
	errno = EBADMSG;
	return page->count > 0 && n == page->bytes && decode_marks(page, bytes, marks) ? 0 : -1;
}

void
index_page_open_source(struct index_source *source, int fd)
{
	/* As for a segment, a read must cause neither read-ahead nor a write of the access time. */
	syscalls.fadvise(fd, 0, 0, POSIX_FADV_RANDOM);
	fcntl(fd, F_SETFL, fcntl(fd, F_GETFL) | O_NOATIME);
	*source = (struct index_source){ .is_open = true, .fd = fd };
}

struct index_source
index_page_take_source(struct index_source *source)
{
	struct index_source taken = *source;

	*source = (struct index_source){ 0 };
	return taken;
}

void
index_page_close_source(struct index_source *source)
{
	if (!source->is_open)
		return;
	residency_end(&source->residency);
	close(source->fd);
	*source = (struct index_source){ 0 };
}

bool
index_page_read_cached(struct index_source *source, const struct index_page *page, struct index_mark marks[INDEX_PAGE_MARKS])
{
	uint8_t bytes[PAGE_MAX_BYTES];

	if (!source->is_open || page->count == 0 ||
	    residency_bytes(&source->residency, source->fd, page->place, page->bytes) < page->bytes)
		return false;
	return syscalls.pread_nowait(source->fd, bytes, page->bytes, page->place) == page->bytes &&
	    decode_marks(page, bytes, marks);
}
