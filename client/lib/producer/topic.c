/*
 * Topic handles, and the way of a record into its partition's open bundle.
 */
#include "client/lib/producer/topic.h"

#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "client/lib/codec.h"
#include "client/lib/error.h"
#include "client/lib/producer/groups.h"
#include "client/lib/producer/link.h"
#include "client/lib/producer/outcome.h"
#include "client/lib/producer/producer.h"
#include "client/lib/producer/producer_state.h"
#include "client/lib/producer/sender.h"
#include "common/clock.h"
#include "common/codec.h"

enum { ROUND_TRIP_NS = 20000 };	/* sends check a full link for answers at most this often */
enum { PREFETCH_TURNS = 4, CACHE_LINE_BYTES = 64 };

static enum lb_code
refuse_null(const char *argument, struct lb_error *error)
{
	return lb_error_set(error, LB_INVALID_ARGUMENT, NULL, -1, -1, "%s is NULL", argument);
}

/* ---- handles ---- */

/* On a connection of its own: what is under way on the others goes on undisturbed. */
static enum lb_code
ask(struct lb_producer *producer, const char *name, struct lb_metadata **metadata, struct lb_error *error)
{
	struct lb_connection_options how = lb_connection_defaults();
	struct lb_connection *connection;
	enum lb_code code;

	if (how.timeout_ms > producer->options.delivery_timeout_ms)
		how.timeout_ms = producer->options.delivery_timeout_ms;
	code = lb_connection_open(&connection, producer->address, &how, error);
	if (code != LB_OK)
		return code;
	lb_connection_share_link(connection, lb_link_find_progress, producer);
	code = lb_connection_describe(connection, &name, 1, metadata, error);
	/* A link needs fresh metadata of all its topics, so only the first topic's connection can serve one. */
	lb_link_keep_spare(producer, code == LB_OK && producer->topics == NULL ? connection : NULL);
	if (producer->spare == NULL)
		lb_connection_free(connection);
	return code;
}

/* NULL: no memory. */
static struct lb_topic *
make_topic(struct lb_producer *producer, const struct lb_topic_metadata *metadata)
{
	size_t count = (size_t)metadata->partition_count;
	struct lb_topic *topic = calloc(1, sizeof(*topic) + count * sizeof(topic->partitions[0]));
	struct lb_link *first = lb_groups_link(producer, metadata->partitions[0].group);

	if (topic == NULL || first == NULL) {
		free(topic);
		return NULL;
	}
	topic->producer = producer;
	memcpy(topic->name, metadata->name, strlen(metadata->name));
	topic->head_bytes = LB_LENGTH_BYTES + codec_produce_overhead_bytes(strlen(metadata->name), false, 0);
	topic->partition_count = metadata->partition_count;
	/* Round robin starts anywhere, so that short-lived producers spread too. The factor mixes the bits of a coarse clock. */
	topic->next_partition = (int32_t)(((uint64_t)clock_now_ns() * 0x9E3779B97F4A7C15 >> 32) % count);
	for (int32_t i = 0; i < topic->partition_count; i++) {
		struct lb_partition *partition = &topic->partitions[i];

		partition->topic = topic;
		partition->number = i;
		partition->home = first;
		partition->link = first;
		TAILQ_INIT(&partition->bundles);
	}
	if (!lb_groups_add_topic(topic)) {
		free(topic);
		return NULL;
	}
	lb_groups_take(topic, metadata);
	return topic;
}

enum lb_code
lb_topic_add(struct lb_topic **opened, struct lb_producer *producer, const struct lb_topic_metadata *found, struct lb_error *error)
{
	*opened = make_topic(producer, found);
	if (*opened == NULL)
		return lb_error_set(error, LB_NO_MEMORY, found->name, -1, -1, "no memory for %d partitions of %s", found->partition_count,
		    found->name);
	return LB_OK;
}

