/*
 * What a subscription is waiting for: see waiting.h.
 */
#include "client/tool/consume/waiting.h"

#include <sys/param.h>

#include <stdio.h>

#include "client/shared/tool.h"
#include "common/clock.h"

enum { SILENCE_S = 2 };		/* a broker that is silent for this long is reported */
enum { DROPS_LISTED = 32 };

static bool
report_unreadable(const struct lb_subscription *subscription, const char *prefix)
{
	struct lb_error cause;
	bool any = false;

	for (size_t n = 0; lb_subscription_waiting(subscription, n, &cause) != LB_OK; n++) {
		if (cause.code == LB_STORAGE_FAILURE) {
			tool_say("%s: %s; if records are lost, logbroker verify on the data directory says how to go on", prefix,
			    cause.text);
			any = true;
		}
	}
	return any;
}

bool
waiting_report_unread(const struct lb_subscription *subscription)
{
	return report_unreadable(subscription, "not read to the end");
}

static void
report_outage(struct waiting *waiting, const struct options *options, const char *prefix, const char *cause)
{
	if (waiting->outage_reported)
		return;
	if (options->timeout_ms == OPTIONS_TIMEOUT_OFF_MS)
		tool_say("waiting for the broker: %s%s", prefix, cause);
	else
		tool_say("waiting up to %g s for the broker: %s%s", options->timeout_ms / 1000.0, prefix, cause);
	waiting->outage_reported = true;
}

static void
report_drops(const struct waiting *waiting, const struct lb_subscription *subscription)
{
	char list[DROPS_LISTED * sizeof("2147483647,")] = "";
	struct lb_error cause;
	size_t n, used = 0;

	for (n = 0; n < DROPS_LISTED && lb_subscription_waiting(subscription, waiting->unreadable + n, &cause) != LB_OK; n++)
		used += (size_t)snprintf(list + used, sizeof(list) - used, "%s%d", n > 0 ? "," : "", (int)cause.partition);
	tool_say("%s: waiting for a connection for %zu partition%s (%s%s); each needs its own, "
	    "so check the broker's max_connections; "
	    "last error: %s", cause.topic, waiting->dropped, tool_plural((int64_t)waiting->dropped), list,
	    n < waiting->dropped ? ",..." : "", cause.text);
}

/*
 * Reports connections that the broker keeps closing; a single lost connection is routine. A broker at its connection limit accepts
 * and closes each new connection, so the error disappears briefly at each retry. At most half a second counts between two calls,
 * because no retries happen while the caller is busy elsewhere.
 */
static void
watch_drops(struct waiting *waiting, const struct lb_subscription *subscription, bool dropping)
{
	int64_t now_ns = clock_now_ns(), passed_ns = now_ns - waiting->checked_ns;
	bool complete;

	waiting->stable_ns = waiting->dropping ? 0 : waiting->stable_ns + passed_ns;
	if (waiting->dropping)
		waiting->dropped_ns += MIN(passed_ns, CLOCK_NS_PER_S / 2);
	if (waiting->stable_ns >= CLOCK_NS_PER_S) {
		waiting->dropped = 0;
		waiting->dropped_ns = 0;
		waiting->drops_reported = false;
	}
	waiting->checked_ns = now_ns;
	waiting->dropping = dropping;
	if (!dropping || waiting->drops_reported)
		return;
	while (lb_subscription_waiting(subscription, waiting->unreadable + waiting->dropped, NULL) == LB_LOST)
		waiting->dropped++;
	/* Prefer to report between two retries, when the list of affected partitions is complete. */
	complete = lb_subscription_waiting(subscription, waiting->unreadable + waiting->dropped - 1, NULL) == LB_LOST;
	waiting->drops_reported = waiting->dropped_ns / CLOCK_NS_PER_S >= (complete ? SILENCE_S : 3 * SILENCE_S);
	if (waiting->drops_reported)
		report_drops(waiting, subscription);
}

void
waiting_report(struct waiting *waiting, const struct lb_subscription *subscription, const struct options *options,
    int64_t waited_ns)
{
	struct lb_error cause;
	enum lb_code code;
	size_t unreadable = 0;

	while ((code = lb_subscription_waiting(subscription, unreadable, &cause)) == LB_STORAGE_FAILURE)
		unreadable++;
	if (unreadable > waiting->unreadable)
		waiting->answered = report_unreadable(subscription, "retrying");
	waiting->unreadable = unreadable;
	watch_drops(waiting, subscription, code == LB_LOST && waiting->answered);
	if (waiting->dropping)
		return;
	if (code == LB_TIMED_OUT && options->timeout_ms != OPTIONS_TIMEOUT_OFF_MS)
		return;		/* the caller is about to report the timeout */
	if (code != LB_OK)
		report_outage(waiting, options, "", cause.text);
	else if (waiting->answered)
		waiting->outage_reported = false;
	else if (waited_ns / CLOCK_NS_PER_S >= SILENCE_S)
		report_outage(waiting, options, "no answer yet from ", options->address);
}
