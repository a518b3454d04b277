/* The queue of planned replacements; see orders.h. */
#include "supervisor/workers/orders.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/clock.h"
#include "common/log.h"

struct orders {
	struct crew *crew;
	void (*idle)(void *context);
	void *idle_context;
	int32_t latest;			/* the worker whose replacement began last */
	bool replacing;			/* that replacement is running */

	orders_callback *callback;	/* NULL: there is no order */
	void *context;
	enum orders_reason reason;
	int64_t began_ns;
	struct orders_progress progress;
	int32_t at;			/* the step that runs or waits for its turn */
	struct orders_step steps[];
};

static int
refuse_with(int error)
{
	errno = error;
	return -1;
}

static int
begin_replacement(struct orders *orders, int32_t worker)
{
	struct child *child = crew_child(orders->crew, worker);

	child_take_wish(child);
	if (child_replace(child) != 0) {
		int error = errno;

		if (error != ESHUTDOWN)
			log_warning("worker %d: cannot be replaced: %s", (int)worker, replace_refusal(error));
		return refuse_with(error);
	}
	orders->latest = worker;
	orders->replacing = true;
	return 0;
}

/* Returns 0 if the replacement has begun or waits for that of another worker, or -1 with errno. */
static int
request_replacement(struct orders *orders, int32_t worker)
{
	if (worker < 0 || worker >= crew_count(orders->crew))
		return refuse_with(EINVAL);
	if (crew_stopping(orders->crew))
		return refuse_with(ESHUTDOWN);
	if (orders->replacing && orders->latest == worker)
		return refuse_with(EBUSY);
	if (!child_serving(crew_child(orders->crew, worker)))
		return refuse_with(ENOTCONN);
	return orders->replacing ? 0 : begin_replacement(orders, worker);
}

static bool
is_ordered(const struct orders *orders, int32_t worker)
{
	return orders->callback != NULL && orders->steps[orders->at].worker == worker;
}

static void
record_step(struct orders *orders, enum orders_outcome outcome, const char *why)
{
	struct orders_step *step = &orders->steps[orders->at];

	step->outcome = outcome;
	if (outcome != ORDERS_REPLACED) {
		snprintf(step->why, sizeof(step->why), "%s", why);
		orders->progress.ok = false;
	}
	orders->callback(orders->context, &orders->progress, step);
	orders->at = outcome == ORDERS_FAILED ? orders->progress.count : orders->at + 1;
}

static void
end_order(struct orders *orders)
{
	orders_callback *callback = orders->callback;

	orders->callback = NULL;
	callback(orders->context, &orders->progress, NULL);
}

/* Requests the next replacement of the order, or ends the order. */
static void
continue_order(struct orders *orders)
{
	while (orders->at < orders->progress.count) {
		int32_t worker = orders->steps[orders->at].worker;

		if (orders->reason == ORDERS_RELOAD && !child_outdated(crew_child(orders->crew, worker)))
			orders->at++;
		else if (request_replacement(orders, worker) == 0)
			return;
		else if (orders->reason == ORDERS_ALL || errno == ENOTCONN)
			record_step(orders, ORDERS_SKIPPED, replace_refusal(errno));
		else
			record_step(orders, ORDERS_FAILED, replace_refusal(errno));
	}
	end_order(orders);
	orders->idle(orders->idle_context);
}

static void
end_step(struct orders *orders, const char *why, int64_t pause_ns)
{
	orders->steps[orders->at].pause_ns = pause_ns;
	record_step(orders, why == NULL ? ORDERS_REPLACED : ORDERS_FAILED, why);
	continue_order(orders);
}

void
orders_advance(struct orders *orders)
{
	int32_t count = crew_count(orders->crew);

	if (crew_stopping(orders->crew)) {
		if (orders->callback != NULL && !is_ordered(orders, orders->latest))
			end_step(orders, replace_refusal(ESHUTDOWN), -1);
		return;
	}
	/* Round robin, so that a worker that keeps asking cannot starve the others. */
	for (int32_t i = 1; i <= count && !orders->replacing; i++) {
		int32_t worker = (orders->latest + i) % count;
		const struct child *child = crew_child(orders->crew, worker);
		bool ordered = is_ordered(orders, worker);

		if (!ordered && !(child_wishes(child) && child_serving(child)))
			continue;
		if (begin_replacement(orders, worker) != 0 && ordered)
			end_step(orders, replace_refusal(errno), -1);
	}
}

void
orders_note_replaced(struct orders *orders, const char *why, int64_t pause_ns)
{
	/* A failure also answers a request that the worker has repeated meanwhile. */
	if (why != NULL)
		child_take_wish(crew_child(orders->crew, orders->latest));
	orders->replacing = false;
	if (is_ordered(orders, orders->latest))
		end_step(orders, why, pause_ns);
	orders_advance(orders);
}

int
orders_start(struct orders *orders, enum orders_reason reason, int32_t worker, orders_callback *callback, void *context)
{
	bool one = reason == ORDERS_ONE;

	if (orders->callback != NULL)
		return refuse_with(EBUSY);
	if (crew_stopping(orders->crew))
		return refuse_with(ESHUTDOWN);
	if (one && request_replacement(orders, worker) != 0)
		return -1;
	orders->callback = callback;
	orders->context = context;
	orders->reason = reason;
	orders->began_ns = clock_now_ns();
	orders->progress = (struct orders_progress){ orders->steps, one ? 1 : crew_count(orders->crew), true };
	orders->at = 0;
	for (int32_t i = 0; i < orders->progress.count; i++)
		orders->steps[i] = (struct orders_step){ .worker = one ? worker : i, .why = "not tried" };
	if (!one)
		continue_order(orders);
	return 0;
}

bool
orders_busy(const struct orders *orders, char *text)
{
	if (orders->callback != NULL && text != NULL)
		snprintf(text, ORDERS_TEXT_BYTES, "worker %d is being replaced (%d of %d), begun %lld s ago",
		    (int)orders->steps[orders->at].worker, (int)orders->at + 1, (int)orders->progress.count,
		    (long long)((clock_now_ns() - orders->began_ns) / CLOCK_NS_PER_S));
	return orders->callback != NULL;
}

struct orders *
orders_new(struct crew *crew, void (*idle)(void *context), void *context)
{
	struct orders *orders = malloc(sizeof(*orders) + (size_t)crew_count(crew) * sizeof(orders->steps[0]));

	if (orders != NULL)
		*orders = (struct orders){ .crew = crew, .idle = idle, .idle_context = context };
	return orders;
}

void
orders_free(struct orders *orders)
{
	if (orders != NULL && orders->callback != NULL) {
		while (orders->at < orders->progress.count)
			record_step(orders, orders->reason == ORDERS_ALL ? ORDERS_SKIPPED : ORDERS_FAILED,
			    replace_refusal(ESHUTDOWN));
		end_order(orders);
	}
	free(orders);
}
