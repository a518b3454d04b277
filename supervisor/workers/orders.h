/*
 * The queue of planned replacements. One worker is replaced at a time, because an order names it or because it asks for it.
 * There is at most one order, and it continues when its client goes away. Knows neither HTTP nor broker.ini.
 */
#ifndef SUPERVISOR_ORDERS_H
#define SUPERVISOR_ORDERS_H

#include "supervisor/workers/crew.h"

struct orders;

enum { ORDERS_WHY_BYTES = 200, ORDERS_TEXT_BYTES = 96 };

enum orders_reason {
	ORDERS_ONE,	/* restart one worker */
	ORDERS_ALL,	/* restart every worker */
	ORDERS_RELOAD,	/* restart the workers that have old settings */
};

enum orders_outcome { ORDERS_NOT_TRIED, ORDERS_REPLACED, ORDERS_SKIPPED, ORDERS_FAILED };

struct orders_step {
	int32_t worker;
	enum orders_outcome outcome;
	char why[ORDERS_WHY_BYTES];	/* unless replaced */
	int64_t pause_ns;		/* if replaced: how long clients waited; -1: some lost their connection */
};

struct orders_progress {
	const struct orders_step *steps;
	int32_t count;
	bool ok;	/* no worker has failed or was skipped */
};

/* Called after each step, then once with `step` NULL when the order has ended. */
typedef void orders_callback(void *context, const struct orders_progress *progress, const struct orders_step *step);

/* Borrows `crew`. Calls `idle` after the last callback of each order; it may start the next. NULL with errno ENOMEM. */
struct orders *orders_new(struct crew *crew, void (*idle)(void *context), void *context);
/* Fails a running order. NULL is allowed. */
void orders_free(struct orders *orders);

/*
 * Starts an order; `worker` is for ORDERS_ONE. The other orders skip a worker that is not serving. A failed replacement ends
 * the order, because the remaining ones would fail too. Returns 0, possibly after the callbacks; or -1 with errno EBUSY,
 * ESHUTDOWN, or for ORDERS_ONE also EINVAL (no such worker) or an error of child_replace.
 */
int orders_start(struct orders *orders, enum orders_reason reason, int32_t worker, orders_callback *callback, void *context);

/* Is an order running? If so, describes it in `text` (ORDERS_TEXT_BYTES, or NULL). */
bool orders_busy(const struct orders *orders, char *text);

/* For the crew's hooks `changed` and `replaced`. Both start the next replacement if one is due. */
void orders_advance(struct orders *orders);
void orders_note_replaced(struct orders *orders, const char *why, int64_t pause_ns);

#endif
