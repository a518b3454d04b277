/* FETCH: range check, place, slice; a long FETCH waits in a hold (hold.h) until there is enough to send. */
#ifndef WORKER_FETCH_H
#define WORKER_FETCH_H

#include <stdbool.h>

#include "common/board.h"
#include "common/codec.h"
#include "worker/requests/lane.h"

/*
 * Nothing is owed on the connection. Returns false when the frame must be executed again later: its segment is being
 * opened (the connection is scheduled then). Otherwise it has been answered, or is held.
 */
bool fetch_execute(struct client *client, struct lane *lane, const struct codec_request *request);

/* Answers the readers for whom enough has been appended. */
void fetch_wake_due(struct lane *lane);
/* The same, after counting the bytes that have become visible. */
void fetch_wake_visible(struct lane *lane);

/* Call before each append: makes the log keep a copy of it if readers follow the end (tail.h). */
void fetch_keep_recent(struct lane *lane);
/* Frees all copies. Call it with each heartbeat, so that idle partitions give up their place. */
void fetch_free_recent(struct worker *worker);

/* Answers the readers that are held below an offset: the log begins there now. */
void fetch_wake_below(struct lane *lane, int64_t offset);

/* Answers all held readers of a partition, or one of them, with what is there now; it may have to be loaded first. */
void fetch_wake_all(struct lane *lane, enum board_wakeup cause);
void fetch_wake(struct hold *hold, enum board_wakeup cause);

/*
 * Ends a hold without an answer: its request is written at `to`, CODEC_FETCH_REQUEST_MAX_BYTES at most, for another worker to
 * hold on until *held_until_ns. Returns the byte behind.
 */
uint8_t *fetch_write_again(struct hold *hold, uint8_t *to, int64_t *held_until_ns);

#endif
