/* See hole.h. */
#include "client/tool/offline/hole.h"

#include <string.h>
#include <unistd.h>

enum { SECTOR_BYTES = 512, LENGTH_BYTES = 4 };

/*
 * An unwritten sector reads as zeros, either entirely or after the records that were flushed. A valid length field may also begin
 * with zeros, so fewer than LENGTH_BYTES zeros do not prove a hole.
 */
static bool
has_unwritten_sector(int fd, int64_t position, int64_t end)
{
	static const char zeros[SECTOR_BYTES];
	char sector[SECTOR_BYTES];

	for (size_t bytes; position < end; position += (int64_t)bytes) {
		bytes = (size_t)(SECTOR_BYTES - position % SECTOR_BYTES);
		if (pread(fd, sector, bytes, position) != (ssize_t)bytes)
			return false;
		if (bytes >= LENGTH_BYTES && memcmp(sector, zeros, bytes) == 0)
			return true;
	}
	return false;
}

void
hole_judge(struct look *look, int fd)
{
	struct finding *first = &look->found[0];
	bool index_is_suspect = look->note.kind != FINDING_KINDS;

	if (first->kind != FINDING_BAD_RECORD || !first->last || index_is_suspect ||
	    !has_unwritten_sector(fd, first->position, first->position + first->bytes))
		return;
	first->kind = FINDING_HOLE;
	look->count = 1;
	look->more = 0;
	look->records = first->before;
	look->bytes = first->position;
	look->end = first->offset;
}
