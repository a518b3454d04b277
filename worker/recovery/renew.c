/* See renew.h. */
#include "worker/recovery/renew.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "worker/recovery/refuse.h"
#include "worker/storage/direct.h"
#include "worker/storage/syscalls.h"

enum {
	RENEWED_BYTES = 1024 * 1024,	/* at once */
	TRIED_BYTES = 64 * 1024,
	PAGE_BYTES = 4096,		/* the most that may lie on the disk behind the end of a file, in its last block */
};

static int
write_something(int fd)
{
	uint8_t bytes[TRIED_BYTES];

	/* No zeros: somebody might think of not writing them. */
	memset(bytes, 0xA5, sizeof(bytes));
	if (segment_write(fd, bytes, sizeof(bytes), 0) == -1)
		return -1;
	return syscalls.fdatasync(fd);
}

int
renew_try_disk(struct recovery *r, int64_t base)
{
	char name[SEGMENT_NAME_BYTES];
	int fd, error = 0;

	segment_temporary_name(name, base);
	fd = segment_create_file(r->dir_fd, name);
	if (fd == -1)
		return refuse_disk(r, base, "create a test file in its directory");
	if (write_something(fd) == -1)
		error = errno;
	close(fd);
	if (syscalls.unlink(r->dir_fd, name) == -1 && error == 0)
		error = errno;
	errno = error;
	return error == 0 ? 0 : refuse_disk(r, base, "write a test file in its directory");
}

/* What a force has confirmed of the tail, as a position in it. */
static int
confirmed(const struct recovery *r, const struct ending *tail, int64_t *position)
{
	const struct segment *segment = tail->segment;
	int64_t offset = r->needed_end;
	struct index_mark at;

	*position = tail->index.file.point.position;
	if (offset <= segment->base || offset <= tail->index.file.point.end)
		return 0;
	at = segment_mark(segment, offset);
	if (segment_seek(segment, segment->bytes, offset, &at) == -1)
		return -1;
	*position = at.position;
	return 0;
}

/* Without a failed force it is enough that the cache shows the same: one that is to come can be believed. */
static bool
may_stay(const struct recovery *r, int fd, const uint8_t *bytes, uint8_t *room, size_t count, int64_t position)
{
	return start_rules[r->start].rewrites == START_REWRITE_DIFFERENCES &&
	    segment_read(fd, room, count, position) == (ssize_t)count && memcmp(room, bytes, count) == 0;
}

/* Writes what stands in the file once more, as it is read past the page cache. */
static int
write_again(const struct recovery *r, const struct ending *tail, int64_t from, uint8_t *bytes, uint8_t *room)
{
	const struct segment *segment = tail->segment;

	while (from < segment->bytes) {
		int64_t left = segment->bytes - from;
		ssize_t n = direct_read(tail->read_fd, bytes, left < RENEWED_BYTES ? (size_t)left : RENEWED_BYTES, from);

		if (n == 0)
			errno = EIO;
		if (n <= 0)
			return -1;
		if (!may_stay(r, segment->fd, bytes, room, (size_t)n, from)
		    && segment_write(segment->fd, bytes, (size_t)n, from) == -1)
			return -1;
		from += n;
	}
	return 0;
}

/* Is it still what was found? A file system that takes some of what is read from its cache shows one thing, then another. */
static int
check_renewed(const struct segment *segment, int64_t from)
{
	struct scan scan = { .position = from };

	if (from >= segment->bytes)
		return 0;
	if (scan_records_on(segment->fd, segment->format, segment->base, segment->bytes, NULL, &scan) == -1)
		return -1;
	errno = EIO;
	return scan.position == segment->bytes ? 0 : -1;
}

/*
 * What an earlier cut has left in the file's last block, when it did not reach the disk: it would come back when the file
 * grows over it.
 */
static int
wipe_behind(const struct segment *segment)
{
	static const uint8_t zeros[PAGE_BYTES];
	size_t bytes = (size_t)(-segment->bytes & (PAGE_BYTES - 1));

	if (bytes == 0)
		return 0;
	if (segment_write(segment->fd, zeros, bytes, segment->bytes) == -1)
		return -1;
	return segment_truncate(segment->fd, segment->bytes);
}

int
renew_records(struct recovery *r, const struct ending *tail)
{
	uint8_t *bytes;
	int64_t from;
	int done = -1;

	if (start_rules[r->start].rewrites == START_REWRITE_NOTHING || tail->read_fd == tail->segment->fd)
		return 0;
	bytes = malloc(2 * (size_t)RENEWED_BYTES);
	if (bytes != NULL && confirmed(r, tail, &from) == 0)
		done = write_again(r, tail, from, bytes, bytes + RENEWED_BYTES);
	if (done == 0)
		done = check_renewed(tail->segment, from);
	if (done == 0 && start_rules[r->start].rewrites == START_REWRITE_ALL)
		done = wipe_behind(tail->segment);
	if (done == -1)
		refuse_disk(r, tail->segment->base, "rewrite its unflushed records");
	/* The cache differs from the disk, so the log is failed and not only short of space. */
	if (file_is_disk_full(r->short_of)) {
		r->failed = true;
		r->short_of = 0;
	}
	free(bytes);
	return done;
}
