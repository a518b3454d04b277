/*
 * Turns, answers, returns: see sender.h.
 *
 * A partition's bundles stand in one list, from accepted to settled. Those that a connection has are the first of it,
 * `unsent` points behind them; what a lost connection gives back is in its place already, so that nothing is overtaken.
 */
#include "client/lib/producer/sender.h"

#include <limits.h>
#include <stdio.h>

#include "client/lib/codec.h"
#include "client/lib/producer/flow.h"
#include "client/lib/producer/groups.h"
#include "client/lib/producer/link.h"
#include "client/lib/producer/outcome.h"
#include "common/clock.h"
#include "common/codec.h"

enum { SENDER_PAUSE_TICKS = 4 };	/* of the stopwatch: a second, or a quarter of a shorter timeout */

void
lb_sender_close(struct lb_bundle *bundle)
{
	struct lb_partition *partition = bundle->partition;
	struct lb_producer *producer = partition->topic->producer;

	if (bundle->open)
		lb_accumulator_close(&producer->accumulator, bundle);
	partition->expected_bytes = bundle->frame_bytes;
	lb_groups_schedule(partition);
}

/* Puts the later half of the records into a bundle after this one. Returns false if they must stay together, or without memory. */
static bool
halve_bundle(struct lb_bundle *bundle)
{
	struct lb_partition *partition = bundle->partition;
	struct lb_producer *producer = partition->topic->producer;
	struct lb_bundle *rest;

	if (bundle->together || bundle->record_count < 2 || (rest = lb_outcome_take_unused(producer)) == NULL)
		return false;
	*rest = *bundle;
	if (!lb_bundle_split(bundle, rest, &producer->pool, partition->topic->head_bytes)) {
		TAILQ_INSERT_HEAD(&producer->unused, rest, queue);
		return false;
	}
	rest->first_record += bundle->record_count;
	rest->charged_bytes = rest->frame_bytes - partition->topic->head_bytes;
	bundle->charged_bytes -= rest->charged_bytes;
	producer->refused_bundles += rest->waits_for_space;
	TAILQ_INSERT_AFTER(&partition->bundles, bundle, rest, of_partition);
	TAILQ_INSERT_AFTER(&producer->by_age, bundle, rest, by_age);
	return true;
}

/* ---- answers ---- */

/* The partition's status or the topic's limit may have changed: ask for METADATA soon. */
static void
take_refusal(struct lb_bundle *bundle, int code)
{
	bundle->partition->topic->refresh_ns = 0;
	lb_outcome_refused(bundle, code);
}

static void
take_answer(struct lb_bundle *bundle, const struct lb_answer *answer)
{
	struct lb_produced produced;

	if (answer == NULL) {
		lb_outcome_acknowledged(bundle, -1);
	} else if (answer->error_code != 0) {
		take_refusal(bundle, answer->error_code);
	} else if (lb_read_produced(&produced, answer, bundle->frame) == LB_OK) {
		lb_outcome_acknowledged(bundle, produced.base_offset);
	} else {
		lb_connection_reject(bundle->partition->link->connection, "an answer to a PRODUCE is malformed");
		lb_outcome_failed(bundle, LB_OUTCOME_UNKNOWN, "the answer is malformed");
	}
}

/* Puts the bundle back in its place. `sent`: its records may be in the log. */
static void
requeue(struct lb_bundle *bundle, bool sent)
{
	struct lb_partition *partition = bundle->partition;
	const struct lb_bundle *unsent = partition->unsent;

	if (sent && !bundle->maybe_sent)
		partition->topic->producer->retried += (uint64_t)bundle->record_count;
	bundle->maybe_sent |= sent;
	if (unsent == NULL || bundle->number < unsent->number ||
	    (bundle->number == unsent->number && bundle->first_record < unsent->first_record))
		partition->unsent = bundle;
}

/* A reload has lowered a limit. Call this only if the broker cannot have stored a later bundle of the partition. */
static void
retry_in_halves(struct lb_bundle *bundle)
{
	bundle->partition->topic->refresh_ns = 0;
	if (halve_bundle(bundle))
		requeue(bundle, false);
	else
		lb_outcome_refused(bundle, LB_RECORD_TOO_LARGE);
}

