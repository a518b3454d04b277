/* The last 15 minutes of the broker's counters, for /history.json. Knows no timer and no HTTP. */
#ifndef SUPERVISOR_HISTORY_H
#define SUPERVISOR_HISTORY_H

#include "supervisor/status/pages.h"

struct history;

enum {
	HISTORY_STEP_S = 5,
	HISTORY_SAMPLES = 15 * 60 / HISTORY_STEP_S,
	HISTORY_MARK_SAMPLES = 30,	/* a partition's write rate covers one to two times this many samples */
};

/* The counters must be zero at `now_ns`, and all views must have these topics. Returns NULL with errno ENOMEM. */
struct history *history_new(const struct topics *topics, int64_t now_ns);
void history_free(struct history *history);

/* Adds a sample of the time since the previous call, and drops the oldest if the ring is full. Allocates nothing. */
void history_add_sample(struct history *history, const struct pages_view *view);

/* Returns 0, or -1 with errno ENOMEM. */
int history_render(const struct history *history, const struct pages_view *view, struct evbuffer *to);

#endif
