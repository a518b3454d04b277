/* See unwritten.h. */
#include "worker/storage/unwritten.h"

#include <errno.h>
#include <linux/fiemap.h>
#include <stdbool.h>
#include <string.h>

#include "worker/storage/syscalls.h"

/* Gets the first extent that overlaps [from, to). Returns false if there is none, or on an error. */
static bool
get_extent(int fd, int64_t from, int64_t to, struct fiemap_extent *extent)
{
	union {
		struct fiemap map;
		uint8_t room[sizeof(struct fiemap) + sizeof(struct fiemap_extent)];
	} request;

	memset(&request, 0, sizeof(request));
	request.map.fm_start = (uint64_t)from;
	request.map.fm_length = (uint64_t)(to - from);
	/* Without write-back, healthy records that are only in the page cache would look the same as lost ones. */
	request.map.fm_flags = FIEMAP_FLAG_SYNC;
	request.map.fm_extent_count = 1;
	if (syscalls.fiemap(fd, &request.map) == -1 || request.map.fm_mapped_extents == 0)
		return false;
	memcpy(extent, request.room + sizeof(request.map), sizeof(*extent));
	return extent->fe_logical < (uint64_t)to && extent->fe_logical + extent->fe_length > (uint64_t)from;
}

int64_t
unwritten_find(int fd, int64_t from, int64_t to)
{
	struct fiemap_extent extent;
	int64_t found = -1;
	int error = errno;

	while (found == -1 && from < to && get_extent(fd, from, to, &extent)) {
		if ((extent.fe_flags & FIEMAP_EXTENT_DELALLOC) != 0)
			found = (int64_t)extent.fe_logical > from ? (int64_t)extent.fe_logical : from;
		from = (int64_t)(extent.fe_logical + extent.fe_length);
	}
	errno = error;
	return found;
}
