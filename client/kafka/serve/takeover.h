/* Checks that Kafka has all records of the broker's logs. Otherwise new writes would reuse acknowledged offsets. */
#ifndef CLIENT_KAFKA_SERVE_TAKEOVER_H
#define CLIENT_KAFKA_SERVE_TAKEOVER_H

#include "client/kafka/handle.h"
#include "client/kafka/serve/setup.h"

/* Opens the data_dir of `setup` if this run must check its logs. Logs, and returns an enum kafka_exit. */
int takeover_open(const struct kafka_options *options);
bool takeover_has_topic(const struct settings_topic *topic);
/* Checks the topics of `setup` that have a log in data_dir, and closes it. Blocks, logs, and returns an enum kafka_exit. */
int takeover_check(rd_kafka_t *handle, int timeout_ms);

#endif
