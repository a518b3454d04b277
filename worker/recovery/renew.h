/*
 * Makes the page cache and the disk agree again after a flush that may have failed. Both functions return 0, or -1 with the reason.
 *
 * What may be believed after a failed force. Only bytes: which of them reached the disk is asked of the disk, by reading
 * past the page cache. The kernel marks the pages that it could not write as clean, goes on showing them, and says
 * success from then on. So what no force has confirmed is written once more, as it was read: then the cache shows what
 * the disk has, the next force has something to say, and a disk that has dropped what it had taken when it was told to
 * flush has it again. Bytes below the last confirmed place are not touched, neither are sealed segments: each was forced
 * before its successor had a name.
 *
 * Names, sizes and the places of blocks cannot be read past the cache. They need not be: a file system with a journal, or
 * one that copies on write, takes no change any more once it could not record one (ext4, xfs and btrfs refuse all
 * further forces), so that the success of a later force says that everything before is on the disk too. It must have
 * something to record for that, which is what the new file does to the directory and the renewed bytes to the segment. A
 * segment whose name was not forced is either undone by its roll or, where that failed too, believed like any other: it
 * is whole, since it was forced before it was named, nothing of it was acknowledged, and its name is forced now. (On a
 * file system without a journal nobody can tell which names have reached the disk. A log does not belong there.)
 */
#ifndef WORKER_RENEW_H
#define WORKER_RENEW_H

#include "worker/recovery/ending.h"

/*
 * Writes, flushes and removes a new file. The existing files may need no write, and the log would then open only to fail at its
 * next flush. This also gives the directory's flush something to do.
 */
int renew_try_disk(struct recovery *r, int64_t base);

/* Writes the records after the last confirmed flush as the disk has them, as far as the kind of start demands it. */
int renew_records(struct recovery *r, const struct ending *tail);

#endif
