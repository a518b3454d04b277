/*
 * Subscriptions: a topic's partitions placed by its METADATA, a reader for each, turns among those that have something, what the
 * application is told and says. What follows from answers is cursor.c's, connections are reader.c's.
 */
#include "client/lib/subscription/subscription.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/param.h>
#include <unistd.h>

#include "client/lib/connection/address.h"
#include "client/lib/error.h"
#include "client/lib/logbroker-private.h"
#include "common/clock.h"

enum { EVENTS = 64 };

struct lb_subscription_options
lb_subscription_defaults(void)
{
	return (struct lb_subscription_options){ .start = LB_START_EARLIEST, .stop = LB_STOP_NEVER, .on_gap = LB_GAP_FAIL,
		.max_bytes = 1024 * 1024, .max_bytes_limit = LB_FETCH_MAX_BYTES, .max_wait_ms = 30000, .min_bytes = 1,
		.timeout_ms = 5000, .give_up_ms = -1 };
}

/* ---- the source ---- */

/* Something to tell the application now? With lb_subscription_next it asks for itself. */
static bool
may_deliver(const struct lb_subscription *subscription)
{
	return subscription->options.handler != NULL && !subscription->paused && !subscription->stopped;
}

static bool
may_ask(const struct lb_subscription *subscription)
{
	return !subscription->paused && !subscription->stopped;
}

static int64_t
next_turn_ns(const struct lb_subscription *subscription)
{
	const struct lb_reader_setting *setting = &subscription->setting;
	int64_t due_ns = alarm_next_ns(&setting->alarms);

	if (!TAILQ_EMPTY(&setting->queues[LB_QUEUE_DUE]) || (may_deliver(subscription) && lb_turns_any(subscription)))
		return 0;
	if (!may_ask(subscription))
		return due_ns;
	return TAILQ_EMPTY(&setting->queues[LB_QUEUE_POSTPONED]) ? MIN(due_ns, lb_reader_borrowers_due_ns(setting)) : 0;
}

static struct lb_wants
wants(const struct lb_source *source)
{
	const struct lb_subscription *subscription = (const struct lb_subscription *)source;
	struct lb_wants wanted = { .fd = subscription->setting.epoll_fd, .events = POLLIN, .timeout_ms = -1 };
	int64_t due_ns = next_turn_ns(subscription);

	if (due_ns < INT64_MAX)
		wanted.timeout_ms = lb_wait_ms(due_ns, clock_now_ns());
	return wanted;
}

static void
collect_due_readers(struct lb_subscription *subscription, int64_t now_ns)
{
	struct lb_reader_setting *setting = &subscription->setting;
	struct epoll_event events[EVENTS];
	int count = epoll_wait(setting->epoll_fd, events, EVENTS, 0);
	struct lb_reader *reader;

	for (int i = 0; i < count; i++) {
		reader = events[i].data.ptr;
		reader->ready = true;
		lb_reader_set_queued(reader, LB_QUEUE_DUE, true);
	}
	while ((reader = (struct lb_reader *)alarm_take_due(&setting->alarms, now_ns)) != NULL)
		lb_reader_set_queued(reader, LB_QUEUE_DUE, true);
	if (may_ask(subscription))
		TAILQ_FOREACH(reader, &setting->queues[LB_QUEUE_POSTPONED], links[LB_QUEUE_POSTPONED])
			lb_reader_set_queued(reader, LB_QUEUE_DUE, true);
}

/* All that does not wait. What was asked for first of all is METADATA: with it the partitions get their places. */
static void
turn(struct lb_subscription *subscription)
{
	struct lb_reader_list *due = &subscription->setting.queues[LB_QUEUE_DUE];
	int64_t now_ns = clock_now_ns();
	struct lb_reader *reader;

	collect_due_readers(subscription, now_ns);
	TAILQ_FOREACH(reader, due, links[LB_QUEUE_DUE]) {
		lb_reader_process(reader, now_ns);
		if (reader->metadata != NULL)
			lb_placing_take(subscription, reader);
		if (lb_source_gone(&subscription->source))
			return;
	}
	now_ns = clock_now_ns();
	while ((reader = TAILQ_FIRST(due)) != NULL) {
		lb_reader_set_queued(reader, LB_QUEUE_DUE, false);
		lb_reader_work(reader, may_ask(subscription), now_ns);
	}
	if (may_ask(subscription))
		lb_reader_serve_borrowers(&subscription->setting, now_ns);
}

