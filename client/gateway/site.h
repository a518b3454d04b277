/* What all parts of the gateway share: the event loop, the broker's address, the settings in force and the counters. */
#ifndef GATEWAY_SITE_H
#define GATEWAY_SITE_H

#include <stdbool.h>

#include "common/clock.h"
#include "common/gateway.h"
#include "common/log.h"

#define SITE_MS(ms) ((ms) * (int64_t)CLOCK_NS_PER_MS)

/* Logs at most one such line in ten seconds. */
#define SITE_LOG(level, format, ...) do { \
	static struct log_limit limit_; \
	char more_[LOG_MORE_BYTES]; \
	if (log_limit_pass(&limit_, SITE_MS(10000), more_)) \
		log_at(level, format "%s", __VA_ARGS__, more_); \
} while (0)

struct site {
	struct event_base *base;
	const char *broker;
	struct gateway_rules *rules;	/* a reload replaces them, so keep no pointer into them */
	struct gateway_board *board;
	bool stopping;
};

extern struct site site;

/* Returns NULL if broker.ini has no such topic. */
const struct gateway_topic *site_find_topic(const char *name);

/* For the few small allocations outside the budget of buffer.h: exits if `memory` is NULL. */
void *site_check(void *memory);

#endif
