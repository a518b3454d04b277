/*
 * Finds the blocks of a file that never reached the disk.
 *
 * When the first write of a block fails, ext4 on Linux 7.3 keeps the block as "delayed allocation" and fails every
 * O_DIRECT read of it with EIO. A bad sector or a loose cable gives the same error, so the error proves nothing. The
 * extent map does: a block that has no place on the disk after write-back was never part of a successful flush.
 */
#ifndef WORKER_UNWRITTEN_H
#define WORKER_UNWRITTEN_H

#include <stdint.h>

/*
 * Writes back the file's dirty pages, then returns the first position in [from, to) that has no place on the disk.
 * Holes do not count. Returns -1 if there is none, or if the file system cannot tell. Keeps errno.
 */
int64_t unwritten_find(int fd, int64_t from, int64_t to);

#endif
