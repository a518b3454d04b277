/* See copy.h. */
#include "client/tool/backup/copy.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "client/shared/tool.h"
#include "common/crc32c.h"
#include "worker/storage/file.h"

enum { MIB = 1024 * 1024, BLOCK_BYTES = 256 * 1024, WRITE_BACK_BYTES = 8 * MIB };

static uint8_t block[BLOCK_BYTES];
static int64_t read_bytes, written_bytes;

/* Returns the number of bytes in `block`, or -1 after a message. */
static ssize_t
read_block(struct copy *copy, int64_t end)
{
	int64_t left = end - copy->position, room = BLOCK_BYTES - copy->position % BLOCK_BYTES;
	ssize_t n = segment_read(copy->fd, block, (size_t)(left < room ? left : room), copy->position);

	if (n <= 0) {
		tool_say("cannot read %s/%s at byte %" PRId64 " of %" PRId64 ": %s", copy->folder->path, copy->name, copy->position,
		    end, n == 0 ? "the file is too short" : tool_explain(errno));
		return -1;
	}
	copy->sum = crc32c_extend(copy->sum, block, (size_t)n);
	if (copy->records != NULL)
		records_check(copy->records, block, (size_t)n);
	copy->position += n;
	read_bytes += n;
	tool_show_progress("%" PRId64 " MiB read, %" PRId64 " MiB copied: %s", read_bytes / MIB, written_bytes / MIB,
	    basename(copy->folder->path));
	return n;
}

int
copy_read(struct copy *copy, int64_t end)
{
	while (copy->position < end)
		if (read_block(copy, end) == -1)
			return TOOL_CORRUPTION;
	return TOOL_DONE;
}

static int
write_blocks(struct copy *copy, int64_t end, int fd)
{
	while (copy->position < end) {
		ssize_t n = read_block(copy, end);

		if (n == -1)
			return TOOL_CORRUPTION;
		if (segment_write(fd, block, (size_t)n, copy->position - n) == -1)
			return TOOL_INTERNAL;
		written_bytes += n;
		/* Keep the disk busy. The final flush reports errors. */
		if (copy->position % WRITE_BACK_BYTES == 0)
			sync_file_range(fd, copy->position - WRITE_BACK_BYTES, WRITE_BACK_BYTES, SYNC_FILE_RANGE_WRITE);
	}
	if (end >= BLOCK_BYTES)
		sync_file_range(fd, 0, 0, SYNC_FILE_RANGE_WRITE);
	return TOOL_DONE;
}

int
copy_write(struct copy *copy, int64_t end, const struct folder *to, const char *name, int64_t modified_ns)
{
	bool append = copy->position > 0;
	int fd = append ? segment_open_regular(to->fd, name, O_WRONLY) : folder_create_file(to, name);
	int result = fd == -1 ? TOOL_INTERNAL : write_blocks(copy, end, fd);

	if (result == TOOL_DONE && ((append && segment_truncate(fd, end) == -1) || folder_set_time(to, fd, modified_ns) == -1))
		result = TOOL_INTERNAL;
	if (fd != -1 && close(fd) == -1)
		result = TOOL_INTERNAL;
	return result == TOOL_INTERNAL ? folder_fail(to, "write", name) : result;
}

bool
copy_report_damage(const struct copy *copy, const char *advice)
{
	const struct records *records = copy->records;

	if (records == NULL || records->damage == NULL)
		return false;
	tool_say("%s/%s is damaged at offset %" PRId64 " (byte %" PRId64 "): %s; %s", copy->folder->path, copy->name,
	    records->offset, records->position, records->damage, advice);
	return true;
}
