/* Writes a journal, see journal.h. */
#include "worker/storage/journal.h"

#include <fcntl.h>
#include <inttypes.h>
#include <linux/fs.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <sys/random.h>

#include "common/bytes.h"
#include "common/crc32c.h"
#include "common/log.h"
#include "worker/storage/file.h"
#include "worker/storage/syscalls.h"

enum {
	FRAME_MAX_BYTES = 1024 * 1024,	/* on a distant disk, it limits the rate of forced batches */
	ZEROS_BYTES = 256 * 1024,	/* of one write */
	ENTRY_FIXED_BYTES = 58,
	SUM_BYTES = 4,
};

static int
draw_random(int64_t *number)
{
	return getrandom(number, sizeof(*number), GRND_NONBLOCK) == (ssize_t)sizeof(*number) ? 0 : -1;
}

/* Adds checksum and padding to the first `bytes` of the buffer, then writes and flushes them. */
static int
write_blocks(struct journal *journal, size_t bytes)
{
	size_t padding = -bytes % JOURNAL_BLOCK_BYTES;

	bytes_put_u32(journal->frame, crc32c(journal->frame + SUM_BYTES, bytes - SUM_BYTES));
	memset(journal->frame + bytes, 0, padding);
	if (segment_write(journal->fd, journal->frame, bytes + padding, journal->position) == -1)
		return -1;
	journal->position += (int64_t)(bytes + padding);
	journal->used_bytes = MAX(journal->used_bytes, journal->position);
	journal->frame_bytes = JOURNAL_FRAME_HEADER_BYTES;
	return syscalls.fdatasync(journal->fd);
}

int
journal_reset(struct journal *journal)
{
	uint8_t *p = mempcpy(journal->frame + SUM_BYTES, JOURNAL_MAGIC, strlen(JOURNAL_MAGIC));

	if (segment_whole_bytes(journal->fd, journal->file_bytes) == -1 || draw_random(&journal->generation) == -1)
		return -1;
	p = bytes_put_i32(p, JOURNAL_VERSION);
	p = bytes_put_i64(p, journal->generation);
	bytes_put_i64(p, journal->file_bytes);
	journal->position = 0;
	return write_blocks(journal, JOURNAL_HEADER_BYTES);
}

static int
write_zeros(struct journal *journal, int64_t from, int64_t to)
{
	memset(journal->frame, 0, ZEROS_BYTES);
	for (int64_t at = from; at < to; at += ZEROS_BYTES)
		if (segment_write(journal->fd, journal->frame, (size_t)MIN(ZEROS_BYTES, to - at), at) == -1)
			return -1;
	return 0;
}

int
journal_wipe(struct journal *journal, int64_t from)
{
	if (from >= journal->used_bytes)
		return 0;
	if (write_zeros(journal, from, journal->used_bytes) == -1)
		return -1;
	journal->used_bytes = from;
	return syscalls.fdatasync(journal->fd);
}

static int
write_empty_file(struct journal *journal)
{
	return write_zeros(journal, 0, journal->file_bytes) == -1 ? -1 : journal_reset(journal);
}

/* With copy-on-write, btrfs would allocate a block and log it for each frame. Only an empty file takes the flag. */
static void
avoid_copy_on_write(int fd)
{
	int flags;

	if (ioctl(fd, FS_IOC_GETFLAGS, &flags) == -1)
		return;
	flags |= FS_NOCOW_FL;
	ioctl(fd, FS_IOC_SETFLAGS, &flags);
}

/* O_DIRECT is only for speed. A device with sectors larger than a block refuses the header, so no frame meets that error. */
static int
fill_file(struct journal *journal)
{
	avoid_copy_on_write(journal->fd);
	fcntl(journal->fd, F_SETFL, O_DIRECT);
	if (write_empty_file(journal) == 0)
		return 0;
	return errno == EINVAL && fcntl(journal->fd, F_SETFL, 0) == 0 ? write_empty_file(journal) : -1;
}

int
journal_create(struct journal *journal, int data_fd, const struct journal_owner *owner, int64_t file_bytes)
{
	char temporary[JOURNAL_NAME_BYTES + sizeof(".tmp")];
	int64_t unique;
	int error;

	*journal = (struct journal){ .file_bytes = file_bytes };
	if (draw_random(&unique) == -1 || (journal->frame = aligned_alloc(JOURNAL_BLOCK_BYTES, FRAME_MAX_BYTES)) == NULL)
		return -1;
	snprintf(journal->name, sizeof(journal->name), "worker-%d.%016" PRIx64 ".%016" PRIx64 ".journal", owner->worker,
	    owner->broker_id, (uint64_t)unique);
	snprintf(temporary, sizeof(temporary), "%s.tmp", journal->name);
	journal->fd = segment_create_file(data_fd, temporary);
	if (journal->fd != -1 && fill_file(journal) == 0 && syscalls.rename(data_fd, temporary, journal->name) == 0 &&
	    syscalls.fsync(data_fd) == 0)
		return 0;
	error = errno;
	journal_close(journal);
	syscalls.unlink(data_fd, temporary);
	syscalls.unlink(data_fd, journal->name);
	errno = error;
	return -1;
}

bool
journal_add(struct journal *journal, const struct journal_entry *entry)
{
	size_t name_bytes = strlen(entry->name) + 1;
	size_t frame_bytes = journal->frame_bytes + ENTRY_FIXED_BYTES + name_bytes + entry->bytes +
	    entry->times.count * JOURNAL_MARK_BYTES;
	uint8_t *p = journal->frame + journal->frame_bytes;

	if (frame_bytes > FRAME_MAX_BYTES || journal->position + (int64_t)frame_bytes > journal->file_bytes)
		return false;
	p = mempcpy(bytes_put_u16(p, (uint16_t)name_bytes), entry->name, name_bytes);
	p = mempcpy(p, entry->identity, MANIFEST_IDENTITY_BYTES);
	*p++ = (uint8_t)entry->format;
	*p++ = JOURNAL_HAS_MARKS | (entry->continues ? JOURNAL_CONTINUES : 0);
	p = bytes_put_i64(p, entry->base);
	p = bytes_put_i64(p, entry->offset);
	p = bytes_put_i64(p, entry->end_offset);
	p = bytes_put_i64(p, entry->position);
	p = mempcpy(bytes_put_u32(p, (uint32_t)entry->bytes), entry->records, entry->bytes);
	p = bytes_put_u16(p, (uint16_t)entry->times.count);
	for (size_t i = 0; i < entry->times.count; i++)
		p = bytes_put_i64(bytes_put_i64(p, entry->times.marks[i].offset), entry->times.marks[i].ms);
	journal->frame_bytes = frame_bytes;
	return true;
}

int
journal_commit(struct journal *journal)
{
	bytes_put_i64(bytes_put_u32(journal->frame + SUM_BYTES, (uint32_t)journal->frame_bytes), journal->generation);
	return write_blocks(journal, journal->frame_bytes);
}

void
journal_close(struct journal *journal)
{
	if (journal->frame != NULL && journal->fd != -1)
		close(journal->fd);
	free(journal->frame);
	journal->frame = NULL;
}

int
journal_remove(int data_fd, const char *name)
{
	if (syscalls.unlink(data_fd, name) == -1 ? errno == ENOENT : syscalls.fsync(data_fd) == 0)
		return 0;
	log_warning("%s: cannot remove this obsolete journal: %s. Check the disk and the permissions", name, strerror(errno));
	return -1;
}
