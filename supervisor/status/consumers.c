/*
 * See consumers.h. One pass over the roster links each reader into the list of its consumer, which a hash table finds. Each list
 * is then summed. Sorting a full roster would take several times as long.
 */
#include "supervisor/status/consumers.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "supervisor/status/counters.h"
#include "supervisor/status/gone.h"

enum { BUCKET_BITS = 17 };	/* a bucket for each row of the roster, because each can be a consumer */

/* One row of the roster. Here and below, a link is an index plus one, and 0 ends a list. */
struct reading {
	int64_t lag, idle_ns;
	float records_per_s;
	int32_t partition;
	uint32_t next;
	bool closed, gone, stuck, overtaken;
};

struct key {
	const struct topic *topic;
	uint32_t next, readings;
	char name[ROSTER_NAME_BYTES];
};

/* What the consumer that is being summed has in one partition. */
struct mark {
	const struct key *open, *counted;
	int64_t lag;
};

/* Only the used parts of `readings` and `keys` are touched, so only they take memory. */
struct tally {
	struct reading readings[ROSTER_ROWS];
	struct key keys[ROSTER_ROWS];
	uint32_t reading_count, key_count;
	uint32_t buckets[1 << BUCKET_BITS];
	struct mark marks[];	/* by a partition's number */
};

/*
 * The seed changes with each sum, so that no choice of names always collides. The topics of one name get nearby buckets, which
 * saves cache misses.
 */
static size_t
hash_key(const struct topic *topic, const char *name, int64_t seed)
{
	return ((size_t)(roster_hash_name(name, seed) >> (64 - BUCKET_BITS)) + (size_t)topic->first_number) % (1 << BUCKET_BITS);
}

/* `name` is padded with zeros. */
static struct key *
ensure_key(struct tally *tally, const struct topic *topic, const char *name, int64_t seed)
{
	uint32_t *bucket = &tally->buckets[hash_key(topic, name, seed)];
	struct key *key;

	/* The upper bound always holds, but clang-tidy cannot derive it. */
	for (uint32_t link = *bucket; link != 0 && link <= tally->key_count; link = key->next) {
		key = &tally->keys[link - 1];
		if (key->topic == topic && memcmp(key->name, name, sizeof(key->name)) == 0)
			return key;
	}
	key = &tally->keys[tally->key_count++];
	*key = (struct key){ .topic = topic, .next = *bucket };
	memcpy(key->name, name, sizeof(key->name));
	*bucket = tally->key_count;
	return key;
}

static void
add_reading(struct tally *tally, const struct pages_view *view, const struct roster_entry *entry)
{
	const struct topic *topic = counters_find_topic(view->topics, entry->partition);
	struct key *key = ensure_key(tally, topic, entry->name, view->now_ns);
	struct counters_slot slot;

	counters_read_slot(view, topic, entry->partition - topic->first_number, &slot);
	tally->readings[tally->reading_count++] = (struct reading){
		.lag = MAX(slot.high_watermark, entry->position) - entry->position,
		.idle_ns = entry->idle_ns,
		.records_per_s = (float)entry->records_per_s,
		.partition = entry->partition,
		.next = key->readings,
		.closed = entry->closed,
		.gone = entry->gone,
		.stuck = entry->stuck,
		.overtaken = entry->needs < slot.log_start,
	};
	key->readings = tally->reading_count;
}

static void
count_reading(struct consumer *consumer, const struct key *key, const struct reading *reading, struct mark *mark)
{
	if (mark->counted != key) {
		mark->counted = key;
		mark->lag = 0;
		if (!reading->gone)
			consumer->partitions++;
	}
	if (reading->lag > mark->lag) {
		consumer->lag += MIN(reading->lag - mark->lag, INT64_MAX - consumer->lag);
		mark->lag = reading->lag;
	}
	consumer->idle_ns = MAX(consumer->idle_ns, reading->idle_ns);
	consumer->records_per_s += reading->records_per_s;
	consumer->gone |= reading->gone;
	consumer->stuck |= reading->stuck;
	consumer->overtaken |= reading->overtaken;
}

/* A consumer that comes back from another address leaves closed rows with its old positions. So the open rows replace them. */
static struct consumer
sum_readings(struct tally *tally, const struct key *key)
{
	struct consumer consumer = { .topic = key->topic };
	const struct reading *reading;

	memcpy(consumer.name, key->name, sizeof(key->name));
	for (uint32_t link = key->readings; link != 0; link = reading->next) {
		reading = &tally->readings[link - 1];
		if (!reading->closed)
			tally->marks[reading->partition].open = key;
	}
	for (uint32_t link = key->readings; link != 0; link = reading->next) {
		reading = &tally->readings[link - 1];
		if (!reading->closed || tally->marks[reading->partition].open != key)
			count_reading(&consumer, key, reading, &tally->marks[reading->partition]);
	}
	return consumer;
}

