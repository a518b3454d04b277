/* Opens, reads, writes and truncates files in the data directory. Knows nothing of their content. Any thread. */
#ifndef WORKER_FILE_H
#define WORKER_FILE_H

#include <errno.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/stat.h>
#include <sys/types.h>
#include <unistd.h>

enum { SEGMENT_FILE_MODE = 0640 };

/* Opens a regular file. Returns the descriptor, or -1 with errno; EIO if the file is not regular. */
int segment_open_regular(int dir_fd, const char *name, int flags);

/* Creates a file with mode 0640 for writing, and replaces any file of that name. Returns its descriptor, or -1. */
int segment_create_file(int dir_fd, const char *name);

/* Size of an open file, or -1 with errno. */
int64_t segment_file_bytes(int fd);

/* Returns the first position from `position` on that is not in a hole. Preallocated space can be a terabyte. */
int64_t segment_skip_hole(int fd, int64_t position, int64_t file_bytes);

/* Writes all bytes, in several calls if necessary. Returns 0, or -1 with errno; an unknown part is then written. */
int segment_write(int fd, const void *from, size_t bytes, int64_t position);

/* Reads `bytes`, or up to the end of the file. Returns the number read, or -1 with errno. */
ssize_t segment_read(int fd, void *to, size_t bytes, int64_t position);

/* Cuts (or extends) the file. Returns 0, or -1 with errno. */
int segment_truncate(int fd, int64_t bytes);

/*
 * Returns the size of an open segment that should hold `bytes` of records, or -1 with errno. EIO: another process has truncated,
 * removed or replaced the file. A short file stays short, because extending it would turn the lost records into zeros.
 */
int64_t segment_whole_bytes(int fd, int64_t bytes);

/* Truncates the segment to `bytes`. Returns 0, or -1 with errno as segment_whole_bytes does. */
int segment_cut(int fd, int64_t bytes);

/* Returns the block size if a write within a file's last block needs no space. Returns 0 otherwise, as on btrfs. */
int64_t file_find_block_bytes(int fd);

/* Returns true if the file system of `fd` has `bytes` to spare. Optional data must not use the last free space of a disk. */
bool file_can_spare(int fd, int64_t bytes);

int64_t file_modified_ns(const struct stat *st);

/*
 * If root has created the file, gives it to the owner of `model_fd`, so that the broker can use it. Does nothing for other users.
 */
void file_copy_owner(int fd, int model_fd);

/* Closes the file, keeps errno and returns `result`. */
static inline int
file_close(int fd, int result)
{
	int error = errno;

	close(fd);
	errno = error;
	return result;
}

static inline bool
file_is_disk_full(int error)
{
	return error == ENOSPC || error == EDQUOT;
}

/* Returns true if the errno means a lack of memory, descriptors or disk space. */
static inline bool
file_is_shortage(int error)
{
	return error == ENOMEM || error == EMFILE || error == ENFILE || file_is_disk_full(error);
}

#endif
