/*
 * Which partitions a subscription reads, and where each begins: from METADATA, checkpoints and options.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <time.h>

#include "client/lib/error.h"
#include "client/lib/subscription/subscription.h"
#include "common/clock.h"

enum { METADATA_TOPIC_BYTES = 320, METADATA_PARTITION_BYTES = 48 };	/* upper bounds */
/* The readers share METADATA. The pause between two requests grows with their number, and so with the size of an answer. */
enum { READERS_PER_PAUSE = 16, PAUSE_NS = 4 * CLOCK_NS_PER_MS, PAUSES_MAX = 500 };
enum { AWAIT_ENDS_MS = 1000 };
enum { HOLD_NS = 250 * CLOCK_NS_PER_MS };	/* see hold_starts */

static bool
grow_readers(struct lb_subscription *subscription)
{
	size_t capacity = 2 * subscription->reader_capacity + 1;
	struct lb_reader **readers = realloc(subscription->readers, capacity * sizeof(struct lb_reader *));

	if (readers == NULL)
		return false;
	subscription->readers = readers;
	subscription->reader_capacity = capacity;
	return true;
}

struct lb_reader *
lb_placing_add(struct lb_subscription *subscription, int32_t partition)
{
	struct lb_reader *reader;

	if (subscription->reader_count == subscription->reader_capacity && !grow_readers(subscription))
		return NULL;
	reader = malloc(sizeof(*reader));
	if (reader == NULL)
		return NULL;
	lb_reader_init(reader, &subscription->setting, partition, subscription->reader_count == 0);
	reader->is_added = subscription->placed;
	subscription->readers[subscription->reader_count++] = reader;
	lb_budget_divide(&subscription->setting.budget, subscription->reader_count);
	subscription->setting.metadata_pause_ns =
	    (int64_t)MIN(subscription->reader_count / READERS_PER_PAUSE, PAUSES_MAX) * PAUSE_NS;
	reader->cursor.since_ms = subscription->readers[0]->cursor.since_ms;
	reader->cursor.until_ms = subscription->readers[0]->cursor.until_ms;
	reader->cursor.delivers_skips = subscription->readers[0]->cursor.delivers_skips;
	return reader;
}

/* For good, in the name of the first reader. */
static void
fail(struct lb_subscription *subscription, int code, int32_t partition, const char *why)
{
	const char *topic = subscription->setting.topic;
	struct lb_error error;

	lb_error_set(&error, code, topic, partition, -1, "%s/%d: %s", topic, (int)partition, why);
	lb_cursor_fail(&subscription->readers[0]->cursor, &error);
	lb_reader_set_queued(subscription->readers[0], LB_QUEUE_DUE, true);
}

static void
fail_unknown(struct lb_subscription *subscription, int32_t partition, int32_t partition_count)
{
	char why[LB_ERROR_TEXT_BYTES / 2];

	snprintf(why, sizeof(why), "no such partition at %.130s; the topic's highest partition is %d (%s)", subscription->setting.address,
	    (int)partition_count - 1, lb_code_name(LB_UNKNOWN_TOPIC_OR_PARTITION));
	fail(subscription, LB_UNKNOWN_TOPIC_OR_PARTITION, partition, why);
}

/* A checkpoint's offset, or -1 = there is none; -2: loading has failed. The subscription may be gone. */
static int64_t
load(const struct lb_subscription *subscription, const struct lb_reader *reader)
{
	const struct lb_checkpoints *checkpoints = &subscription->options.checkpoints;

	if (checkpoints->load == NULL)
		return -1;
	return checkpoints->load(checkpoints->context, subscription->setting.topic, reader->cursor.partition);
}

/* It has a place then all the same, from which a seek can make it go on. */
static void
fail_loading(struct lb_reader *reader)
{
	struct lb_error error;

	lb_error_set(&error, LB_HANDLER_FAILED, reader->cursor.topic, reader->cursor.partition, -1,
	    "%s/%d: the checkpoint could not be loaded", reader->cursor.topic, (int)reader->cursor.partition);
	lb_cursor_fail(&reader->cursor, &error);
}

