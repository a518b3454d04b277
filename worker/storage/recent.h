/*
 * A copy of the last small appends to the active segment. Readers at the end of the log are served from it without a system
 * call on the file. Unlike the segment's shadow, it is only a cache and may go at any time. Only for the thread that owns
 * the partition.
 */
#ifndef WORKER_RECENT_H
#define WORKER_RECENT_H

#include <stdint.h>

struct partition;

enum { RECENT_MAX_BYTES = 16 * 1024 };

/* Copies the append that has just succeeded, if it is small and there is memory. Empties a full cache first. */
void recent_add(struct partition *partition, const uint8_t *records);

void recent_free(struct partition *partition);

#endif
