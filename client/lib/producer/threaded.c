/* The threaded producer's public functions. They run in the callers' threads; see threaded_loop.h. */
#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "client/lib/error.h"
#include "client/lib/producer/outcome.h"
#include "client/lib/producer/threaded_loop.h"
#include "common/clock.h"

static int64_t
deadline_after(int ms)
{
	return clock_now_ns() + (int64_t)ms * CLOCK_NS_PER_MS;
}

static bool
is_in_callback(const struct lb_threaded *t)
{
	return pthread_equal(pthread_self(), t->thread) != 0;
}

static enum lb_code
refuse_call(struct lb_error *error, const char *reason)
{
	lb_error_set(error, LB_INVALID_ARGUMENT, NULL, -1, -1, "threaded producer: %s", reason);
	return LB_INVALID_ARGUMENT;
}

/* Takes no lock: after a fork, the mutex may be locked forever. */
static enum lb_code
check_call(const struct lb_threaded *t, int timeout_ms, struct lb_error *error)
{
	if (t == NULL)
		return refuse_call(error, "the pointer is NULL");
	if (t->pid != getpid())
		return refuse_call(error, "its thread does not survive a fork; open another one in the child");
	return timeout_ms < 0 ? refuse_call(error, "timeout_ms is negative") : LB_OK;
}

/* Releases the mutex while it waits. Returns false when the deadline has passed, and at once inside a callback. */
static bool
wait_for_progress(struct lb_threaded *t, int64_t deadline_ns)
{
	struct timespec until = { .tv_sec = deadline_ns / CLOCK_NS_PER_S, .tv_nsec = deadline_ns % CLOCK_NS_PER_S };

	if (is_in_callback(t) || clock_now_ns() >= deadline_ns)
		return false;
	pthread_cond_timedwait(&t->progress, &t->mutex, &until);
	return true;
}

static void
release_state(struct lb_threaded *t)
{
	lb_producer_free(t->producer);
	if (t->wake_fd >= 0)
		close(t->wake_fd);
	pthread_cond_destroy(&t->progress);
	pthread_mutex_destroy(&t->mutex);
	free(t->address);
	free(t);
}

static void *
run_thread(void *context)
{
	struct lb_threaded *t = context;

	pthread_setname_np(pthread_self(), "lb-producer");
	lb_threaded_loop_run(t);
	if (t->detached)
		release_state(t);
	return NULL;
}

/* Returns 0 or an errno. */
static int
start_thread(struct lb_threaded *t, const char *address)
{
	/* A crash in a callback must still reach the program's handler. */
	static const int faults[] = { SIGBUS, SIGFPE, SIGILL, SIGSEGV, SIGSYS, SIGTRAP };
	sigset_t blocked, saved;
	int result;

	if ((t->address = strdup(address)) == NULL || (t->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) < 0)
		return errno;
	sigfillset(&blocked);
	for (size_t i = 0; i < sizeof(faults) / sizeof(faults[0]); i++)
		sigdelset(&blocked, faults[i]);
	pthread_sigmask(SIG_BLOCK, &blocked, &saved);
	result = pthread_create(&t->thread, NULL, run_thread, t);
	pthread_sigmask(SIG_SETMASK, &saved, NULL);
	return result;
}

static struct lb_threaded *
make_state(const char *topic, const struct lb_producer_options *options)
{
	struct lb_threaded *t = calloc(1, sizeof(*t));
	pthread_condattr_t monotonic;

	if (t == NULL)
		return NULL;
	memcpy(t->topic_name, topic, strlen(topic) + 1);
	t->options = options != NULL ? *options : lb_producer_defaults();
	t->pid = getpid();
	t->wake_fd = -1;
	TAILQ_INIT(&t->outstanding);
	STAILQ_INIT(&t->incoming);
	STAILQ_INIT(&t->queue);
	pthread_mutex_init(&t->mutex, NULL);
	pthread_condattr_init(&monotonic);
	pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
	pthread_cond_init(&t->progress, &monotonic);
	pthread_condattr_destroy(&monotonic);
	return t;
}

