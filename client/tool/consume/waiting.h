/*
 * Reports what a subscription is waiting for: once per outage, and once per partition that cannot be read.
 */
#ifndef CLIENT_WAITING_H
#define CLIENT_WAITING_H

#include "client/tool/cli/options.h"

struct waiting {
	bool answered;		/* the broker has answered at least once; the caller sets it too */
	bool outage_reported;
	size_t unreadable;	/* number of unreadable partitions that were reported */
	/* Connections that the broker keeps closing. */
	size_t dropped;		/* the most partitions without a connection at one time */
	int64_t dropped_ns;	/* total time in which a connection was missing */
	int64_t checked_ns;	/* time of the last check */
	int64_t stable_ns;	/* time since a connection was last missing */
	bool dropping, drops_reported;
};

/* Reports new outages and unreadable partitions. waited_ns is how long the caller has waited for the broker. */
void waiting_report(struct waiting *waiting, const struct lb_subscription *subscription, const struct options *options,
    int64_t waited_ns);
/* Names the partitions that still cannot be read. Returns true if there are any. */
bool waiting_report_unread(const struct lb_subscription *subscription);

#endif
