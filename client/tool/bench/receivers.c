/*
 * Reads through subscriptions and visits every record, as an application would.
 */
#include "client/tool/bench/receivers.h"

#include <sys/param.h>

#include <stdlib.h>

#include "client/tool/bench/stamp.h"
#include "common/clock.h"

enum { SETTLE_NS = 20 * CLOCK_NS_PER_MS, SETTLE_PARTITION_NS = 250 * CLOCK_NS_PER_US };

struct receiver {
	struct trial *trial;
	struct lb_subscription *subscription;
	struct trial_source entry;
	int64_t last_batch_ns;
	uint64_t arrivals;	/* the last result of lb_subscription_progress */
};

static int
on_replayed(void *context, const struct lb_batch *batch)
{
	struct receiver *receiver = context;
	struct trial *trial = receiver->trial;
	int64_t now_ns = clock_now_ns(), wanted = trial->plan->options.count - trial->tally.records, records = 0, bytes = 0;

	for (struct lb_record record = { 0 }; records < wanted && lb_batch_next(batch, &record); records++)
		bytes += (int64_t)record.bytes;
	tally_add_records(&trial->tally, now_ns - trial->start_ns, records, bytes);
	tally_add_latency(&trial->tally, now_ns - MAX(receiver->last_batch_ns, trial->start_ns));
	receiver->last_batch_ns = trial->progress_ns = now_ns;
	return 0;
}

static int
on_followed(void *context, const struct lb_batch *batch)
{
	struct trial *trial = ((struct receiver *)context)->trial;
	int64_t now_ns = clock_now_ns(), bytes = trial->plan->options.record_bytes;

	for (struct lb_record record = { 0 }; lb_batch_next(batch, &record);) {
		int64_t age_ns = record.bytes == (size_t)bytes ? stamp_read_age_ns(record.data, trial->tag, now_ns) : -1;

		if (age_ns < 0 || trial->tally.records == trial->sent_records) {
			trial->foreign_records++;
			continue;
		}
		tally_add_records(&trial->tally, now_ns - trial->start_ns, 1, bytes);
		tally_add_latency(&trial->tally, age_ns);
		trial->progress_ns = now_ns;
	}
	return 0;
}

/* A replay that has reached its end starts again. */
static void
on_stopped(void *context, const struct lb_error *error)
{
	struct receiver *receiver = context;
	const struct plan *plan = receiver->trial->plan;
	struct lb_error refusal;

	for (int32_t i = 0; i < plan->partition_count && error == NULL; i++) {
		const struct lb_partition_metadata *partition = &plan->partitions[i];

		if (lb_subscription_seek(receiver->subscription, partition->partition, partition->log_start_offset,
		    &refusal) != LB_OK)
			error = &refusal;
	}
	if (error != NULL)
		trial_fail(receiver->trial, error);
}

static void
open_receiver(struct receiver *receiver, struct trial *trial)
{
	const struct plan *plan = trial->plan;
	struct lb_subscription_options how = lb_subscription_defaults();
	struct lb_error error;

	if (plan->mode == PLAN_FETCH) {
		how.stop = LB_STOP_AT_WATERMARK;
		how.on_gap = LB_GAP_EARLIEST;
		how.handler = on_replayed;
	} else {
		how.start = LB_START_LATEST;
		how.handler = on_followed;
	}
	if (plan->options.partition >= 0) {
		how.partitions = &plan->options.partition;
		how.partition_count = 1;
	}
	how.max_bytes = plan->options.max_bytes;
	how.timeout_ms = plan->options.timeout_ms;
	how.give_up_ms = 0;
	how.stopped = on_stopped;
	how.context = receiver;
	receiver->trial = trial;
	if (lb_subscription_open(&receiver->subscription, plan->options.address, plan->topic, &how, &error) == LB_OK)
		trial_add_source(trial, &receiver->entry, lb_subscription_source(receiver->subscription));
	else
		trial_fail(trial, &error);
}

/*
 * Waits until the follower has its start positions, so that it misses no record. Then pauses, so that the first latencies do not
 * include the time to connect.
 */
static void
await_follower(const struct receiver *receiver, struct trial *trial)
{
	const struct plan *plan = trial->plan;
	int64_t settled_ns;

	while (trial_may_continue(trial) && lb_subscription_position(receiver->subscription, plan->partitions[0].partition) < 0)
		trial_turn(trial, clock_now_ns() + CLOCK_NS_PER_S);
	settled_ns = clock_now_ns() + SETTLE_NS + (int64_t)plan->partition_count * SETTLE_PARTITION_NS;
	while (trial_may_continue(trial) && clock_now_ns() < settled_ns)
		trial_turn(trial, settled_ns);
}

struct receiver *
receivers_open(struct trial *trial)
{
	struct receiver *receivers = trial_allocate(trial, (size_t)trial->plan->receivers, sizeof(*receivers));

	for (int32_t i = 0; i < trial->plan->receivers && trial_may_continue(trial); i++)
		open_receiver(&receivers[i], trial);
	if (trial->plan->mode == PLAN_E2E)
		await_follower(receivers, trial);
	return receivers;
}

void
receivers_note_progress(struct receiver *receivers, struct trial *trial, int64_t now_ns)
{
	for (int32_t i = 0; i < trial->plan->receivers; i++) {
		uint64_t arrivals = lb_subscription_progress(receivers[i].subscription);

		if (arrivals != receivers[i].arrivals)
			trial->progress_ns = now_ns;
		receivers[i].arrivals = arrivals;
	}
}

void
receivers_close(struct receiver *receivers, const struct plan *plan)
{
	for (int32_t i = 0; receivers != NULL && i < plan->receivers; i++)
		lb_subscription_free(receivers[i].subscription);
	free(receivers);
}
