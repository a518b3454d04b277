/* The broker's descriptions of topics. Each is reused for a second, so that a request needs only one round trip. */
#ifndef GATEWAY_CATALOG_H
#define GATEWAY_CATALOG_H

#include "client/gateway/exchange.h"

/*
 * Describes the exchange's topic, or all topics if it names none, and calls `then`, perhaps at once. Handles errors, also a
 * partition that does not exist. Offsets are current only with `fresh`.
 */
void catalog_describe(struct exchange *exchange, bool fresh, void (*then)(struct exchange *exchange, const struct lb_metadata *metadata));

/* Returns the next partition by round robin, an open one if there is one. */
int32_t catalog_next_partition(const struct lb_topic_metadata *topic);

/* Answers with the topics that the client may read or write, as JSON. */
void catalog_list(struct exchange *exchange);

/* Call it before the rules are replaced or freed. */
void catalog_forget(void);

#endif
