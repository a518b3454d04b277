/*
 * The threaded producer's thread: opens the topic, passes queued records to an ordinary producer and reports their outcomes.
 * Any callback may stop it; after that, `producer` and `probe` are NULL and the queue stays empty.
 */
#include "client/lib/producer/threaded_loop.h"

#include <poll.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/param.h>

#include "client/lib/error.h"
#include "client/lib/producer/producer_state.h"
#include "client/lib/producer/topic.h"
#include "client/lib/source.h"
#include "common/clock.h"

static void
complete_record(void *context, const struct lb_receipt *receipt, const struct lb_error *error)
{
	struct lb_pending *record = context;
	struct lb_threaded *t = record->owner;

	t->producer_full = false;
	if (error != NULL && t->first_failure.code == LB_OK)
		t->first_failure = *error;
	/* Release the record's memory quota first, so that the callback can use it. A flush still waits for the callback. */
	pthread_mutex_lock(&t->mutex);
	t->held_bytes -= lb_pending_bytes(record);
	if (error == NULL)
		t->totals.acknowledged++;
	else if (error->code == LB_OUTCOME_UNKNOWN)
		t->totals.unknown++;
	else if (error->code > 0)
		t->totals.refused++;
	else
		t->totals.not_sent++;
	if (error != NULL && record->done == NULL && t->unreported.code == LB_OK)
		t->unreported = *error;
	if (record->done != NULL) {
		pthread_mutex_unlock(&t->mutex);
		record->done(record->context, receipt, error);
		pthread_mutex_lock(&t->mutex);
	}
	TAILQ_REMOVE(&t->outstanding, record, by_age);
	pthread_mutex_unlock(&t->mutex);
	free(record);
}

static void
fail_first_queued(struct lb_threaded *t, const struct lb_error *error)
{
	struct lb_pending *record = STAILQ_FIRST(&t->queue);
	struct lb_receipt receipt = { t->topic_name, record->partition, -1, 1 };

	STAILQ_REMOVE_HEAD(&t->queue, in_queue);
	complete_record(record, &receipt, error);
}

/* If the producer limits silence, progress restarts the timeout. */
static int64_t
extend_deadline(const struct lb_threaded *t, int64_t deadline_ns, int timeout_ms)
{
	return MAX(deadline_ns, t->progress_ns + (int64_t)timeout_ms * CLOCK_NS_PER_MS);
}

static int64_t
queue_deadline_ns(const struct lb_threaded *t)
{
	return extend_deadline(t, STAILQ_FIRST(&t->queue)->deadline_ns, t->options.delivery_timeout_ms);
}

/* Fails the queued records whose deadline is not after `until_ns`. */
static void
fail_queued(struct lb_threaded *t, int64_t until_ns, int code, const char *reason)
{
	struct lb_error error;

	while (!STAILQ_EMPTY(&t->queue) && queue_deadline_ns(t) <= until_ns) {
		lb_error_set(&error, code, t->topic_name, STAILQ_FIRST(&t->queue)->partition, -1,
		    "a record for %s was not sent %s (%s)", t->topic_name, reason,
		    t->obstacle.code != LB_OK ? t->obstacle.text : t->address);
		fail_first_queued(t, &error);
	}
}

static struct lb_threaded_orders
take_incoming(struct lb_threaded *t)
{
	struct lb_threaded_orders orders;

	pthread_mutex_lock(&t->mutex);
	STAILQ_CONCAT(&t->queue, &t->incoming);
	orders = t->orders;
	pthread_mutex_unlock(&t->mutex);
	return orders;
}

static void
note_probe_result(void *context, struct lb_metadata *metadata, const struct lb_error *error)
{
	struct lb_threaded *t = context;

	t->probe_done = true;
	if (error == NULL)
		t->obstacle.code = lb_topic_add(&t->topic, t->producer, lb_metadata_find(metadata, t->topic_name), &t->obstacle);
	else if (error->code != LB_CLOSED)
		t->obstacle = *error;
	lb_metadata_free(metadata);
}

static void
end_probe(struct lb_threaded *t)
{
	lb_connection_free(t->probe);
	t->probe = NULL;
	t->probe_done = false;
}

/* Takes the next step toward an open topic. Begins an attempt only while records wait. */
static void
open_topic(struct lb_threaded *t)
{
	const char *name = t->topic_name;

	if (t->probe != NULL)
		lb_source_process(lb_connection_source(t->probe));
	else if (!STAILQ_EMPTY(&t->queue) && clock_now_ns() >= t->backoff.due_ns)
		t->probe_done = lb_connection_open(&t->probe, t->address, NULL, &t->obstacle) != LB_OK ||
		    lb_connection_submit_describe(t->probe, &name, 1, note_probe_result, t, &t->obstacle) != LB_OK;
	lb_connection_limit_silence(t->probe);
	if (!t->probe_done)
		return;
	end_probe(t);
	if (t->topic != NULL)
		return;
	lb_backoff_failed(&t->backoff, clock_now_ns());
	while ((t->obstacle.code == LB_UNKNOWN_TOPIC_OR_PARTITION || t->obstacle.code == LB_ACCESS_DENIED) &&
	    !STAILQ_EMPTY(&t->queue))
		fail_first_queued(t, &t->obstacle);
}

