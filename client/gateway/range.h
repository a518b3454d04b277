/*
 * The end of a read with ?until. The end position is sent in a header, so the read finds it first, as for a HEAD (READ_RANGE_END).
 * Then the cursors begin again at the start of the request, and stop at that end (READ_RANGE). Calls no broker.
 */
#ifndef GATEWAY_RANGE_H
#define GATEWAY_RANGE_H

#include "client/gateway/exchange.h"

/* Returns when the read may begin, if its end is a time that has yet to come; otherwise 0. */
int64_t range_find_due_ns(const struct query *query);

/* Keeps the position as the end, and leaves the read without cursors. */
void range_keep_end(struct exchange *exchange);

/* Raises each partition's end to its start, if the end is lower. Call it when the start is known. */
void range_settle_end(struct exchange *exchange);

/* The offset at which the read of this partition stops; INT64_MAX for other kinds of read. */
int64_t range_find_end(const struct exchange *exchange, int32_t partition);

/* Returns true if the place is at the end's offset, but its last record differs from the end's fingerprint. */
bool range_has_other_end(const struct exchange *exchange, const struct place *place);

#endif