static void
pause_partition(struct lb_bundle *refused)
{
	struct lb_partition *partition = refused->partition;
	struct lb_producer *producer = partition->topic->producer;

	producer->refused_bundles += !refused->waits_for_space;
	refused->waits_for_space = true;
	requeue(refused, true);
	partition->paused = true;
	partition->topic->refresh_ns = 0;
	if (producer->resume_ns == 0)
		producer->resume_ns = producer->stopwatch.counted_ns + SENDER_PAUSE_TICKS * producer->stopwatch.tick_ns;
}

static void
come_back(struct lb_bundle *bundle, const struct lb_error *error)
{
	struct lb_producer *producer = bundle->partition->topic->producer;
	bool sent = error->code == LB_OUTCOME_UNKNOWN;

	if (sent && !producer->options.at_least_once) {
		/* Ack none promises no more than that it was sent. */
		if (producer->options.ack == LB_ACK_NONE)
			lb_outcome_acknowledged(bundle, -1);
		else
			lb_outcome_failed(bundle, LB_OUTCOME_UNKNOWN, lb_operation_reason(error));
		return;
	}
	requeue(bundle, sent);
}

static void
on_answer(void *context, const struct lb_answer *answer, const struct lb_error *error)
{
	struct lb_bundle *bundle = context;
	struct lb_partition *partition = bundle->partition;
	struct lb_link *link = partition->link;

	bundle->in_flight = false;
	partition->in_flight--;
	link->in_flight--;
	if (error == NULL) {
		link->silent = false;
		lb_backoff_worked(&link->backoff);
		lb_flow_note_answer(bundle);
	}
	if (bundle->settled) {
		link->given_up--;
		if (bundle->delivered)
			lb_outcome_recycle(link->producer, bundle);
	} else if (error == NULL && link->producer->waits_for_space && answer->error_code == LB_STORAGE_FAILURE) {
		pause_partition(bundle);
	} else if (error == NULL && answer != NULL && answer->error_code == LB_RECORD_TOO_LARGE && partition->in_flight == 0) {
		retry_in_halves(bundle);
	} else if (error == NULL) {
		take_answer(bundle, answer);
	} else if (error->code == LB_RECORD_TOO_LARGE) {
		retry_in_halves(bundle);
	} else {
		come_back(bundle, error);
	}
	lb_groups_schedule(partition);
}

/* ---- sending ---- */

/* The limit was higher when the bundle was filled: see may_join in topic.c. */
static bool
exceeds_limit(const struct lb_bundle *bundle)
{
	const struct lb_topic *topic = bundle->partition->topic;

	return codec_may_write(topic->max_record_bytes) &&
	    bundle->frame_bytes - topic->head_bytes - LB_LENGTH_BYTES > topic->max_record_bytes;
}

/* The partition whose turn it is sends a bundle and stands at the end again. */
static bool
send_next(struct lb_link *link, int64_t now_ns)
{
	struct lb_partition *partition = TAILQ_FIRST(&link->ready);
	struct lb_bundle *bundle = partition->unsent;
	enum lb_frame_kind kind = lb_link_frame_kind(link);
	enum lb_ack ack = link->producer->options.ack;

	/* The broker has reported that this client may not write. Ack none would hide the refusal. */
	if (ack == LB_ACK_NONE && !codec_may_write(partition->topic->max_record_bytes)) {
		ack = LB_ACK_WRITTEN;
		kind = LB_FRAME_PRODUCE;
	}
	if (partition->growing == bundle) {
		partition->growing = NULL;
		partition->expected_bytes = bundle->frame_bytes;
	}
	while (exceeds_limit(bundle) && halve_bundle(bundle))
		continue;
	lb_bundle_seal(bundle, partition->topic->name, partition->number, ack);
	/* Its time is ours to watch: an answer that is late is known for one. */
	if (lb_connection_submit_frame(link->connection, kind, bundle->frame, bundle->frame_bytes, INT_MAX, on_answer, bundle,
	    NULL) != LB_OK)
		return false;
	/* The answer to METADATA confirms the requests with ack none before it. */
	if (kind == LB_FRAME_UNCONFIRMED || (kind == LB_FRAME_PRODUCE && now_ns >= partition->topic->refresh_ns))
		link->ask_next = partition->topic;
	bundle->in_flight = true;
	partition->in_flight++;
	link->in_flight++;
	partition->unsent = TAILQ_NEXT(bundle, of_partition);
	lb_groups_unschedule(partition);
	lb_groups_schedule(partition);
	return true;
}

