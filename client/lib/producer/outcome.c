/*
 * Outcomes: see outcome.h. A bundle whose time has passed is settled while a connection has its frame yet; it is recycled
 * when both are done with it.
 */
#include "client/lib/producer/outcome.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/lib/error.h"

static void
settle(struct lb_bundle *bundle)
{
	struct lb_partition *partition = bundle->partition;
	struct lb_producer *producer = partition->topic->producer;

	if (bundle->open)
		lb_accumulator_close(&producer->accumulator, bundle);
	if (partition->growing == bundle)
		partition->growing = NULL;
	if (partition->unsent == bundle)
		partition->unsent = TAILQ_NEXT(bundle, of_partition);
	TAILQ_REMOVE(&partition->bundles, bundle, of_partition);
	TAILQ_REMOVE(&producer->by_age, bundle, by_age);
	producer->refused_bundles -= bundle->waits_for_space;
	bundle->waits_for_space = false;
	bundle->settled = true;
	TAILQ_INSERT_TAIL(&producer->settled, bundle, queue);
}

void
lb_outcome_acknowledged(struct lb_bundle *bundle, int64_t base_offset)
{
	bundle->code = LB_OK;
	bundle->reason = NULL;
	bundle->base_offset = base_offset;
	settle(bundle);
}

static void
fail(struct lb_bundle *bundle, int code, const char *what)
{
	bundle->code = code;
	bundle->reason = strdup(what);
	bundle->base_offset = -1;
	settle(bundle);
}

/* Fills in *error and returns it, or returns NULL for an acknowledged bundle. */
static const struct lb_error *
describe_failure(const struct lb_bundle *bundle, struct lb_error *error)
{
	const struct lb_partition *partition = bundle->partition;

	if (bundle->code == LB_OK)
		return NULL;
	lb_error_set(error, bundle->code, partition->topic->name, partition->number, -1, "PRODUCE to %s/%d, %d record%s: %s",
	    partition->topic->name, partition->number, bundle->record_count, bundle->record_count == 1 ? "" : "s",
	    bundle->reason != NULL ? bundle->reason : lb_code_name(bundle->code));
	return error;
}

void
lb_outcome_refused(struct lb_bundle *bundle, int code)
{
	char what[LB_ERROR_TEXT_BYTES / 2];

	lb_error_explain(what, sizeof(what), bundle->partition->topic->producer->address, code);
	fail(bundle, code, what);
}

void
lb_outcome_failed(struct lb_bundle *bundle, int code, const char *reason)
{
	char what[LB_ERROR_TEXT_BYTES + 32];

	snprintf(what, sizeof(what), "%s: %s", lb_code_name(code), reason);
	fail(bundle, code, what);
}

static uint64_t *
total_of(struct lb_totals *totals, int code)
{
	if (code == LB_OK)
		return &totals->acknowledged;
	if (code == LB_OUTCOME_UNKNOWN)
		return &totals->unknown;
	return code < 0 ? &totals->not_sent : &totals->refused;
}

/* Ahead of the callbacks: they may send again in the memory that this gives back. */
static void
count(struct lb_producer *producer, struct lb_bundle *bundle)
{
	*total_of(&producer->totals, bundle->code) += (uint64_t)bundle->record_count;
	producer->held_bytes -= bundle->charged_bytes;
	if (producer->first_failure.code == LB_OK)
		describe_failure(bundle, &producer->first_failure);
}

static bool
lacks_callback(const struct lb_bundle *bundle)
{
	size_t count = lb_bundle_receivers(bundle);

	for (size_t i = 0; i < count; i++) {
		if (bundle->receivers[i].done == NULL)
			return true;
	}
	return count == 0;
}

static void
tell_next(struct lb_bundle *bundle, const struct lb_error *failure)
{
	size_t n = bundle->told++;
	struct lb_receiver receiver = bundle->receivers[n];
	struct lb_receipt receipt = {
		.topic = bundle->partition->topic->name,
		.partition = bundle->partition->number,
		.base_offset = bundle->base_offset < 0 ? -1 : bundle->base_offset + (int64_t)n,
		.record_count = bundle->together ? (size_t)bundle->record_count : 1,
	};

	if (receiver.done != NULL)
		receiver.done(receiver.context, &receipt, failure);
}

/* false: a callback has freed the producer, which has told the rest, of this bundle, too. */
static bool
tell(struct lb_producer *producer, struct lb_bundle *bundle)
{
	struct lb_error error;
	const struct lb_error *failure = describe_failure(bundle, &error);

	if (bundle->told == 0)
		count(producer, bundle);
	if (failure != NULL && producer->unreported.code == LB_OK && lacks_callback(bundle))
		producer->unreported = *failure;
	while (bundle->told < lb_bundle_receivers(bundle)) {
		tell_next(bundle, failure);
		if (lb_source_gone(&producer->source))
			return false;
	}
	return true;
}

void
lb_outcome_tell(struct lb_producer *producer)
{
	struct lb_bundle *bundle;

	TAILQ_CONCAT(&producer->telling, &producer->settled, queue);
	while ((bundle = TAILQ_FIRST(&producer->telling)) != NULL) {
		if (!tell(producer, bundle))
			return;
		TAILQ_REMOVE(&producer->telling, bundle, queue);
		free(bundle->reason);
		bundle->delivered = true;
		if (!bundle->in_flight)
			lb_outcome_recycle(producer, bundle);
	}
}

enum lb_code
lb_outcome_report(struct lb_error *unreported, struct lb_error *error)
{
	enum lb_code code = unreported->code == LB_TIMED_OUT ? LB_LOST : (enum lb_code)unreported->code;

	if (code != LB_OK && error != NULL) {
		*error = *unreported;
		error->code = code;
	}
	unreported->code = LB_OK;
	return code;
}

void
lb_outcome_recycle(struct lb_producer *producer, struct lb_bundle *bundle)
{
	lb_bundle_end(bundle, &producer->pool);
	TAILQ_INSERT_HEAD(&producer->unused, bundle, queue);
}

struct lb_bundle *
lb_outcome_take_unused(struct lb_producer *producer)
{
	struct lb_bundle *bundle = TAILQ_FIRST(&producer->unused);

	if (bundle == NULL)
		return malloc(sizeof(*bundle));
	TAILQ_REMOVE(&producer->unused, bundle, queue);
	return bundle;
}
