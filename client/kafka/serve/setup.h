/* The settings of serve: those of broker.ini, or its defaults. */
#ifndef CLIENT_KAFKA_SERVE_SETUP_H
#define CLIENT_KAFKA_SERVE_SETUP_H

#include "client/kafka/options.h"
#include "client/kafka/settings.h"
#include "common/config/settings.h"

extern struct settings setup;

/* Keeps only the topics that the command line names, if it names any. Logs and returns -1 on failure. */
int setup_read(const struct kafka_options *options);

/* Reads broker.ini again and applies its access rules to `topics` and `setup`, with those for Origin and Host. Logs. */
void setup_reload_rules(const struct kafka_options *options, struct topics *topics);

/* Returns the configuration for a consumer handle. `defaults` may be NULL. */
rd_kafka_conf_t *setup_build_consumer(const struct kafka_setting *defaults);

#endif
