/*
 * Follows how fast records get through, for programs that feed a producer from a backlog: how far to read ahead, and
 * timeouts that measure silence. Times are readings of the producer's stopwatch.
 */
#ifndef CLIENT_LIB_FLOW_H
#define CLIENT_LIB_FLOW_H

#include "client/lib/producer/producer_state.h"

/* The broker has answered the bundle. */
void lb_flow_note_answer(const struct lb_bundle *bundle);
/* Notes which links have brought their oldest request closer to the broker. Looks at most once per tick. */
void lb_flow_watch_links(struct lb_producer *producer);
int64_t lb_flow_deadline_ns(const struct lb_bundle *bundle);

#endif
