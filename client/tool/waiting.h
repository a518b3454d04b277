/*
 * Tells the user what a subscription is waiting for: once per outage, and once per partition that cannot be read.
 */
#ifndef CLIENT_WAITING_H
#define CLIENT_WAITING_H

#include "client/tool/options.h"

struct waiting {
	bool answered;		/* the broker has answered at least once; the caller sets it too */
	bool outage_reported;
	size_t unreadable;	/* partitions that were reported */
	/* Connections that the broker keeps closing. */
	size_t dropped;		/* the most partitions at one time */
	int64_t dropped_ns;	/* for how long */
	int64_t checked_ns;	/* the last call */
	int64_t stable_ns;	/* how long none has been closed */
	bool dropping, drops_reported;
};

/* Reports what is new. waited_ns: how long the caller has waited for the broker. */
void waiting_report(struct waiting *waiting, const struct lb_subscription *subscription, const struct options *options,
    int64_t waited_ns);
/* Names the partitions that still cannot be read. Returns true if there are any. */
bool waiting_report_unread(const struct lb_subscription *subscription);

#endif