static enum lb_code
send_record(struct lb_topic *topic, struct lb_pending *record, struct lb_error *error)
{
	int32_t partition = record->partition;
	enum lb_code code;

	if (record->has_key)
		partition = lb_partition_of_key(record->data + record->bytes, record->key_bytes, lb_topic_partition_count(topic));
	if (partition == LB_ANY_PARTITION)
		code = lb_topic_send(topic, NULL, 0, record->data, record->bytes, complete_record, record, error);
	else
		code = lb_topic_send_to(topic, partition, record->data, record->bytes, complete_record, record, error);
	/*
	 * Replace LB_INVALID_ARGUMENT. lb_threaded_close returns the first failure, and there this code means that nothing was
	 * freed.
	 */
	if (code == LB_INVALID_ARGUMENT)
		error->code = partition >= lb_topic_partition_count(topic) ? LB_UNKNOWN_TOPIC_OR_PARTITION : LB_RECORD_TOO_LARGE;
	return code;
}

static void
send_queued(struct lb_threaded *t)
{
	struct lb_error error;

	while (t->topic != NULL && !t->producer_full && !STAILQ_EMPTY(&t->queue)) {
		enum lb_code code = send_record(t->topic, STAILQ_FIRST(&t->queue), &error);

		if (code == LB_OK) {
			t->handed_number = STAILQ_FIRST(&t->queue)->number;
			STAILQ_REMOVE_HEAD(&t->queue, in_queue);
		} else if (code == LB_WOULD_BLOCK) {
			t->producer_full = true;
		} else {
			fail_first_queued(t, &error);
		}
	}
}

static void
run_turn(struct lb_threaded *t, uint64_t flush_number)
{
	if (t->topic == NULL)
		open_topic(t);
	else
		lb_source_process(lb_producer_source(t->producer));
	send_queued(t);
	if (t->producer != NULL)
		t->progress_ns = t->producer->progress_ns;
	fail_queued(t, clock_now_ns(), t->obstacle.code == LB_CANNOT_CONNECT ? LB_CANNOT_CONNECT : LB_TIMED_OUT,
	    "within delivery_timeout_ms");
	if (t->producer != NULL && t->flushed_number < flush_number) {
		t->flushed_number = t->handed_number;
		lb_producer_flush(t->producer, 0, NULL);
	}
	pthread_cond_broadcast(&t->progress);
}

/* Returns the time until the queue needs a turn, or -1 if it is empty. */
static int
queue_timeout_ms(const struct lb_threaded *t)
{
	int64_t due_ns;

	if (STAILQ_EMPTY(&t->queue))
		return -1;
	if (t->topic != NULL && !t->producer_full)
		return 0;
	due_ns = queue_deadline_ns(t);
	if (t->topic == NULL && t->probe == NULL && t->backoff.due_ns < due_ns)
		due_ns = t->backoff.due_ns;
	return lb_wait_ms(due_ns, clock_now_ns());
}

static void
wait_for_work(struct lb_threaded *t, int limit_ms)
{
	struct lb_source *source = t->probe != NULL ? lb_connection_source(t->probe) : lb_producer_source(t->producer);
	struct lb_wants wants = lb_source_wants(source);
	struct pollfd fds[] = { { .fd = t->wake_fd, .events = POLLIN }, { .fd = wants.fd, .events = wants.events } };
	eventfd_t count;

	poll(fds, 2, lb_wait_sooner_ms(wants.timeout_ms, lb_wait_sooner_ms(limit_ms, queue_timeout_ms(t))));
	if (fds[0].revents != 0)
		eventfd_read(t->wake_fd, &count);
}

void
lb_threaded_loop_stop(struct lb_threaded *t, enum lb_code code)
{
	struct lb_producer *producer = t->producer;

	t->producer = NULL;
	lb_producer_free(producer);
	end_probe(t);
	take_incoming(t);
	fail_queued(t, INT64_MAX, code, "before the producer was closed");
}

void
lb_threaded_loop_run(struct lb_threaded *t)
{
	struct lb_threaded_orders orders;

	lb_backoff_init(&t->backoff, (uint64_t)clock_now_ns());
	while ((orders = take_incoming(t)).phase != LB_THREADED_FREEING) {
		int left_ms = -1;

		if (orders.limits_silence)
			lb_producer_limit_silence(t->producer);
		run_turn(t, orders.flush_number);
		if (t->producer == NULL)
			return;
		if (orders.phase == LB_THREADED_CLOSING)
			left_ms = lb_wait_ms(extend_deadline(t, orders.close_deadline_ns, orders.close_timeout_ms), clock_now_ns());
		if (left_ms == 0 || (left_ms > 0 && STAILQ_EMPTY(&t->queue))) {
			int timeout_ms = orders.limits_silence && left_ms > 0 ? orders.close_timeout_ms : left_ms;

			lb_producer_close(t->producer, timeout_ms, NULL, t->first_failure.code == LB_OK ? &t->first_failure : NULL);
			t->producer = NULL;
			break;
		}
		wait_for_work(t, left_ms);
	}
	lb_threaded_loop_stop(t, orders.phase == LB_THREADED_CLOSING ? LB_TIMED_OUT : LB_CLOSED);
}
