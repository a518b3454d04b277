/*
 * The end of a read with ?until. Its position is a header, so it is found first, as for a HEAD (READ_RANGE_END). Then the cursors
 * begin again at the start of the request, and stop at that end (READ_RANGE). Calls no broker.
 */
#ifndef GATEWAY_RANGE_H
#define GATEWAY_RANGE_H

#include "client/gateway/exchange.h"

/* Keeps the position as the end, and leaves the read without cursors. */
void range_keep_end(struct exchange *exchange);

/* Call it when the start is known. No place of the end is then before its start. */
void range_settle_end(struct exchange *exchange);

/* The offset at which the read of this partition stops; INT64_MAX for other kinds of read. */
int64_t range_find_end(const struct exchange *exchange, int32_t partition);

/* Has the place reached the end after another record than the one that the end names? */
bool range_has_other_end(const struct exchange *exchange, const struct place *place);

#endif
