/* Asks Kafka for the start and end of partitions. Waiting requests share one query, which repeats until it succeeds. */
#ifndef CLIENT_KAFKA_SERVE_OFFSETS_H
#define CLIENT_KAFKA_SERVE_OFFSETS_H

#include "client/kafka/serve/served.h"

/* Woken after each query. */
extern struct waiters offsets_waiters;

void offsets_open(void);

/* True if a query that began at or after `since_ns` has succeeded. Otherwise schedules one. */
bool offsets_refresh(const struct served_partition *partition, int64_t since_ns);
/* Refreshes offsets that are older than a second, with the next query. */
void offsets_keep_fresh(const struct served_partition *partition);
/* True if the scheduled query has not succeeded for some seconds. */
bool offsets_are_overdue(const struct served_partition *partition);
/* True if another process may have written since the last answer from Kafka, and a new answer is overdue. */
bool offsets_are_stale(const struct served_partition *partition);

/* Finds the first record at or after a time, or -1. Blocks; any thread may call it. */
rd_kafka_resp_err_t offsets_find_time(const struct served_partition *partition, int64_t time_ms, int64_t *offset);
/* True if the leader has no record from `end` on, not even one that waits for a replica. Blocks; one thread at a time. */
bool offsets_confirm_end(const struct served_partition *partition, int64_t end);

#endif
