/*
 * Counts the memory of the links' connections against buffer_bytes, and sizes their answers to fit.
 *
 * When the links hold a quarter of buffer_bytes, large POSTs share links. When they hold an eighth, reads of large records share
 * links, and other reads get answers of about 64 KiB. Appends count toward that eighth, and so does 1 MiB for each busy followed
 * partition. While 16 partitions of a worker are being read, further ones get answers of about 256 KiB.
 */
#ifndef GATEWAY_BUDGET_H
#define GATEWAY_BUDGET_H

#include "client/gateway/uplink.h"

/* Returns true if the link may have the memory for one more body or answer of `bytes`. */
bool budget_may_hold(const struct uplink *link, size_t bytes);

/* Counts that memory until the connection is closed. */
void budget_hold_request(struct uplink *link, size_t bytes);

/* Returns `bytes`, or less if the link may not have such a large answer. */
size_t budget_limit_answer(const struct uplink *link, size_t bytes);

/*
 * A connection keeps the memory of its largest answer. So an UPLINK_FOLLOW link asks for little, until an answer is full. Then
 * budget_enlarge_fetch returns true if the FETCH should be repeated with the new size. Call budget_size_fetch
 * before uplink_connect.
 */
int32_t budget_size_fetch(struct uplink *link);
bool budget_enlarge_fetch(struct uplink *link, size_t answer_bytes);

#endif
