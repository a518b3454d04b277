/* Caches topic metadata for a second and refreshes it in the background, so that a request needs only one round trip. */
#ifndef GATEWAY_CATALOG_H
#define GATEWAY_CATALOG_H

#include "client/gateway/exchange.h"

/*
 * Describes the exchange's topic, or all topics if it names none, and calls `then`, perhaps at once. Handles errors, also a
 * partition that does not exist. Offsets are current only with `fresh`.
 */
void catalog_describe(struct exchange *exchange, bool fresh,
    void (*then)(struct exchange *exchange, const struct lb_metadata *metadata));

/* Requests metadata from the broker, for all topics if `topic` is "". `done` must call catalog_note_answer first. */
enum lb_code catalog_ask(const char *topic, lb_metadata_cb *done, void *context, struct lb_error *error);

/* Returns true if the request should be repeated, because its connection was replaced. */
bool catalog_note_answer(const struct lb_error *error);

/* Returns the next partition by round robin, an open one if there is one. */
int32_t catalog_next_partition(const struct lb_topic_metadata *topic);

/* Answers with the topics that the client may read or write, as JSON. */
void catalog_list(struct exchange *exchange);

/* Empties the cache. Call it before the rules are replaced or freed. */
void catalog_forget(void);

#endif
