/* Reads sealed.list; see the format in sealed_list.h. */
#include "worker/recovery/sealed_list.h"

#include <fcntl.h>
#include <string.h>

#include "common/bytes.h"
#include "common/crc32c.h"
#include "worker/storage/file.h"

enum { HEADER_BYTES = 16, ENTRY_BYTES = 36, SMALLEST_RECORD_BYTES = 5 };

static bool
read_checked(int fd, uint8_t *p, size_t bytes, int64_t position)
{
	return segment_read(fd, p, bytes, position) == (ssize_t)bytes && crc32c(p, bytes - 4) == bytes_get_u32(p + bytes - 4);
}

static int
read_entries(int fd, struct manifest *list)
{
	uint8_t p[ENTRY_BYTES];

	if (!read_checked(fd, p, HEADER_BYTES, 0) || memcmp(p, "lbsealed\0\0\0\1", HEADER_BYTES - 4) != 0)
		return 0;
	for (int64_t position = HEADER_BYTES; read_checked(fd, p, ENTRY_BYTES, position); position += ENTRY_BYTES) {
		struct manifest_entry entry = { bytes_get_i64(p), bytes_get_i64(p + 8), bytes_get_i64(p + 16),
			bytes_get_i64(p + 24), 0 };

		if (entry.base < 0 || entry.end < entry.base || entry.end - entry.base > entry.bytes / SMALLEST_RECORD_BYTES)
			break;
		if (entry.end > entry.base || entry.end > list->active_base)
			list->active_base = entry.end;
		if (entry.end == entry.base)
			continue;
		while (list->count > 0 && list->sealed[list->count - 1].end > entry.base)
			list->count--;
		if (manifest_add(list, &entry) == -1)
			return -1;
	}
	return 0;
}

int
sealed_list_read(int dir_fd, struct manifest *list)
{
	int fd = segment_open_regular(dir_fd, SEALED_LIST_NAME, O_RDONLY);

	if (fd == -1)
		return file_is_shortage(errno) ? -1 : 0;
	return file_close(fd, read_entries(fd, list));
}