/* The connection has already completed the requests before this one. */
static void
on_confirmation(void *context, const struct lb_answer *answer, const struct lb_error *error)
{
	struct lb_link *link = context;

	(void)answer;
	(void)error;
	link->asking--;
}

/* Asks for no topic if the answer serves only as a confirmation. */
static bool
ask_metadata(struct lb_link *link, int64_t now_ns)
{
	size_t bytes = sizeof(link->confirmation);

	if (now_ns >= link->ask_next->refresh_ns || lb_link_frame_kind(link) != LB_FRAME_UNCONFIRMED)
		return lb_groups_ask(link, link->ask_next);
	lb_put_empty_metadata(link->confirmation);
	if (lb_connection_submit_frame(link->connection, LB_FRAME_QUESTION, link->confirmation, bytes, INT_MAX, on_confirmation,
	    link, NULL) != LB_OK)
		return false;
	link->asking++;
	return true;
}

static bool
send_some(struct lb_link *link, int64_t now_ns)
{
	bool any = false;

	while (!TAILQ_EMPTY(&link->ready) && lb_link_usable(link, now_ns) && send_next(link, now_ns))
		any = true;
	if (link->ask_next != NULL && link->asking == 0 && ask_metadata(link, now_ns)) {
		link->ask_next = NULL;
		any = true;
	}
	return any;
}

void
lb_sender_send(struct lb_link *link, int64_t now_ns)
{
	/* Answers that come meanwhile make room for more. */
	while (send_some(link, now_ns))
		lb_link_process(link, now_ns);
}

/* ---- time ---- */

static void
give_up(struct lb_bundle *bundle)
{
	struct lb_partition *partition = bundle->partition;
	struct lb_link *link = partition->link;
	int timeout_ms = link->producer->options.delivery_timeout_ms;
	char reason[LB_ERROR_TEXT_BYTES / 2];

	if (bundle->in_flight) {
		link->silent = true;
		link->given_up++;
	}
	snprintf(reason, sizeof(reason), "%.130s: %s within %d ms", link->producer->address,
	    bundle->in_flight ? "no answer" : "not sent", timeout_ms);
	if (bundle->in_flight || bundle->maybe_sent)
		lb_outcome_failed(bundle, LB_OUTCOME_UNKNOWN, reason);
	else if (link->connection == NULL && link->failure.code == LB_CANNOT_CONNECT)
		lb_outcome_failed(bundle, LB_CANNOT_CONNECT, link->failure.text);
	else
		lb_outcome_failed(bundle, LB_TIMED_OUT, reason);
	lb_groups_schedule(partition);
}

static void
resume_partitions(struct lb_producer *producer)
{
	producer->resume_ns = 0;
	for (struct lb_topic *topic = producer->topics; topic != NULL; topic = topic->next) {
		for (int32_t i = 0; i < topic->partition_count; i++) {
			topic->partitions[i].paused = false;
			lb_groups_schedule(&topic->partitions[i]);
		}
	}
}

void
lb_sender_expire(struct lb_producer *producer, int64_t now_ns)
{
	int64_t waited_ns = lb_stopwatch_read(&producer->stopwatch, now_ns);
	struct lb_bundle *bundle, *next;

	if (producer->resume_ns != 0 && waited_ns >= producer->resume_ns)
		resume_partitions(producer);
	lb_flow_watch_links(producer);
	for (bundle = TAILQ_FIRST(&producer->by_age); bundle != NULL && waited_ns >= bundle->expires_ns; bundle = next) {
		next = TAILQ_NEXT(bundle, by_age);
		if (waited_ns >= lb_flow_deadline_ns(bundle))
			give_up(bundle);
	}
	for (struct lb_link *link = producer->links; link != NULL; link = link->next) {
		if (link->silent && link->given_up == link->in_flight)
			lb_link_give_up(link, now_ns);
		lb_link_replace_mute(link, now_ns);
	}
}
