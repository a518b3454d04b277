/*
 * Judges whether a link's worker has stalled; uplink.c acts on the result. A worker also leaves requests unread while it waits
 * for the disk. So unread requests prove a stall only before the first answer. After it, only the link's timeout applies.
 */
#ifndef GATEWAY_STALL_H
#define GATEWAY_STALL_H

#include "client/gateway/uplink.h"

enum {
	STALL_PATIENCE_MIN_MS = 200,
	STALL_OPENING_TRIPS = 3,	/* round trips before the first answer through a tunnel: TCP, TLS and the request */
};

/* Returns how long a link may stay without progress. */
int stall_find_timeout_ms(void);

int64_t stall_get_round_trip_ms(void);

/* Returns how long the first answer may take. Call stall_judge_worker after this time. */
int stall_find_patience_ms(const struct uplink *link);

/* Returns true if no worker has taken the link's requests. A stall doubles the link's patience, and success halves it. */
bool stall_judge_worker(struct uplink *link);

/* Call it for each answer to a read or to METADATA. On the link of UPLINK_DESCRIBE, it also measures the round trip. */
void stall_note_answer(struct uplink *link);

/* Like uplink_find_progress, for this link alone. */
int64_t stall_find_progress(struct uplink *link);

#endif