enum lb_code
lb_threaded_open(struct lb_threaded **opened, const char *address, const char *topic,
    const struct lb_producer_options *options, struct lb_error *error)
{
	struct lb_threaded *t;
	enum lb_code code;
	int failure;

	*opened = NULL;
	if (!lb_topic_name_valid(topic))
		return lb_error_no_topic(error, topic);
	t = make_state(topic, options);
	if (t == NULL)
		return lb_error_set(error, LB_NO_MEMORY, topic, -1, -1, "no memory for a producer");
	code = lb_producer_open(&t->producer, address, options, error);
	if (code == LB_OK && (failure = start_thread(t, address)) != 0)
		code = lb_error_set(error, LB_NO_MEMORY, topic, -1, -1, "cannot start a producer's thread: %s", strerror(failure));
	if (code == LB_OK)
		*opened = t;
	else
		release_state(t);
	return code;
}

void
lb_threaded_limit_silence(struct lb_threaded *t)
{
	if (check_call(t, 0, NULL) != LB_OK)
		return;
	pthread_mutex_lock(&t->mutex);
	t->orders.limits_silence = true;
	eventfd_write(t->wake_fd, 1);
	pthread_mutex_unlock(&t->mutex);
}

/* Call with the mutex held. An empty producer has room for any record. */
static enum lb_code
wait_for_room(struct lb_threaded *t, size_t bytes, int64_t deadline_ns, struct lb_error *error)
{
	if (t->orders.phase != LB_THREADED_RUNNING)
		return lb_error_set(error, LB_CLOSED, t->topic_name, -1, -1, "the producer is being closed");
	while (t->held_bytes > 0 && t->held_bytes + bytes > t->options.memory_bytes) {
		if (!wait_for_progress(t, deadline_ns))
			return lb_error_set(error, LB_WOULD_BLOCK, t->topic_name, -1, -1,
			    "%s: outstanding records take %zu of %zu bytes; retry later or raise memory_bytes",
			    t->topic_name, t->held_bytes, t->options.memory_bytes);
	}
	return LB_OK;
}

/* Takes ownership of the record, also on failure. */
static enum lb_code
queue_record(struct lb_threaded *t, struct lb_pending *record, int64_t deadline_ns, struct lb_error *error)
{
	enum lb_code code;

	pthread_mutex_lock(&t->mutex);
	code = wait_for_room(t, lb_pending_bytes(record), deadline_ns, error);
	if (code == LB_OK) {
		record->owner = t;
		record->number = ++t->totals.accepted;
		record->deadline_ns = deadline_after(t->options.delivery_timeout_ms);
		t->held_bytes += lb_pending_bytes(record);
		if (STAILQ_EMPTY(&t->incoming))
			eventfd_write(t->wake_fd, 1);
		STAILQ_INSERT_TAIL(&t->incoming, record, in_queue);
		TAILQ_INSERT_TAIL(&t->outstanding, record, by_age);
	}
	pthread_mutex_unlock(&t->mutex);
	if (code != LB_OK)
		free(record);
	return code;
}

static enum lb_code
send_copy(struct lb_threaded *t, const struct lb_pending *head, const void *key, const void *payload, int timeout_ms,
    struct lb_error *error)
{
	struct lb_pending *record;

	if (check_call(t, timeout_ms, error) != LB_OK)
		return LB_INVALID_ARGUMENT;
	if (payload == NULL || head->bytes == 0)
		return refuse_call(error, "the record is empty");
	if (head->bytes > LB_FRAME_MAX_BYTES || head->key_bytes > LB_FRAME_MAX_BYTES)
		return refuse_call(error, "the record or its key is larger than LB_FRAME_MAX_BYTES");
	record = malloc(lb_pending_bytes(head));
	if (record == NULL)
		return lb_error_set(error, LB_NO_MEMORY, t->topic_name, -1, -1, "no memory for a record of %zu bytes", head->bytes);
	*record = *head;
	record->has_key = key != NULL;
	memcpy(record->data, payload, head->bytes);
	if (key != NULL)
		memcpy(record->data + head->bytes, key, head->key_bytes);
	return queue_record(t, record, deadline_after(timeout_ms), error);
}

