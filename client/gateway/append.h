/* POST: sends a body to the broker, one batch at a time, and answers after the last acknowledgement. */
#ifndef GATEWAY_APPEND_H
#define GATEWAY_APPEND_H

#include "client/gateway/exchange.h"

/* Starts or retries the append. The body must be complete and unpacked. */
void append_attempt(struct exchange *exchange);

/* Returns the size of the largest record that the topic takes. Returns 0 if it has answered. */
size_t append_find_limit(struct exchange *exchange, const struct lb_topic_metadata *topic);

#endif
