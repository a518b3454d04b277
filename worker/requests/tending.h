/* The upkeep job of the active segment: allocation, write-back and the recovery point. */
#ifndef WORKER_TENDING_H
#define WORKER_TENDING_H

#include "worker/requests/lane.h"

/* Starts an upkeep if one is due and the rules allow it. `room_bytes`: staged bytes that wait for allocation, or 0. */
void tending_start(struct lane *lane, int64_t room_bytes);

#endif