static void
process(struct lb_source *source)
{
	struct lb_subscription *subscription = (struct lb_subscription *)source;

	turn(subscription);
	subscription->left_ns = clock_now_ns();
	/* As many as there are partitions: each gets its turn before sockets are looked at again. */
	for (size_t i = subscription->reader_count; i > 0; i--) {
		if (lb_source_gone(source) || !may_deliver(subscription) || !lb_turns_deliver(subscription))
			break;
	}
	lb_turns_resume(subscription);
}

static void
release(struct lb_source *source)
{
	struct lb_subscription *subscription = (struct lb_subscription *)source;

	for (size_t i = 0; i < subscription->reader_count; i++) {
		lb_reader_free(subscription->readers[i]);
		free(subscription->readers[i]);
	}
	free(subscription->readers);
	lb_budget_free_spares(&subscription->setting.budget.spares);
	if (subscription->setting.epoll_fd >= 0)
		close(subscription->setting.epoll_fd);
	free((void *)subscription->setting.address);
	free((void *)subscription->setting.topic);
	free((void *)subscription->options.partitions);
	free(subscription);
}

static const struct lb_source_kind subscription_kind = { wants, process, release };

struct lb_source *
lb_subscription_source(struct lb_subscription *subscription)
{
	return subscription != NULL ? &subscription->source : NULL;
}

/* ---- opening ---- */

static enum lb_code
refuse_null(const char *function, struct lb_error *error)
{
	return lb_error_set(error, LB_INVALID_ARGUMENT, NULL, -1, -1, "%s: a required argument is NULL", function);
}

static const char *
wrong_partitions(const struct lb_subscription_options *options)
{
	if ((options->partitions == NULL) != (options->partition_count == 0))
		return "partitions and partition_count: either both or none";
	for (size_t i = 0; i < options->partition_count; i++) {
		if (options->partitions[i] < 0)
			return "partitions: a number is negative";
		for (size_t j = 0; j < i; j++)
			if (options->partitions[i] == options->partitions[j])
				return "partitions: a number is listed twice";
	}
	return NULL;
}

/* NULL, or what is wrong. */
static const char *
wrong_options(const struct lb_subscription_options *options)
{
	if (options->start < LB_START_EARLIEST || options->start > LB_START_BEFORE_END || options->start_offset < 0)
		return "start, start_offset: unknown, or negative";
	if (options->stop < LB_STOP_NEVER || options->stop > LB_STOP_AT_OFFSET || options->stop_offset < 0)
		return "stop, stop_offset: unknown, or negative";
	if (options->on_gap < LB_GAP_FAIL || options->on_gap > LB_GAP_LATEST)
		return "on_gap: unknown";
	if (options->max_bytes < 1 || options->max_bytes_limit < options->max_bytes)
		return "max_bytes must be at least 1, max_bytes_limit at least that";
	if (options->min_bytes < 0 || options->min_bytes > options->max_bytes || options->max_wait_ms < 0)
		return "min_bytes must be 0 to max_bytes, max_wait_ms at least 0";
	if (options->timeout_ms < 1 || options->max_wait_ms > INT32_MAX - options->timeout_ms)
		return "timeout_ms must be at least 1, and with max_wait_ms below 2^31";
	return wrong_partitions(options);
}

/* What the broker would clamp anyway. */
static int32_t
clamp_bytes(int32_t bytes)
{
	return bytes < LB_FETCH_MAX_BYTES ? bytes : LB_FETCH_MAX_BYTES;
}

/* 0, or -1: no memory, no descriptor. */
static int
copy_options(struct lb_subscription *subscription, const char *address, const char *topic,
    const struct lb_subscription_options *options)
{
	size_t bytes = options->partition_count * sizeof(options->partitions[0]);

	subscription->options = *options;
	subscription->options.partitions = NULL;
	subscription->options.max_bytes = clamp_bytes(options->max_bytes);
	subscription->options.max_bytes_limit = clamp_bytes(options->max_bytes_limit);
	subscription->options.min_bytes = clamp_bytes(options->min_bytes);
	subscription->setting = (struct lb_reader_setting){ .address = strdup(address), .topic = strdup(topic),
		.options = &subscription->options, .epoll_fd = epoll_create1(EPOLL_CLOEXEC),
		.budget.half_bytes = LB_SUBSCRIPTION_MEMORY_DEFAULT_BYTES / 2 };
	for (int queue = 0; queue < LB_QUEUES; queue++)
		TAILQ_INIT(&subscription->setting.queues[queue]);
	if (subscription->setting.address == NULL || subscription->setting.topic == NULL || subscription->setting.epoll_fd < 0)
		return -1;
	if (bytes == 0)
		return 0;
	subscription->options.partitions = malloc(bytes);
	if (subscription->options.partitions == NULL)
		return -1;
	memcpy((void *)subscription->options.partitions, options->partitions, bytes);
	return 0;
}