enum lb_code
lb_topic_open(struct lb_topic **opened, struct lb_producer *producer, const char *name, struct lb_error *error)
{
	struct lb_metadata *metadata;
	enum lb_code code;

	*opened = NULL;
	if (producer == NULL)
		return refuse_null("the producer", error);
	if (!lb_topic_name_valid(name))
		return lb_error_no_topic(error, name);
	if (producer->closing)
		return lb_error_set(error, LB_CLOSED, name, -1, -1, "the producer is being closed");
	*opened = lb_groups_find_topic(producer, name);
	if (*opened != NULL)
		return LB_OK;
	if (lb_source_busy(&producer->source))
		return lb_error_set(error, LB_INVALID_ARGUMENT, name, -1, -1, "opening %s is not allowed inside a callback of the producer", name);
	code = ask(producer, name, &metadata, error);
	if (code != LB_OK)
		return code;
	/* An answer without the topic, or with none of its partitions, would have been refused. */
	code = lb_topic_add(opened, producer, lb_metadata_find(metadata, name), error);
	lb_metadata_free(metadata);
	return code;
}

const char *
lb_topic_name(const struct lb_topic *topic)
{
	return topic->name;
}

int32_t
lb_topic_partition_count(const struct lb_topic *topic)
{
	return topic->partition_count;
}

int32_t
lb_topic_latest_partition_count(const struct lb_topic *topic)
{
	return topic->latest_count;
}

enum lb_partition_status
lb_topic_partition_status(const struct lb_topic *topic, int32_t partition)
{
	return partition >= 0 && partition < topic->partition_count ? topic->partitions[partition].status : LB_PARTITION_CLOSED;
}

/* ---- limits ---- */

/*
 * The broker refuses a request as a whole. Several records therefore share one only while together they are no larger than
 * the largest record: an oversized one travels alone, and no batch exceeds the broker's max_frame_bytes.
 */
static bool
may_join(const struct lb_topic *topic, const struct lb_bundle *bundle, size_t bytes)
{
	return lb_accumulator_has_room(&topic->producer->accumulator, bundle, topic->head_bytes, bytes) &&
	    bundle->frame_bytes - topic->head_bytes + bytes <= topic->max_record_bytes;
}

/* Bytes of records, with their lengths, that a frame of the topic has room for. */
static size_t
room_of_frame(const struct lb_topic *topic)
{
	return LB_LENGTH_BYTES + LB_FRAME_MAX_BYTES - topic->head_bytes;
}

static enum lb_code
too_large(const struct lb_partition *partition, struct lb_error *error)
{
	return lb_error_set(error, LB_INVALID_ARGUMENT, partition->topic->name, partition->number, -1,
	    "%s/%d: too large for a frame; the limit is %zu bytes, including 4 per record", partition->topic->name,
	    partition->number, room_of_frame(partition->topic));
}

static enum lb_code
empty_record(const struct lb_partition *partition, struct lb_error *error)
{
	return lb_error_set(error, LB_INVALID_ARGUMENT, partition->topic->name, partition->number, -1,
	    "%s/%d: empty records are not allowed", partition->topic->name, partition->number);
}

/* LB_OK: so much more may be held. A producer that holds nothing accepts whatever comes. */
static enum lb_code
check_limits(const struct lb_partition *partition, size_t charge_bytes, struct lb_error *error)
{
	const struct lb_producer *producer = partition->topic->producer;
	size_t limit_bytes = producer->options.memory_bytes;

	if (producer->closing)
		return lb_error_set(error, LB_CLOSED, partition->topic->name, partition->number, -1, "the producer is being closed");
	if (producer->held_bytes == 0 || (charge_bytes <= limit_bytes && producer->held_bytes <= limit_bytes - charge_bytes))
		return LB_OK;
	return lb_error_set(error, LB_WOULD_BLOCK, partition->topic->name, partition->number, -1,
	    "%s/%d: %zu of %zu bytes of memory are taken by records that have not completed", partition->topic->name,
	    partition->number, producer->held_bytes, limit_bytes);
}

/* ---- bundles ---- */

static int64_t
get_timeout_ns(const struct lb_producer *producer)
{
	return producer->options.delivery_timeout_ms * (int64_t)CLOCK_NS_PER_MS;
}

