/* How a limit on descriptors is shared between partitions and connections. Pure. */
#ifndef COMMON_DESCRIPTORS_H
#define COMMON_DESCRIPTORS_H

#include <stdint.h>

/* What the supervisor and a worker keep open besides connections. `largest_group` is the most partitions in one worker. */
int64_t descriptors_count_kept(int32_t workers, int64_t largest_group);

/*
 * Returns how many connections the limit allows, or at most 0 if it is too low. Each needs two descriptors. Up to half of those
 * that are not kept go to the sealed segments that a worker has open for readers.
 */
int64_t descriptors_count_connections(int64_t limit, int32_t workers, int64_t largest_group);

#endif
