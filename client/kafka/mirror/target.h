/* Blocking queries and reads on Kafka. */
#ifndef CLIENT_KAFKA_MIRROR_TARGET_H
#define CLIENT_KAFKA_MIRROR_TARGET_H

#include "client/kafka/mirror/pairs.h"

/* Opens mirror.consumer, and fails unless Kafka answers. */
int target_open(struct mirror *mirror);
/* Refuses topics that cannot hold a copy. */
int target_check_topics(struct mirror *mirror, bool create_missing);
/* Sets target.start and target.end, and forgets the fillers. */
int target_query_offsets(struct mirror *mirror, struct pair *pair);
/* Returns Kafka's end offset, or -1 without an answer. */
int64_t target_query_end(const struct mirror *mirror, const struct pair *pair, int timeout_ms);

/* Passes the records from `offset` to before `end` to `visit`, which returns 0, an exit code, or TARGET_ENOUGH. */
enum { TARGET_ENOUGH = -1 };
typedef int target_visitor(struct mirror *mirror, struct pair *pair, const rd_kafka_message_t *message, void *context);
int target_read(struct mirror *mirror, struct pair *pair, int64_t offset, int64_t end, target_visitor *visit, void *context);

/* Sets target.filler_end if the partition starts with fillers. Reads only below `end`. */
int target_find_fillers(struct mirror *mirror, struct pair *pair, int64_t end);
/* Finds all fillers, and sets `last` if a copied record follows them. */
int target_read_ends(struct mirror *mirror, struct pair *pair);
/* Fails with KAFKA_EXIT_UNREACHABLE unless the leader's log really ends at target.end. */
int target_confirm_end(struct mirror *mirror, struct pair *pair);

#endif