static struct lb_subscription *
subscription_new(const char *address, const char *topic, const struct lb_subscription_options *options)
{
	struct lb_subscription *subscription = calloc(1, sizeof(*subscription));

	if (subscription == NULL)
		return NULL;
	lb_source_init(&subscription->source, &subscription_kind);
	if (copy_options(subscription, address, topic, options) != 0 || lb_placing_add(subscription, -1) == NULL) {
		release(&subscription->source);
		return NULL;
	}
	return subscription;
}

enum lb_code
lb_subscription_open(struct lb_subscription **subscription, const char *address, const char *topic,
    const struct lb_subscription_options *options, struct lb_error *error)
{
	struct lb_subscription_options defaults = lb_subscription_defaults();
	struct lb_subscription *new;
	const char *wrong;
	enum lb_code code;

	if (subscription == NULL)
		return refuse_null(__func__, error);
	*subscription = NULL;
	if (options == NULL)
		options = &defaults;
	if (lb_address_check(address, error) != LB_OK)
		return LB_INVALID_ARGUMENT;
	if (!lb_topic_name_valid(topic))
		return lb_error_no_topic(error, topic);
	wrong = wrong_options(options);
	if (wrong != NULL)
		return lb_error_set(error, LB_INVALID_ARGUMENT, NULL, -1, -1, "%s", wrong);
	new = subscription_new(address, topic, options);
	if (new == NULL)
		return lb_error_set(error, LB_NO_MEMORY, topic, -1, -1, "%s: cannot subscribe: %s", topic, strerror(errno));
	code = lb_reader_connect(new->readers[0], clock_now_ns(), error);
	if (code != LB_OK) {
		release(&new->source);
		return code;
	}
	if (options->start == LB_START_LATEST)
		lb_placing_await_ends(new);
	lb_reader_set_queued(new->readers[0], LB_QUEUE_DUE, true);
	new->left_ns = clock_now_ns();
	*subscription = new;
	return LB_OK;
}

void
lb_subscription_free(struct lb_subscription *subscription)
{
	if (subscription == NULL || lb_source_gone(&subscription->source))
		return;
	for (size_t i = 0; i < subscription->reader_count; i++)
		lb_reader_close(subscription->readers[i]);
	lb_source_free(&subscription->source);
}

/* ---- what the application says ---- */

/* NULL: no such partition is subscribed to. */
static struct lb_reader *
find_reader(const struct lb_subscription *subscription, int32_t partition)
{
	if (subscription == NULL || !subscription->placed || partition < 0)
		return NULL;
	if (subscription->options.partitions == NULL)
		return (size_t)partition < subscription->reader_count ? subscription->readers[partition] : NULL;
	for (size_t i = 0; i < subscription->reader_count; i++)
		if (subscription->options.partitions[i] == partition)
			return subscription->readers[i];
	return NULL;
}

int64_t
lb_subscription_position(const struct lb_subscription *subscription, int32_t partition)
{
	const struct lb_reader *reader = find_reader(subscription, partition);

	return reader != NULL ? lb_reader_position(reader, reader == subscription->out) : -1;
}

int64_t
lb_subscription_skipped(const struct lb_subscription *subscription, int32_t partition)
{
	const struct lb_reader *reader = find_reader(subscription, partition);

	return reader != NULL ? reader->cursor.skipped : -1;
}

enum lb_code
lb_subscription_seek(struct lb_subscription *subscription, int32_t partition, int64_t offset, struct lb_error *error)
{
	struct lb_reader *reader = find_reader(subscription, partition);
	const char *topic;
	bool known;

	if (subscription == NULL)
		return refuse_null(__func__, error);
	topic = subscription->setting.topic;
	known = subscription->placed && (reader == NULL || reader->cursor.next_offset >= 0);
	if (!known && reader != NULL && reader->cursor.closed)
		return lb_error_set(error, LB_INVALID_ARGUMENT, topic, partition, offset,
		    "%s/%d: cannot seek before the broker has opened the partition", topic, (int)partition);
	if (offset < 0)
		return lb_error_set(error, LB_INVALID_ARGUMENT, topic, partition, offset, "%s/%d: cannot seek to offset %" PRId64,
		    topic, (int)partition, offset);
	if (!known || reader == NULL)
		return lb_error_set(error, LB_INVALID_ARGUMENT, topic, partition, offset, "%s/%d: %s", topic, (int)partition,
		    known ? "no such partition is subscribed to" : "cannot seek before the topic's partitions are known");
	lb_reader_seek(reader, offset, reader == subscription->out);
	subscription->stopped = false;
	lb_source_changed(&subscription->source);
	return LB_OK;
}

