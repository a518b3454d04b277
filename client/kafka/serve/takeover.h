/* Checks that Kafka has all records of the broker's logs. Otherwise new writes would reuse acknowledged offsets. */
#ifndef CLIENT_KAFKA_SERVE_TAKEOVER_H
#define CLIENT_KAFKA_SERVE_TAKEOVER_H

#include "client/kafka/handle.h"

/* Covers the topics of `setup` that have a log in its data_dir. Blocks, logs, and returns an enum kafka_exit. */
int takeover_check(rd_kafka_t *handle, int timeout_ms);

#endif