static void
fail_saving(struct lb_reader *reader)
{
	int64_t offset = lb_reader_position(reader, false);
	struct lb_error error;

	lb_error_set(&error, LB_HANDLER_FAILED, reader->cursor.topic, reader->cursor.partition, offset,
	    "%s/%d: the checkpoint could not be saved at the start, offset %" PRId64, reader->cursor.topic,
	    (int)reader->cursor.partition, offset);
	lb_cursor_fail(&reader->cursor, &error);
}

/*
 * Nothing may come from there before the program ends, and the start would be another place the next time: what is written until then
 * would be passed over without a word. The subscription may be gone.
 */
static void
save_start(const struct lb_subscription *subscription, struct lb_reader *reader)
{
	const struct lb_checkpoints *checkpoints = &subscription->options.checkpoints;

	if (checkpoints->save == NULL || reader->cursor.state == LB_CURSOR_FAILED)
		return;
	if (checkpoints->save(checkpoints->context, subscription->setting.topic, reader->cursor.partition,
	    lb_reader_position(reader, false)) != 0 && !lb_source_gone(&subscription->source))
		fail_saving(reader);
}

/* Returns true if the partition's ends are known. Otherwise the reader waits, and asks for METADATA itself. */
static bool
check_ends(struct lb_cursor *cursor, const struct lb_topic_metadata *topic)
{
	if (cursor->partition >= topic->partition_count)
		return false;
	cursor->closed = lb_metadata_status(topic, cursor->partition) == LB_PARTITION_CLOSED;
	if (topic->partitions[cursor->partition].high_watermark >= 0)
		return true;
	if (!lb_cursor_waits(cursor))
		lb_cursor_refused(cursor, LB_STORAGE_FAILURE, clock_now_ns());
	return false;
}

/*
 * An added partition begins at offset 0, so that its removed records are a gap. They are no loss if the start time also leaves out
 * a record that still exists. A checked start is fixed, so that a later removal is a gap too.
 */
static void
place_reader(const struct lb_subscription *subscription, struct lb_reader *reader, const struct lb_partition_metadata *log,
    int64_t kept_offset)
{
	bool starts_later = reader->cursor.since_ms >= 0 && reader->cursor.since_offset > log->log_start_offset;

	if (kept_offset < 0 && reader->is_added && !starts_later)
		kept_offset = 0;
	else if (kept_offset < 0)
		kept_offset = subscription->setting.checks_start ? reader->cursor.since_offset : -1;
	lb_cursor_place(&reader->cursor, log, subscription->options.start, kept_offset, clock_now_ns());
}

/* ---- a period that has lost its start ---- */

/* An added partition has its own rule; see place_reader. */
static bool
has_lost_start(const struct lb_reader *reader)
{
	return !reader->is_added && reader->cursor.removed_ms > 0 && reader->cursor.removed_ms >= reader->cursor.since_ms;
}

/* The reader has its place at the log start, from which a seek can make it go on. */
static void
fail_lost_start(const struct lb_subscription *subscription, struct lb_cursor *cursor)
{
	char covered[32] = "unknown";
	struct lb_error error;
	struct tm calendar;
	int64_t removed_ms = 0;

	for (size_t i = 0; i < subscription->reader_count; i++)
		removed_ms = MAX(removed_ms, subscription->readers[i]->cursor.removed_ms);
	if (gmtime_r(&(time_t){ (time_t)(removed_ms / 1000 + 1) }, &calendar) != NULL)
		strftime(covered, sizeof(covered), "%Y-%m-%dT%H:%M:%SZ", &calendar);
	lb_error_set(&error, LB_GAP, cursor->topic, cursor->partition, cursor->next_offset,
	    "%s/%d: the period's first records are gone; the earliest complete period starts at %s", cursor->topic,
	    (int)cursor->partition, covered);
	lb_cursor_fail(cursor, &error);
}

/*
 * Returns true if no reader may start yet. A lost start must fail before any partition delivers or saves, and its error needs the
 * answers of all. A partition in trouble delays no other. The last answer leads here again, so the others ask only seldom.
 */
