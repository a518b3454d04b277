/*
 * Publishes on the board that a partition refuses writes, and which resource ran out. Only a report: the next write is always
 * tried. A smaller write may still fit, so the report is latched until the refused write would fit too. Recovery ignores
 * the latch. Loop thread only.
 */
#ifndef WORKER_SHORTAGE_H
#define WORKER_SHORTAGE_H

#include "worker/requests/lane.h"

/* Reports that the lane refuses writes because of `error`. Call it while the refused records are still staged. */
void shortage_note(struct lane *lane, int error);

/* Reports that the lane accepts writes. */
void shortage_clear(struct lane *lane);

/* The same, after a write of `bytes`, which count towards the end of the latch. */
void shortage_note_write(struct lane *lane, int64_t bytes);

/* Ends the shortages and latches that are over, so that they clear without a producer. Call once a second. */
void shortage_check(struct worker *worker);

#endif