/* A bundle without records, the last of its partition. NULL: no memory. */
static struct lb_bundle *
begin_bundle(struct lb_partition *partition, size_t expected_bytes)
{
	struct lb_producer *producer = partition->topic->producer;
	struct lb_bundle *bundle = lb_outcome_take_unused(producer);
	int64_t reading_ns;

	if (bundle == NULL)
		return NULL;
	if (!lb_bundle_begin(bundle, &producer->pool, partition->topic->head_bytes, expected_bytes)) {
		TAILQ_INSERT_HEAD(&producer->unused, bundle, queue);
		return NULL;
	}
	bundle->partition = partition;
	bundle->number = ++producer->bundles_begun;
	bundle->first_record = 0;
	bundle->begun_ns = clock_now_ns();
	if (TAILQ_EMPTY(&producer->by_age))
		lb_stopwatch_turn(&producer->stopwatch, bundle->begun_ns);
	reading_ns = lb_stopwatch_read(&producer->stopwatch, bundle->begun_ns);
	bundle->expires_ns = reading_ns + get_timeout_ns(producer);
	bundle->grows_until_ns = reading_ns + get_timeout_ns(producer) / 16;
	bundle->charged_bytes = 0;
	bundle->open = bundle->in_flight = bundle->maybe_sent = bundle->waits_for_space = bundle->settled = bundle->delivered = false;
	TAILQ_INSERT_TAIL(&partition->bundles, bundle, of_partition);
	TAILQ_INSERT_TAIL(&producer->by_age, bundle, by_age);
	if (partition->unsent == NULL)
		partition->unsent = bundle;
	return bundle;
}

/* Begun a moment ago, and nothing came of it. */
static void
undo_bundle(struct lb_bundle *bundle)
{
	struct lb_partition *partition = bundle->partition;
	struct lb_producer *producer = partition->topic->producer;

	if (partition->unsent == bundle)
		partition->unsent = NULL;
	TAILQ_REMOVE(&partition->bundles, bundle, of_partition);
	TAILQ_REMOVE(&producer->by_age, bundle, by_age);
	lb_outcome_recycle(producer, bundle);
}

static void
charge(struct lb_bundle *bundle, size_t bytes, size_t record_count)
{
	struct lb_producer *producer = bundle->partition->topic->producer;

	bundle->charged_bytes += bytes;
	producer->held_bytes += bytes;
	producer->totals.accepted += record_count;
}

/*
 * Returns the bundle that takes the partition's next record, or NULL. After its linger, a bundle grows while it waits for
 * its link. Each such record postpones the shared deadline, so it grows only in the first sixteenth of the delivery timeout.
 */
static struct lb_bundle *
growing_bundle(const struct lb_partition *partition)
{
	const struct lb_producer *producer = partition->topic->producer;
	struct lb_bundle *last = partition->growing;

	if (last == NULL || last->open)
		return last;
	return producer->stopwatch.counted_ns <= last->grows_until_ns ? last : NULL;
}

/* A complete bundle leaves at once where it can; anything else changes at most when the next turn is due. */
static void
after_send(const struct lb_partition *partition, bool complete)
{
	struct lb_producer *producer = partition->topic->producer;

	if (complete && (!lb_link_is_full(partition->link) || clock_now_ns() - producer->stopwatch.turn_ns >= ROUND_TRIP_NS))
		lb_producer_work(producer);
	lb_source_changed(&producer->source);
}

/* ---- one record ---- */

static bool
put_record(struct lb_bundle *bundle, const void *payload, size_t bytes, lb_receipt_cb *done, void *context)
{
	struct lb_pool *pool = &bundle->partition->topic->producer->pool;

	if (!lb_bundle_put(bundle, pool, payload, bytes))
		return false;
	if (lb_bundle_tell(bundle, pool, done, context))
		return true;
	lb_bundle_unput(bundle, bytes);
	return false;
}

/* The first record of a bundle: makes it, or leaves nothing of it. */
static struct lb_bundle *
begin_with(struct lb_partition *partition, const void *payload, size_t bytes, lb_receipt_cb *done, void *context)
{
	struct lb_producer *producer = partition->topic->producer;
	/* Room that is reserved on a guess is not charged, so it needs a limit of its own. */
	bool may_guess = producer->pool.taken_bytes / 2 < producer->options.memory_bytes;
	struct lb_bundle *bundle = begin_bundle(partition, may_guess ? partition->expected_bytes : 0);

	if (bundle == NULL)
		return NULL;
	if (!put_record(bundle, payload, bytes, done, context)) {
		undo_bundle(bundle);
		return NULL;
	}
	lb_accumulator_open(&producer->accumulator, bundle);
	return bundle;
}

