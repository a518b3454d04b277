/*
 * Measures the throughput, for programs that feed a producer from a backlog. It decides how far they may read ahead, and
 * extends timeouts while there is progress. Times are readings of the producer's stopwatch.
 */
#ifndef CLIENT_LIB_FLOW_H
#define CLIENT_LIB_FLOW_H

#include "client/lib/producer/producer_state.h"

/* Call it when the broker has answered the bundle. */
void lb_flow_note_answer(const struct lb_bundle *bundle);
/* Records progress for each link that has sent more of its oldest request. Checks at most once per tick. */
void lb_flow_watch_links(struct lb_producer *producer);
int64_t lb_flow_deadline_ns(const struct lb_bundle *bundle);

#endif
