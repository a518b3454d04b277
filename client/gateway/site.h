/* What all parts of the gateway share: the event loop, the broker's address, the settings in force and the counters. */
#ifndef GATEWAY_SITE_H
#define GATEWAY_SITE_H

#include <stdbool.h>

#include "common/clock.h"
#include "common/gateway.h"
#include "common/log.h"

#define SITE_MS(ms) ((ms) * (int64_t)CLOCK_NS_PER_MS)

struct site {
	struct event_base *base;
	const char *broker;
	struct gateway_rules *rules;	/* a reload replaces them, so keep no pointer into them */
	struct gateway_board *board;
	int64_t max_clients;		/* follows from the limit on descriptors */
	bool runs_alone;		/* there is no supervisor, so the broker may be on a distant machine */
	bool stopping;			/* see drain.h */
};

extern struct site site;

/* Returns NULL if broker.ini has no such topic. */
const struct gateway_topic *site_find_topic(const char *name);

/* For the few small allocations outside the budget of buffer.h: exits if `memory` is NULL. */
void *site_check(void *memory);

#endif
