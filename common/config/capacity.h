/* Compares the sum of all retention_bytes with the file systems that hold the partitions. Changes nothing on the disk. */
#ifndef COMMON_CAPACITY_H
#define COMMON_CAPACITY_H

#include "common/config/settings.h"

/*
 * Adds a line to settings->doubts for each file system that the limits can fill. Skips what it cannot measure.
 * Reads the partitions' directories only if the free space alone is too small.
 */
void capacity_check(struct settings *settings, const char *path);

#endif