void
lb_subscription_pause(struct lb_subscription *subscription, bool paused)
{
	if (subscription == NULL)
		return;
	subscription->paused = paused;
	lb_source_changed(&subscription->source);
}

enum lb_code
lb_subscription_set_times(struct lb_subscription *subscription, int64_t since_ms, int64_t until_ms, struct lb_error *error)
{
	if (subscription == NULL)
		return refuse_null(__func__, error);
	if (subscription->placed)
		return lb_error_set(error, LB_INVALID_ARGUMENT, subscription->setting.topic, -1, -1,
		    "%s: call it directly after lb_subscription_open", __func__);
	if (since_ms < -1 || until_ms < -1 || (until_ms >= 0 && until_ms < since_ms))
		return lb_error_set(error, LB_INVALID_ARGUMENT, subscription->setting.topic, -1, -1,
		    "%s: the times must be at least -1, and until_ms not before since_ms", __func__);
	/* A start at the present time has lost nothing, even if the broker's clock is ahead. */
	subscription->setting.checks_start = subscription->options.on_gap == LB_GAP_FAIL && since_ms > 0 &&
	    since_ms < clock_wall_ms() - LB_CLOCK_SKEW_MS;
	/* Later readers copy them from the first. */
	subscription->readers[0]->cursor.since_ms = since_ms;
	subscription->readers[0]->cursor.until_ms = until_ms;
	return LB_OK;
}

enum lb_code
lb_subscription_set_memory(struct lb_subscription *subscription, size_t memory_bytes, struct lb_error *error)
{
	if (subscription == NULL)
		return refuse_null(__func__, error);
	if (subscription->placed || memory_bytes < LB_SUBSCRIPTION_MEMORY_MIN_BYTES)
		return lb_error_set(error, LB_INVALID_ARGUMENT, subscription->setting.topic, -1, -1,
		    "%s: call it directly after lb_subscription_open, with at least %d bytes", __func__,
		    LB_SUBSCRIPTION_MEMORY_MIN_BYTES);
	subscription->setting.budget.half_bytes = memory_bytes / 2;
	lb_budget_divide(&subscription->setting.budget, subscription->reader_count);
	return LB_OK;
}

enum lb_code
lb_subscription_set_linger(struct lb_subscription *subscription, int linger_ms, struct lb_error *error)
{
	if (subscription == NULL)
		return refuse_null(__func__, error);
	if (linger_ms < 0 || linger_ms > INT32_MAX - subscription->options.timeout_ms)
		return lb_error_set(error, LB_INVALID_ARGUMENT, subscription->setting.topic, -1, -1,
		    "%s: linger_ms must be at least 0, and with timeout_ms below 2^31", __func__);
	subscription->setting.linger_ms = linger_ms;
	return LB_OK;
}

void
lb_subscription_grow_fetches(struct lb_subscription *subscription)
{
	if (subscription != NULL)
		subscription->setting.grows = true;
}

void
lb_subscription_set_reader(struct lb_subscription *subscription, const char *reader, bool follows)
{
	subscription->setting.name = reader;
	subscription->setting.follows = follows;
}

void
lb_subscription_deliver_skips(struct lb_subscription *subscription)
{
	for (size_t i = 0; subscription != NULL && i < subscription->reader_count; i++)
		subscription->readers[i]->cursor.delivers_skips = true;
}

uint64_t
lb_subscription_progress(const struct lb_subscription *subscription)
{
	return subscription != NULL ? subscription->setting.arrivals : 0;
}

enum lb_code
lb_subscription_expect(struct lb_subscription *subscription, int32_t partition, const struct lb_fingerprint *last,
    struct lb_error *error)
{
	struct lb_reader *reader = find_reader(subscription, partition);

