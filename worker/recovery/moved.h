/*
 * Guards the reopening of a log that was moved, replaced or removed while it was open, and words the advice. Changes nothing.
 *
 * Whatever is in the log's place must have its identity, and reach its watermark (ending.c). Otherwise acknowledged offsets would
 * get other records. Only a removed log may return without a manifest, because a person can rescue just its open segments.
 */
#ifndef WORKER_MOVED_H
#define WORKER_MOVED_H

struct recovery;

/* Returns 0 if the log was not moved, or if its place may hold it again. Otherwise refuses as in refuse.h. */
[[nodiscard]] int moved_check(struct recovery *r);

/*
 * After any refusal: returns true if a new worker has found the log too short. The previous worker may have ended before it noticed
 * a move, so the log counts as moved from now on.
 */
bool moved_is_suspected(const struct recovery *r);

/* After any refusal: puts the way back before the reason, if the log seems moved. The reason may advise a stop, which loses it. */
void moved_advise(struct recovery *r);

#endif
