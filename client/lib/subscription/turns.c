/*
 * Turns among the partitions, a batch out with the application, and the stop.
 */
#include <inttypes.h>

#include "client/lib/error.h"
#include "client/lib/subscription/batch.h"
#include "client/lib/subscription/subscription.h"
#include "common/clock.h"

/* Once per stop. The error stays for lb_subscription_next. */
static void
stop(struct lb_subscription *subscription, const struct lb_error *error)
{
	subscription->stopped = true;
	subscription->error = *error;
	if (subscription->options.stopped != NULL)
		subscription->options.stopped(subscription->options.context, error->code == LB_ENDED ? NULL : error);
}

int64_t
lb_turns_resume(struct lb_subscription *subscription)
{
	int64_t now_ns = clock_now_ns();

	subscription->setting.away_ns += now_ns - subscription->left_ns;
	subscription->left_ns = now_ns;
	return now_ns;
}

static bool
all_over(const struct lb_subscription *subscription)
{
	return subscription->placed && TAILQ_EMPTY(&subscription->setting.queues[LB_QUEUE_UNFINISHED]);
}

bool
lb_turns_any(const struct lb_subscription *subscription)
{
	return !TAILQ_EMPTY(&subscription->setting.queues[LB_QUEUE_DELIVERABLE]) || all_over(subscription);
}

const struct lb_batch *
lb_turns_take(struct lb_subscription *subscription)
{
	const char *topic = subscription->setting.topic;
	struct lb_error error;
	struct lb_reader *reader = TAILQ_FIRST(&subscription->setting.queues[LB_QUEUE_DELIVERABLE]);

	if (reader == NULL) {
		if (!all_over(subscription))
			return NULL;
		lb_error_set(&error, LB_ENDED, topic, -1, -1, "%s: everything up to the end was delivered", topic);
		stop(subscription, &error);
		return NULL;
	}
	if (reader->batch_count == 0) {
		stop(subscription, &reader->cursor.error);
		return NULL;
	}
	/* Its next batch comes after those of the others. */
	lb_reader_set_queued(reader, LB_QUEUE_DELIVERABLE, false);
	lb_reader_set_queued(reader, LB_QUEUE_DELIVERABLE, true);
	subscription->out = reader;
	lb_batch_rewind(lb_reader_batch(reader));
	return lb_reader_batch(reader);
}

/* The position stays, unless a seek has moved it. */
static void
handling_failed(struct lb_subscription *subscription, const char *what)
{
	struct lb_reader *reader = subscription->out;
	const struct lb_batch *batch = lb_reader_batch(reader);
	const char *topic = subscription->setting.topic;
	struct lb_error error;

	lb_error_set(&error, LB_HANDLER_FAILED, topic, batch->partition, batch->base_offset, "%s/%d: %s the batch at offset %" PRId64,
	    topic, (int)batch->partition, what, batch->base_offset);
	subscription->out = NULL;
	if (reader->replaced)
		lb_reader_handled(reader);
	stop(subscription, &error);
}

void
lb_turns_handled(struct lb_subscription *subscription)
{
	const struct lb_checkpoints *checkpoints = &subscription->options.checkpoints;
	struct lb_reader *reader = subscription->out;
	int64_t next_offset;
	bool may_ask;

	if (reader == NULL)
		return;
	next_offset = reader->replaced ? lb_reader_position(reader, true) : lb_reader_batch(reader)->next_offset;
	if (checkpoints->save != NULL &&
	    checkpoints->save(checkpoints->context, subscription->setting.topic, reader->cursor.partition, next_offset) != 0) {
		if (!lb_source_gone(&subscription->source))
			handling_failed(subscription, "the checkpoint could not be saved after");
		return;
	}
	if (lb_source_gone(&subscription->source))
		return;
	lb_reader_handled(reader);
	subscription->out = NULL;
	may_ask = !subscription->paused && !subscription->stopped;
	lb_reader_work(reader, may_ask, lb_turns_resume(subscription));
	if (may_ask)
		lb_reader_serve_borrowers(&subscription->setting, subscription->left_ns);
}

bool
lb_turns_deliver(struct lb_subscription *subscription)
{
	const struct lb_batch *batch = lb_turns_take(subscription);
	int failed;

	if (batch == NULL)
		return false;
	failed = subscription->options.handler(subscription->options.context, batch);
	if (lb_source_gone(&subscription->source))
		return true;
	if (failed != 0)
		handling_failed(subscription, "the handler failed on");
	else
		lb_turns_handled(subscription);
	return true;
}