static bool
hold_starts(const struct lb_subscription *subscription)
{
	bool holds = false;

	for (size_t i = 0; i < subscription->reader_count && subscription->setting.checks_start && !holds; i++) {
		const struct lb_reader *reader = subscription->readers[i];
		bool finds = lb_cursor_wants(&reader->cursor) == LB_ASK_FIND && reader->cursor.since_offset < 0;
		bool is_healthy = !reader->cursor.closed && lb_reader_trouble(reader) == NULL;

		holds = reader->cursor.state == LB_CURSOR_FAILED || (finds && is_healthy && !reader->is_added);
	}
	for (size_t i = 0; i < subscription->reader_count && holds; i++) {
		struct lb_cursor *cursor = &subscription->readers[i]->cursor;

		if (cursor->state == LB_CURSOR_UNPLACED && lb_cursor_wants(cursor) == LB_ASK_METADATA)
			cursor->not_before_ns = MAX(cursor->not_before_ns, clock_now_ns() + HOLD_NS);
	}
	return holds;
}

/* ---- placing ---- */

/* Gives a reader its place, if it can have one. Returns false if the subscription is gone, or the period has lost its start. */
static bool
try_reader(struct lb_subscription *subscription, struct lb_reader *reader, const struct lb_metadata *metadata,
    const struct lb_topic_metadata *topic)
{
	int64_t kept_offset;

	if (reader->cursor.state != LB_CURSOR_UNPLACED || !check_ends(&reader->cursor, topic) ||
	    lb_cursor_wants(&reader->cursor) == LB_ASK_FIND)
		return true;
	reader->cursor.record_format = topic->record_format;
	reader->cursor.fetch_version = metadata->version > 1 ? 2 : 1;
	kept_offset = load(subscription, reader);
	if (lb_source_gone(&subscription->source))
		return false;
	/* Another process may have moved the checkpoint since that METADATA. The reader then asks again. */
	if (subscription->has_early_ends && kept_offset > topic->partitions[reader->cursor.partition].high_watermark)
		return true;
	place_reader(subscription, reader, &topic->partitions[reader->cursor.partition], kept_offset);
	if (kept_offset == -1 && has_lost_start(reader)) {
		fail_lost_start(subscription, &reader->cursor);
		return false;
	}
	if (kept_offset < -1)
		fail_loading(reader);
	else if (kept_offset < 0)
		save_start(subscription, reader);
	return !lb_source_gone(&subscription->source);
}

/* The readers that have no place yet get one. Those that may fail at a lost start go first. */
static void
place(struct lb_subscription *subscription, const struct lb_metadata *metadata, const struct lb_topic_metadata *topic)
{
	struct lb_reader **readers = subscription->readers;

	for (size_t i = 0; i < subscription->reader_count; i++) {
		if (readers[i]->cursor.state == LB_CURSOR_UNPLACED) {
			lb_reader_set_queued(readers[i], LB_QUEUE_DUE, true);
			check_ends(&readers[i]->cursor, topic);
		}
	}
	if (hold_starts(subscription))
		return;
	for (size_t i = 0; i < subscription->reader_count; i++)
		if (has_lost_start(readers[i]) && !try_reader(subscription, readers[i], metadata, topic))
			return;
	for (size_t i = 0; i < subscription->reader_count; i++)
		if (!has_lost_start(readers[i]) && !try_reader(subscription, readers[i], metadata, topic))
			return;
}

/* Are those that were asked for there? Seen to ahead of all else: readers without a place would ask for theirs. */
static bool
has_partitions(struct lb_subscription *subscription, const struct lb_topic_metadata *topic)
{
	for (size_t i = 0; i < subscription->options.partition_count; i++) {
		int32_t partition = subscription->options.partitions[i];

		if (partition >= topic->partition_count) {
			fail_unknown(subscription, partition, topic->partition_count);
			return false;
		}
	}
	return true;
}

