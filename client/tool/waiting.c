/*
 * What a subscription is waiting for: see waiting.h.
 */
#include "client/tool/waiting.h"

#include "client/shared/tool.h"
#include "common/clock.h"

enum { SILENCE_S = 2 };		/* after which a port that does not answer is reported */

static bool
report_unreadable(const struct lb_subscription *subscription, const char *prefix)
{
	struct lb_error cause;
	bool any = false;

	for (size_t n = 0; lb_subscription_waiting(subscription, n, &cause) != LB_OK; n++) {
		if (cause.code == LB_STORAGE_FAILURE) {
			tool_say("%s: %s", prefix, cause.text);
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
	if (code == LB_LOST && waiting->answered)
		return;		/* routine, unless the next attempt fails */
	if (code == LB_TIMED_OUT && options->timeout_ms != OPTIONS_TIMEOUT_OFF_MS)
		return;		/* the wait is over, and the reader is about to report that */
	if (code != LB_OK)
		report_outage(waiting, options, "", cause.text);
	else if (waiting->answered)
		waiting->outage_reported = false;
	else if (waited_ns / CLOCK_NS_PER_S >= SILENCE_S)
		report_outage(waiting, options, "no answer yet from ", options->address);
}
