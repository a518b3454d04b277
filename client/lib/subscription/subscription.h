/*
 * A subscription, as the files that make it up see it: subscription.c (its life, its calls), placing.c (which partitions, from
 * where), turns.c (batches out, and back).
 */
#ifndef CLIENT_LIB_SUBSCRIPTION_H
#define CLIENT_LIB_SUBSCRIPTION_H

#include "client/lib/source.h"
#include "client/lib/subscription/reader.h"

struct lb_subscription {
	struct lb_source source;	/* ahead of all else */
	struct lb_subscription_options options;
	struct lb_reader_setting setting;
	struct lb_reader **readers;	/* at least one, the first, which asks for METADATA */
	size_t reader_count, reader_capacity;
	bool placed;			/* METADATA has said which partitions there are */
	bool has_early_ends;		/* the first reader holds METADATA that arrived within lb_subscription_open */
	int64_t opened_ms;		/* the wall clock at that call; only for LB_START_LATEST */
	bool paused;
	bool stopped;
	struct lb_error error;		/* what it has stopped with: LB_ENDED = at the end */
	int64_t left_ns;		/* when the application last got control */
	struct lb_reader *out;		/* its first batch is with the application; NULL = none is */
};

/* ---- placing.c ---- */

/* One more reader; NULL: no memory. */
struct lb_reader *lb_placing_add(struct lb_subscription *subscription, int32_t partition);
/* Waits briefly for the first METADATA, so that LB_START_LATEST misses nothing that the program appends next. No callbacks. */
void lb_placing_await_ends(struct lb_subscription *subscription);
/* A reader has METADATA: what follows. May call back, and be freed in it. */
void lb_placing_take(struct lb_subscription *subscription, struct lb_reader *reader);

/* ---- turns.c ---- */

/* The application had control since left_ns. Returns the time. */
int64_t lb_turns_resume(struct lb_subscription *subscription);
/* Is there something for the application: a batch, or a stop? */
bool lb_turns_any(const struct lb_subscription *subscription);
/* The next batch, which is out then; or NULL, and the subscription may have stopped. May call back, and be freed in it. */
const struct lb_batch *lb_turns_take(struct lb_subscription *subscription);
/* Takes one and has it handled. False: there was nothing. May call back, and be freed in it. */
bool lb_turns_deliver(struct lb_subscription *subscription);
/* If a batch is out: it has been handled. May call back, and be freed in it. */
void lb_turns_handled(struct lb_subscription *subscription);

#endif
