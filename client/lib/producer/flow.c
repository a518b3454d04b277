#include "client/lib/producer/flow.h"

#include <sys/param.h>

#include "common/clock.h"

enum {
	FLOW_FIRST_BYTES = 512 * 1024,	/* the read-ahead before the first answer */
	FLOW_RECENT_MS = 3000,
	FLOW_LINGER_MS = 100,
	FLOW_LOSSES_MAX = 1,		/* after more lost connections in a row than this, resending does not count as progress */
};

void
lb_producer_limit_silence(struct lb_producer *producer)
{
	producer->limits_silence = true;
}

/* Returns false if waiting would not make room soon: the broker is unreachable or full, or all batches have a long linger. */
bool
lb_producer_is_ahead(const struct lb_producer *producer)
{
	bool answer_due = producer->options.linger_ms <= FLOW_LINGER_MS;

	if (producer->held_bytes <= FLOW_FIRST_BYTES + producer->recent_bytes || producer->refused_bundles > 0)
		return false;
	for (const struct lb_link *link = producer->links; link != NULL; link = link->next) {
		if (!link->opened && !TAILQ_EMPTY(&link->ready) && link->backoff.wait_ns > 0)
			return false;
		answer_due |= link->in_flight > 0 || !TAILQ_EMPTY(&link->ready);
	}
	return answer_due;
}

static void
note_progress(struct lb_link *link)
{
	struct lb_producer *producer = link->producer;

	if (!producer->limits_silence)
		return;
	link->patient_until_ns = producer->stopwatch.counted_ns + producer->options.delivery_timeout_ms * (int64_t)CLOCK_NS_PER_MS;
	producer->progress_ns = producer->stopwatch.turn_ns;
}

/* recent_bytes decays over time, so at a steady rate it equals the bytes answered in FLOW_RECENT_MS. */
void
lb_flow_note_answer(const struct lb_bundle *bundle)
{
	struct lb_link *link = bundle->partition->link;
	struct lb_producer *producer = link->producer;
	int64_t now_ms = producer->stopwatch.turn_ns / CLOCK_NS_PER_MS;
	uint64_t kept_ms = (uint64_t)MAX(FLOW_RECENT_MS - (now_ms - producer->recent_ms), 0);

	producer->recent_bytes = producer->recent_bytes * kept_ms / FLOW_RECENT_MS + bundle->charged_bytes;
	producer->recent_ms = now_ms;
	link->losses = 0;
	link->to_go_bytes = 0;
	note_progress(link);
}

/* Only the oldest request counts, because the kernel of a hung broker also accepts later ones. */
void
lb_flow_watch_links(struct lb_producer *producer)
{
	if (!producer->limits_silence || producer->stopwatch.counted_ns < producer->watch_due_ns)
		return;
	producer->watch_due_ns = producer->stopwatch.counted_ns + producer->stopwatch.tick_ns;
	for (struct lb_link *link = producer->links; link != NULL; link = link->next) {
		size_t to_go_bytes = link->in_flight > 0 ? lb_connection_bytes_to_go(link->connection) : 0;

		if (link->in_flight > 0 && to_go_bytes < link->to_go_bytes && link->losses <= FLOW_LOSSES_MAX)
			note_progress(link);
		link->to_go_bytes = to_go_bytes;
	}
}

int64_t
lb_flow_deadline_ns(const struct lb_bundle *bundle)
{
	return MAX(bundle->expires_ns, bundle->partition->link->patient_until_ns);
}
