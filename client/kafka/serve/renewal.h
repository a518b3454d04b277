/*
 * Replaces a librdkafka handle before it is too old. librdkafka counts a partition's commands in 31 bits, and ignores them after
 * the overflow. A cycle has at most two commands for a partition: pause and resume, start and stop, or a seek.
 *
 * The next handle opens beside the old one, and takes over only if Kafka has answered it. The previous handle closes when it has
 * returned all its records.
 */
#ifndef CLIENT_KAFKA_SERVE_RENEWAL_H
#define CLIENT_KAFKA_SERVE_RENEWAL_H

#include "client/kafka/serve/uplink.h"

enum { RENEWAL_OLD_CYCLES = 500000000, RENEWAL_MAX_CYCLES = 1000000000 };

struct renewal {
	const char *name;
	struct uplink *uplink;
	void (*open)(struct renewal *, struct uplink *);	/* runs on another thread */
	void (*retire)(struct renewal *);			/* runs just before `uplink` changes */
	struct uplink spare;	/* belongs to a running step; otherwise it is the previous handle, or closed */
	int64_t retry_ns;
};

void renewal_open(void);
/* The owner calls these two regularly. The first takes the reports of the previous handle; the second starts a step that is due. */
void renewal_poll(struct renewal *renewal);
void renewal_advance(struct renewal *renewal);
bool renewal_is_running(const struct renewal *renewal);

#endif