static enum lb_code
send_one(struct lb_partition *partition, const void *payload, size_t bytes, lb_receipt_cb *done, void *context,
    struct lb_error *error)
{
	struct lb_topic *topic = partition->topic;
	struct lb_accumulator *accumulator = &topic->producer->accumulator;
	struct lb_bundle *bundle = growing_bundle(partition), *left = NULL;
	size_t cost = LB_LENGTH_BYTES + bytes + (done != NULL ? sizeof(struct lb_receiver) : 0);
	bool begin = bundle == NULL || !may_join(topic, bundle, bytes);
	bool full;
	enum lb_code code;

	if (payload == NULL || bytes < 1)
		return empty_record(partition, error);
	if (bytes > room_of_frame(topic) - LB_LENGTH_BYTES)
		return too_large(partition, error);
	cost += begin ? sizeof(*bundle) : 0;
	code = check_limits(partition, cost, error);
	if (code != LB_OK)
		return code;
	if (begin) {
		left = bundle;
		bundle = begin_with(partition, payload, bytes, done, context);
	} else if (!put_record(bundle, payload, bytes, done, context)) {
		bundle = NULL;
	}
	if (bundle == NULL)
		return lb_error_set(error, LB_NO_MEMORY, topic->name, partition->number, -1, "no memory for a record of %zu bytes", bytes);
	charge(bundle, cost, 1);
	if (!bundle->open)
		bundle->expires_ns = lb_stopwatch_read_max(&topic->producer->stopwatch) + get_timeout_ns(topic->producer);
	if (left != NULL)
		lb_sender_close(left);
	full = lb_accumulator_is_full(accumulator, bundle, topic->head_bytes);
	partition->growing = full ? NULL : bundle;
	if (full)
		lb_sender_close(bundle);
	if (begin || full)
		after_send(partition, left != NULL || full);
	return LB_OK;
}

/* Only what was accepted takes a turn: the records stay even. */
static void
take_turn(struct lb_topic *topic)
{
	if (++topic->next_partition == topic->partition_count)
		topic->next_partition = 0;
}

/* Skips partitions that take no writes, unless all are like that. */
static struct lb_partition *
next_in_turn(struct lb_topic *topic)
{
	while (topic->partitions[topic->next_partition].status != LB_PARTITION_OPEN && topic->open_count > 0)
		take_turn(topic);
	return &topic->partitions[topic->next_partition];
}

/*
 * Round robin over many partitions would miss the cache several times per record. Load the bundles of the coming turns,
 * and later the places that they point to.
 */
static inline __attribute__((always_inline)) void	/* gcc drops a call to a function that only prefetches */
prefetch_turns(const struct lb_topic *topic)
{
	const struct lb_bundle *near, *far;

	if (topic->partition_count - topic->next_partition <= 2 * PREFETCH_TURNS)
		return;
	near = topic->partitions[topic->next_partition + PREFETCH_TURNS].growing;
	far = topic->partitions[topic->next_partition + 2 * PREFETCH_TURNS].growing;
	for (size_t at = 0; at <= 2 * CACHE_LINE_BYTES; at += CACHE_LINE_BYTES) {
		if (far != NULL)
			__builtin_prefetch((const char *)far + at, 1);
		if (near != NULL && near->frame_bytes + at < near->capacity_bytes)
			__builtin_prefetch(near->frame + near->frame_bytes + at, 1);
	}
	if (near != NULL && near->receivers != NULL)
		__builtin_prefetch(near->receivers + near->record_count, 1);
}

enum lb_code
lb_topic_send(struct lb_topic *topic, const void *key, size_t key_bytes, const void *payload, size_t bytes,
    lb_receipt_cb *done, void *context, struct lb_error *error)
{
	enum lb_code code;

	if (topic == NULL)
		return refuse_null("the topic", error);
	if (key != NULL)
		return send_one(&topic->partitions[lb_partition_of_key(key, key_bytes, topic->partition_count)], payload, bytes,
		    done, context, error);
	prefetch_turns(topic);
	code = send_one(next_in_turn(topic), payload, bytes, done, context, error);
	if (code == LB_OK)
		take_turn(topic);
	return code;
}