enum lb_code
lb_threaded_send(struct lb_threaded *t, const void *key, size_t key_bytes, const void *payload, size_t bytes,
    int timeout_ms, lb_receipt_cb *done, void *context, struct lb_error *error)
{
	struct lb_pending head = { .done = done, .context = context, .partition = LB_ANY_PARTITION, .bytes = bytes,
		.key_bytes = key != NULL ? key_bytes : 0 };

	return send_copy(t, &head, key, payload, timeout_ms, error);
}

enum lb_code
lb_threaded_send_to(struct lb_threaded *t, int32_t partition, const void *payload, size_t bytes, int timeout_ms,
    lb_receipt_cb *done, void *context, struct lb_error *error)
{
	struct lb_pending head = { .done = done, .context = context, .partition = partition, .bytes = bytes };

	if (partition < 0)
		return refuse_call(error, "the partition is negative");
	return send_copy(t, &head, NULL, payload, timeout_ms, error);
}

enum lb_code
lb_threaded_flush(struct lb_threaded *t, int timeout_ms, struct lb_error *error)
{
	int64_t deadline_ns = deadline_after(timeout_ms);
	enum lb_code code = check_call(t, timeout_ms, error);
	uint64_t number;

	if (code != LB_OK)
		return code;
	if (is_in_callback(t))
		return refuse_call(error, "a callback cannot flush it");
	pthread_mutex_lock(&t->mutex);
	number = t->orders.flush_number = t->totals.accepted;
	eventfd_write(t->wake_fd, 1);
	while (code == LB_OK && !TAILQ_EMPTY(&t->outstanding) && TAILQ_FIRST(&t->outstanding)->number <= number) {
		if (!wait_for_progress(t, deadline_ns))
			code = lb_error_set(error, LB_TIMED_OUT, t->topic_name, -1, -1,
			    "%.200s: records are outstanding after %d ms; their delivery continues", t->address, timeout_ms);
	}
	if (code == LB_OK)
		code = lb_outcome_report(&t->unreported, error);
	pthread_mutex_unlock(&t->mutex);
	return code;
}

void
lb_threaded_totals(struct lb_threaded *t, struct lb_totals *totals)
{
	*totals = (struct lb_totals){ 0 };
	if (check_call(t, 0, NULL) != LB_OK)
		return;
	pthread_mutex_lock(&t->mutex);
	*totals = t->totals;
	pthread_mutex_unlock(&t->mutex);
}

/* Returns false if an earlier call has requested the shutdown; that call releases the memory. */
static bool
order_end(struct lb_threaded *t, enum lb_threaded_phase phase, int timeout_ms)
{
	bool first;

	pthread_mutex_lock(&t->mutex);
	first = t->orders.phase == LB_THREADED_RUNNING;
	t->orders = (struct lb_threaded_orders){ phase, timeout_ms, deadline_after(timeout_ms), t->totals.accepted,
		t->orders.limits_silence };
	eventfd_write(t->wake_fd, 1);
	pthread_mutex_unlock(&t->mutex);
	return first;
}

enum lb_code
lb_threaded_close(struct lb_threaded *t, int timeout_ms, struct lb_totals *totals, struct lb_error *error)
{
	enum lb_code code;

	if (totals != NULL)
		lb_threaded_totals(t, totals);
	if (t == NULL)
		return LB_OK;
	if (check_call(t, timeout_ms, error) != LB_OK)
		return LB_INVALID_ARGUMENT;
	if (is_in_callback(t))
		return refuse_call(error, "a callback cannot close it; use lb_threaded_free");
	order_end(t, LB_THREADED_CLOSING, timeout_ms);
	pthread_join(t->thread, NULL);
	if (totals != NULL)
		*totals = t->totals;
	code = (enum lb_code)t->first_failure.code;
	if (error != NULL && code != LB_OK)
		*error = t->first_failure;
	release_state(t);
	return code;
}

void
lb_threaded_free(struct lb_threaded *t)
{
	bool first;

	if (check_call(t, 0, NULL) != LB_OK)
		return;
	first = order_end(t, LB_THREADED_FREEING, 0);
	if (!is_in_callback(t)) {
		pthread_join(t->thread, NULL);
		release_state(t);
		return;
	}
	if (first) {
		t->detached = true;
		pthread_detach(t->thread);
	}
	lb_threaded_loop_stop(t, LB_CLOSED);
}