static int
compare_consumers(const void *left, const void *right)
{
	const struct consumer *a = left, *b = right;

	if (a->lag != b->lag)
		return a->lag > b->lag ? -1 : 1;
	return a->topic != b->topic ? a->topic->first_number - b->topic->first_number : strcmp(a->name, b->name);
}

static void
keep_first(struct consumers *consumers, size_t limit)
{
	qsort(consumers->rows, consumers->count, sizeof(*consumers->rows), compare_consumers);
	consumers->count = MIN(consumers->count, limit);
}

/* Sorts at most twice `limit` rows at a time. After that, most rows need only a comparison with the last one that was kept. */
static int
select_rows(struct consumers *consumers, struct tally *tally, size_t limit)
{
	const struct consumer *last = NULL;

	consumers->rows = calloc(MIN(tally->key_count + 1, 2 * limit), sizeof(*consumers->rows));
	if (consumers->rows == NULL)
		return -1;
	for (size_t i = 0; i < tally->key_count; i++) {
		struct consumer consumer = sum_readings(tally, &tally->keys[i]);

		if (last == NULL || compare_consumers(&consumer, last) < 0)
			consumers->rows[consumers->count++] = consumer;
		if (consumers->count == 2 * limit) {
			keep_first(consumers, limit);
			last = &consumers->rows[limit - 1];
		}
	}
	keep_first(consumers, limit);
	consumers->omitted = tally->key_count - consumers->count;
	return 0;
}

int
consumers_sum(struct consumers *consumers, const struct pages_view *view, size_t limit)
{
	size_t mark_bytes = counters_count_partitions(view->topics) * sizeof(struct mark);
	struct tally *tally = malloc(sizeof(*tally) + mark_bytes);
	struct roster_entry entry;
	int result;

	*consumers = (struct consumers){ .incomplete = roster_is_incomplete(view->now_ns) };
	if (tally == NULL)
		return -1;
	tally->reading_count = tally->key_count = 0;
	memset(tally->buckets, 0, sizeof(tally->buckets));
	memset(tally->marks, 0, mark_bytes);
	for (uint32_t cursor = 0; gone_next(view, &cursor, &entry);)
		if (tally->reading_count == ROSTER_ROWS)
			consumers->incomplete = true;
		else if (entry.role == ROSTER_READER)
			add_reading(tally, view, &entry);
	result = select_rows(consumers, tally, limit);
	free(tally);
	return result;
}

void
consumers_put_json(struct page *page, const struct consumer *consumer)
{
	page_print(page, "{\"topic\":\"%s\",\"reader\":", consumer->topic->name);
	if (consumer->name[0] != '\0')
		page_put_json(page, consumer->name);
	else
		page_put_text(page, "null");
	page_print(page, ",\"lag\":%" PRId64 ",\"partitions\":%d,\"topic_partitions\":%d,\"records_per_second\":%.1f,"
	    "\"idle_seconds\":%.3f,\"overtaken\":%s,\"gone\":%s,\"stuck\":%s}", consumer->lag, (int)consumer->partitions,
	    (int)consumer->topic->partition_count, consumer->records_per_s, (double)consumer->idle_ns / CLOCK_NS_PER_S,
	    consumer->overtaken ? "true" : "false", consumer->gone ? "true" : "false", consumer->stuck ? "true" : "false");
}

void
consumers_put_rows(struct page *page, const struct pages_view *view, const struct topic *only)
{
	struct consumers consumers;

	if (consumers_sum(&consumers, view, ROSTER_ROWS) != 0)
		page->failed = true;
	if (consumers.incomplete)
		page_put_text(page, "incomplete\n");
	for (size_t i = 0; i < consumers.count; i++) {
		const struct consumer *row = &consumers.rows[i];

		if (only != NULL && row->topic != only)
			continue;
		page_print(page, "consumer %s %d %d %" PRId64 " %.1f %" PRId64 "%s\n", row->topic->name, (int)row->partitions,
		    (int)row->topic->partition_count, row->lag, row->records_per_s, row->idle_ns / CLOCK_NS_PER_MS,
		    row->overtaken ? " overtaken" : "");
		if (row->name[0] != '\0')
			page_print(page, "name %s\n", row->name);
		if (row->gone)
			page_put_text(page, "gone\n");
		if (row->stuck)
			page_put_text(page, "stuck\n");
	}
	free(consumers.rows);
}
