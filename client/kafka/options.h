/* The command line of logbroker-kafka and its verbs. */
#ifndef CLIENT_KAFKA_OPTIONS_H
#define CLIENT_KAFKA_OPTIONS_H

#include <stdbool.h>
#include <stddef.h>

#include "client/kafka/exit.h"

struct kafka_options {
	int (*verb)(const struct kafka_options *options);
	const char *address;	/* the broker: -b, LOGBROKER_ADDR or the tool's default */
	const char *config;	/* -f, or NULL */
	const char *listen;	/* --listen, or NULL */
	bool gateway;
	bool shared;		/* other programs may write the topics too */
	bool read_only;
	bool no_old_data;
	bool accept_retention;	/* Kafka may delete records that the broker would keep */
	int timeout_ms;		/* --timeout, for one query to Kafka or the broker */
	char **topics;		/* valid and distinct; only serve may have none */
	size_t topic_count;
};

/* Fills `options`, opens the log and passes -F and -X to settings.h. Exits after --help, --version or a usage error. */
void kafka_options_parse(struct kafka_options *options, int argc, char **argv);

/* Each verb returns an enum kafka_exit. SIGPIPE is ignored; the verb handles the other signals. */
int kafka_verb_mirror(const struct kafka_options *options);
int kafka_verb_status(const struct kafka_options *options);
int kafka_verb_verify(const struct kafka_options *options);
int kafka_verb_serve(const struct kafka_options *options);

#endif