/* Readers that have been added and will get no place: they would ask for one again and again. */
static void
take_back(struct lb_subscription *subscription, size_t count)
{
	while (subscription->reader_count > count) {
		struct lb_reader *reader = subscription->readers[--subscription->reader_count];

		lb_reader_free(reader);
		free(reader);
	}
}

/* Readers for the partitions from the n-th that is wanted on. False: it has failed, and none is there. */
static bool
add_readers(struct lb_subscription *subscription, const struct lb_topic_metadata *topic, size_t n)
{
	const int32_t *partitions = subscription->options.partitions;
	size_t before = subscription->reader_count;
	size_t count = partitions != NULL ? subscription->options.partition_count : (size_t)topic->partition_count;

	for (; n < count; n++) {
		int32_t partition = partitions != NULL ? partitions[n] : (int32_t)n;

		if (n == 0)
			subscription->readers[0]->cursor.partition = partition;
		else if (lb_placing_add(subscription, partition) == NULL) {
			take_back(subscription, before);
			fail(subscription, LB_NO_MEMORY, partition, "out of memory");
			return false;
		}
	}
	return true;
}

void
lb_placing_await_ends(struct lb_subscription *subscription)
{
	struct lb_reader *reader = subscription->readers[0];
	int64_t deadline_ns = clock_now_ns() + (int64_t)AWAIT_ENDS_MS * CLOCK_NS_PER_MS;
	int left_ms;

	subscription->opened_ms = clock_wall_ms();
	lb_reader_work(reader, true, clock_now_ns());
	while (reader->asked != LB_ASK_NOTHING && (left_ms = lb_wait_ms(deadline_ns, clock_now_ns())) > 0) {
		lb_wait_for(lb_connection_source(reader->connection), left_ms);
		reader->ready = true;
		lb_reader_process(reader, clock_now_ns());
		lb_reader_work(reader, true, clock_now_ns());
	}
	subscription->has_early_ends = reader->metadata != NULL;
}

/*
 * Fixes the start of each partition that this METADATA cannot place at its end during lb_subscription_open. If that end is unknown,
 * the partition starts at the time of that call.
 */
static void
fix_late_starts(const struct lb_subscription *subscription, const struct lb_topic_metadata *topic)
{
	for (size_t i = 0; i < subscription->reader_count; i++) {
		struct lb_cursor *cursor = &subscription->readers[i]->cursor;
		int64_t end = subscription->has_early_ends ? topic->partitions[cursor->partition].high_watermark : -1;

		if (cursor->since_ms < 0 && (end < 0 || lb_cursor_wants(cursor) == LB_ASK_FIND)) {
			cursor->since_ms = MAX(subscription->opened_ms - LB_CLOCK_SKEW_MS, 0);
			cursor->since_offset = end;
		}
	}
}

/* Whatever a partition has that the topic has only got since is read from its beginning; a replay's end was taken before. */
static void
take_topic(struct lb_subscription *subscription, const struct lb_metadata *metadata, const struct lb_topic_metadata *topic)
{
	bool all = subscription->options.partitions == NULL && subscription->options.stop != LB_STOP_AT_WATERMARK;

	if (!subscription->placed) {
		if (!has_partitions(subscription, topic) || !add_readers(subscription, topic, 0))
			return;
		subscription->placed = true;
		if (subscription->options.start == LB_START_LATEST && metadata->version > 1)	/* version 1 lacks FIND */
			fix_late_starts(subscription, topic);
	} else if (all && (size_t)topic->partition_count > subscription->reader_count) {
		if (!add_readers(subscription, topic, subscription->reader_count))
			return;
	}
	place(subscription, metadata, topic);
}

void
lb_placing_take(struct lb_subscription *subscription, struct lb_reader *reader)
{
	struct lb_metadata *metadata = reader->metadata;
	const struct lb_topic_metadata *topic = lb_metadata_find(metadata, subscription->setting.topic);

	reader->metadata = NULL;
	subscription->setting.metadata_bytes = METADATA_TOPIC_BYTES + (size_t)topic->partition_count * METADATA_PARTITION_BYTES;
	take_topic(subscription, metadata, topic);
	subscription->has_early_ends = false;
	lb_metadata_free(metadata);
}