static enum lb_code
no_partition(const struct lb_topic *topic, int32_t partition, struct lb_error *error)
{
	return lb_error_set(error, LB_INVALID_ARGUMENT, topic->name, partition, -1, "%s has no partition %d; its highest partition is %d", topic->name,
	    partition, topic->partition_count - 1);
}

enum lb_code
lb_topic_send_to(struct lb_topic *topic, int32_t partition, const void *payload, size_t bytes, lb_receipt_cb *done,
    void *context, struct lb_error *error)
{
	if (topic == NULL)
		return refuse_null("the topic", error);
	if (partition < 0 || partition >= topic->partition_count)
		return no_partition(topic, partition, error);
	return send_one(&topic->partitions[partition], payload, bytes, done, context, error);
}

/* ---- batches ---- */

/* The bytes of a frame of them, or 0 with *error. */
static size_t
frame_of(const struct lb_partition *partition, const struct lb_payload *records, size_t record_count, struct lb_error *error)
{
	size_t room_bytes = room_of_frame(partition->topic), bytes = 0;

	for (size_t i = 0; i < record_count; i++) {
		if (records[i].data == NULL || records[i].bytes < 1) {
			empty_record(partition, error);
			return 0;
		}
		if (records[i].bytes > room_bytes || (bytes += LB_LENGTH_BYTES + records[i].bytes) > room_bytes) {
			too_large(partition, error);
			return 0;
		}
	}
	return partition->topic->head_bytes + bytes;
}

/* A bundle with all of the records, or NULL and nothing of it. The room was taken at once: putting cannot fail. */
static struct lb_bundle *
bundle_of(struct lb_partition *partition, const struct lb_payload *records, size_t record_count, size_t frame_bytes,
    lb_receipt_cb *done, void *context)
{
	struct lb_pool *pool = &partition->topic->producer->pool;
	struct lb_bundle *bundle = begin_bundle(partition, frame_bytes);

	if (bundle == NULL)
		return NULL;
	bundle->together = true;
	if (!lb_bundle_tell(bundle, pool, done, context)) {
		undo_bundle(bundle);
		return NULL;
	}
	for (size_t i = 0; i < record_count; i++)
		lb_bundle_put(bundle, pool, records[i].data, records[i].bytes);
	return bundle;
}

static enum lb_code
send_together(struct lb_partition *partition, const struct lb_payload *records, size_t record_count, lb_receipt_cb *done,
    void *context, struct lb_error *error)
{
	struct lb_topic *topic = partition->topic;
	struct lb_bundle *left = growing_bundle(partition), *bundle;
	size_t frame_bytes = frame_of(partition, records, record_count, error);
	size_t cost = frame_bytes - topic->head_bytes + sizeof(*bundle) + sizeof(struct lb_receiver);
	enum lb_code code;

	if (frame_bytes == 0)
		return LB_INVALID_ARGUMENT;
	code = check_limits(partition, cost, error);
	if (code != LB_OK)
		return code;
	bundle = bundle_of(partition, records, record_count, frame_bytes, done, context);
	if (bundle == NULL)
		return lb_error_set(error, LB_NO_MEMORY, topic->name, partition->number, -1, "no memory for %zu records", record_count);
	charge(bundle, cost, record_count);
	if (record_count == 0) {
		lb_outcome_acknowledged(bundle, -1);
	} else {
		if (left != NULL)
			lb_sender_close(left);
		partition->growing = NULL;
	}
	lb_groups_schedule(partition);
	after_send(partition, true);
	return LB_OK;
}

enum lb_code
lb_topic_send_batch(struct lb_topic *topic, int32_t partition, const struct lb_payload *records, size_t record_count,
    lb_receipt_cb *done, void *context, struct lb_error *error)
{
	enum lb_code code;

	if (topic == NULL || (records == NULL && record_count > 0))
		return refuse_null(topic == NULL ? "the topic" : "the array of records", error);
	if (partition != LB_ANY_PARTITION && (partition < 0 || partition >= topic->partition_count))
		return no_partition(topic, partition, error);
	if (partition != LB_ANY_PARTITION)
		return send_together(&topic->partitions[partition], records, record_count, done, context, error);
	code = send_together(next_in_turn(topic), records, record_count, done, context, error);
	if (code == LB_OK && record_count > 0)
		take_turn(topic);
	return code;
}