	if (subscription == NULL || last == NULL)
		return refuse_null(__func__, error);
	if (reader == NULL || last->bytes > LB_FETCH_MAX_BYTES)
		return lb_error_set(error, LB_INVALID_ARGUMENT, subscription->setting.topic, partition, -1,
		    "%s: give a partition of the subscription, and a result of lb_record_fingerprint", __func__);
	if (reader->cursor.state != LB_CURSOR_UNPLACED) {
		if (reader->cursor.last.bytes > 0 || last->offset != reader->cursor.next_offset - 1)
			return LB_OK;
		reader->cursor.doubted = false;		/* or the answer to a FETCH in flight would be taken for that record */
	}
	reader->cursor.last = *last;
	return LB_OK;
}

/* Callers count n up, so the search continues from the last result. */
enum lb_code
lb_subscription_waiting(const struct lb_subscription *subscription, size_t n, struct lb_error *error)
{
	struct lb_reader_setting *setting;
	const struct lb_reader *reader;
	size_t number = 0;

	if (subscription == NULL)
		return LB_OK;
	setting = subscription->readers[0]->setting;
	reader = TAILQ_FIRST(&setting->queues[LB_QUEUE_TROUBLED]);
	if (setting->listed != NULL && n > setting->listed_number) {
		reader = TAILQ_NEXT(setting->listed, links[LB_QUEUE_TROUBLED]);
		number = setting->listed_number + 1;
	}
	for (; reader != NULL; reader = TAILQ_NEXT(reader, links[LB_QUEUE_TROUBLED])) {
		const struct lb_error *trouble = lb_reader_trouble(reader);

		if (trouble == NULL || number++ < n)
			continue;
		setting->listed = reader;
		setting->listed_number = n;
		if (error != NULL)
			*error = *trouble;
		return (enum lb_code)trouble->code;
	}
	return LB_OK;
}

/* ---- lb_subscription_next ---- */

static enum lb_code
report_timeout(const struct lb_subscription *subscription, struct lb_error *error)
{
	const char *topic = subscription->setting.topic;
	struct lb_error cause;

	if (lb_subscription_waiting(subscription, 0, &cause) == LB_OK)
		return lb_error_set(error, LB_TIMED_OUT, topic, -1, -1, "%s: no records arrived in time", topic);
	return lb_error_set(error, LB_TIMED_OUT, topic, cause.partition, -1, "%s: no records arrived in time; last error: %s", topic,
	    cause.text);
}

/* Callers repeat the call after LB_TIMED_OUT, so a stop reports that code only once. */
static enum lb_code
report_stop(struct lb_subscription *subscription, struct lb_error *error)
{
	enum lb_code code = (enum lb_code)subscription->error.code;

	if (error != NULL)
		*error = subscription->error;
	if (code == LB_TIMED_OUT)
		subscription->error.code = LB_LOST;
	return code;
}

/* What there is at this moment; LB_TIMED_OUT: nothing. */
static enum lb_code
take_next(struct lb_subscription *subscription, const struct lb_batch **batch, struct lb_error *error)
{
	if (!lb_source_gone(&subscription->source))
		turn(subscription);
	if (!lb_source_gone(&subscription->source) && !subscription->stopped)
		*batch = lb_turns_take(subscription);
	if (lb_source_gone(&subscription->source))
		return lb_error_set(error, LB_CLOSED, NULL, -1, -1, "the subscription was freed");
	if (*batch != NULL)
		return LB_OK;
	return subscription->stopped ? report_stop(subscription, error) : report_timeout(subscription, error);
}

enum lb_code
lb_subscription_next(struct lb_subscription *subscription, int timeout_ms, const struct lb_batch **batch,
    struct lb_error *error)
{
	int64_t deadline_ns = clock_now_ns() + (int64_t)timeout_ms * CLOCK_NS_PER_MS;
	enum lb_code code;
	int left_ms;

	if (batch != NULL)
		*batch = NULL;
	if (subscription == NULL || batch == NULL)
		return refuse_null(__func__, error);
	if (lb_source_busy(&subscription->source) || subscription->options.handler != NULL)
		return lb_error_set(error, LB_INVALID_ARGUMENT, NULL, -1, -1,
		    "lb_subscription_next: not allowed with a handler or inside a callback");
	lb_source_enter(&subscription->source);
	lb_turns_handled(subscription);
	lb_turns_resume(subscription);
	while ((code = take_next(subscription, batch, error)) == LB_TIMED_OUT && !subscription->stopped &&
	    (left_ms = lb_wait_ms(deadline_ns, clock_now_ns())) > 0)
		lb_wait_for(&subscription->source, left_ms);
	subscription->left_ns = clock_now_ns();
	lb_source_leave(&subscription->source);
	return code;
}
