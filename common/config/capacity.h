/* Compares the sum of all retention_bytes with the file systems that hold the partitions. Changes nothing on the disk. */
#ifndef COMMON_CAPACITY_H
#define COMMON_CAPACITY_H

#include "common/config/settings.h"

/*
 * Adds a line to settings->warnings for each file system that the limits can fill. Skips what it cannot measure.
 * With `may_wait`, it reads the partitions' directories if the free space alone is too small, to learn what other files take.
 * Without it, it reads no directory, and skips partitions that are links or mounts, because their disks may hang.
 */
void capacity_check(struct settings *settings, const char *path, bool may_wait);

#endif
