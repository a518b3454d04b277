/* See history.h. Boards are untrusted, so all arithmetic on their numbers is unsigned. */
#include "supervisor/status/history.h"

#include <stdlib.h>

#include "common/clock.h"
#include "supervisor/status/consumers.h"
#include "supervisor/status/counters.h"
#include "supervisor/status/page.h"

/* One interval. A negative value is unknown. */
struct sample {
	int64_t end_ns, duration_ms;
	int64_t produced_records, produced_bytes, fetched_bytes, fsyncs, fsync_mean_us, fsync_p99_us;
	int64_t fetch_held, reader_lag, size_bytes, data_free_bytes;
	struct consumer consumer;	/* with the largest lag; its topic is NULL if there is none */
};

/*
 * A counter's value at the last two marks. A mark is taken every HISTORY_MARK_SAMPLES samples. The two values give a partition's
 * rate, so it needs no ring of samples.
 */
struct marks {
	uint64_t older, newer;
};

struct history {
	int64_t sampled_ns;	/* the end of the newest sample */
	struct counters_totals totals;	/* at that time */
	int64_t count;		/* of all samples so far */
	struct sample ring[HISTORY_SAMPLES];
	struct marks marked_ns;
	struct marks written[];	/* per partition, topic by topic */
};

/* A counter that went back has no increase. */
static int64_t
get_increase(uint64_t now, uint64_t before)
{
	return now - before > INT64_MAX ? 0 : (int64_t)(now - before);
}

/* Bytes appended to a partition, with record headers. */
static uint64_t
read_written(const struct pages_view *view, const struct topic *topic, int32_t partition)
{
	struct counters_slot slot;

	counters_read_slot(view, topic, partition, &slot);
	return (uint64_t)board_get(&slot.board->produced_bytes) +
	    (uint64_t)board_get(&slot.board->produced_records) * record_header_bytes(topic->log.record_format);
}

static void
set_marks(struct history *history, const struct pages_view *view)
{
	struct marks *written = history->written;

	history->marked_ns = (struct marks){ history->marked_ns.newer, (uint64_t)view->now_ns };
	for (int32_t i = 0; i < view->topics->count; i++)
		for (int32_t k = 0; k < view->topics->list[i].partition_count; k++, written++)
			*written = (struct marks){ written->newer, read_written(view, &view->topics->list[i], k) };
}

/* Returns -1 if no partition has a reader. */
static int64_t
find_largest_lag(const struct pages_view *view)
{
	struct counters_slot slot;
	int64_t lag = -1;

	for (int32_t i = 0; i < view->topics->count; i++)
		for (int32_t k = 0; k < view->topics->list[i].partition_count; k++) {
			counters_read_slot(view, &view->topics->list[i], k, &slot);
			if (slot.has_reader && slot.reader_lag > lag)
				lag = slot.reader_lag;
		}
	return lag;
}

/* The percentile is an upper bound: the limit of its bucket, or the time of all flushes together if that is less. */
static void
measure_fsyncs(struct sample *sample, const struct counters_totals *now, const struct counters_totals *before)
{
	int64_t sum_us = get_increase(now->fsync_ns, before->fsync_ns) / CLOCK_NS_PER_US;
	uint64_t up_to[BOARD_BUCKETS], count = 0;
	int bucket = 0;

	for (int i = 0; i < BOARD_BUCKETS; i++) {
		count += (uint64_t)get_increase(now->fsync_buckets[i], before->fsync_buckets[i]);
		up_to[i] = count;
	}
	sample->fsyncs = (int64_t)count;
	sample->fsync_mean_us = sample->fsync_p99_us = -1;
	if (sample->fsyncs <= 0)
		return;
	while (bucket < BOARD_BUCKETS - 1 && up_to[bucket] < count - count / 100)
		bucket++;
	sample->fsync_mean_us = sum_us / sample->fsyncs;
	sample->fsync_p99_us = bucket < BOARD_BUCKETS - 1 && board_bucket_us[bucket] < sum_us ? board_bucket_us[bucket] : sum_us;
}

void
history_add_sample(struct history *history, const struct pages_view *view)
{
	struct sample *sample = &history->ring[history->count++ % HISTORY_SAMPLES];
	const struct counters_totals now = counters_sum_totals(view), *before = &history->totals;

	*sample = (struct sample){
		.end_ns = view->now_ns,
		.duration_ms = (view->now_ns - history->sampled_ns) / CLOCK_NS_PER_MS,
		.produced_records = get_increase(now.produced_records, before->produced_records),
		.produced_bytes = get_increase(now.produced_bytes, before->produced_bytes),
		.fetched_bytes = get_increase(now.fetched_bytes, before->fetched_bytes),
		.fetch_held = counters_sum_workers(view, OF_WORKER(fetch_held)),
		.reader_lag = find_largest_lag(view),
		.size_bytes = counters_sum_partitions(view, OF_PARTITION(size_bytes)),
		.data_free_bytes = view->data_free_bytes,
	};
	if (view->consumers != NULL && view->consumers->count > 0)
		sample->consumer = view->consumers->rows[0];
	measure_fsyncs(sample, &now, before);
	history->sampled_ns = view->now_ns;
	history->totals = now;
	if (history->count % HISTORY_MARK_SAMPLES == 0)
		set_marks(history, view);
}

struct history *
history_new(const struct topics *topics, int64_t now_ns)
{
	struct history *history = calloc(1, sizeof(*history) + counters_count_partitions(topics) * sizeof(history->written[0]));

	if (history == NULL)
		return NULL;
	history->sampled_ns = now_ns;
	history->marked_ns = (struct marks){ (uint64_t)now_ns, (uint64_t)now_ns };
	return history;
}

void
history_free(struct history *history)
{
	free(history);
}

/* ---- /history.json ---- */

/* Puts `prefix` and the value, or null for a negative one. */
static void
put_value(struct page *page, const char *prefix, int64_t value)
{
	page_put_text(page, prefix);
	if (value < 0)
		page_put_text(page, "null");
	else
		page_put_number(page, value);
}

static void
put_sample(struct page *page, const struct sample *sample, const struct pages_view *view)
{
	put_value(page, "{\"age_ms\":", (view->now_ns - sample->end_ns) / CLOCK_NS_PER_MS);
	put_value(page, ",\"duration_ms\":", sample->duration_ms);
	put_value(page, ",\"produced_records\":", sample->produced_records);
	put_value(page, ",\"produced_bytes\":", sample->produced_bytes);
	put_value(page, ",\"fetched_bytes\":", sample->fetched_bytes);
	put_value(page, ",\"fsyncs\":", sample->fsyncs);
	put_value(page, ",\"fsync_mean_us\":", sample->fsync_mean_us);
	put_value(page, ",\"fsync_p99_us\":", sample->fsync_p99_us);
	put_value(page, ",\"fetch_held\":", sample->fetch_held);
	put_value(page, ",\"size_bytes\":", sample->size_bytes);
	put_value(page, ",\"data_free_bytes\":", sample->data_free_bytes);
	put_value(page, ",\"reader_lag\":", sample->reader_lag);
	/* A reload that turns the names off also hides the earlier ones. */
	if (sample->consumer.topic != NULL && view->settings->show_readers) {
		page_put_text(page, ",\"consumer\":");
		consumers_put_json(page, &sample->consumer);
	}
	page_put_text(page, "}");
}

static void
put_topic(struct page *page, const struct pages_view *view, const struct topic *topic, const struct marks *written)
{
	page_put_text(page, "{\"topic\":");
	page_put_json(page, topic->name);
	put_value(page, ",\"segment_bytes\":", topics_segment_bytes(&topic->log));
	put_value(page, ",\"retention_bytes\":", topic->log.retention_bytes);
	put_value(page, ",\"retention_age_ms\":", topic->log.retention_age_ms);
	put_value(page, ",\"retention_check_interval_ms\":", topic->log.retention_check_interval_ms);
	page_put_text(page, ",\"written_bytes\":[");
	for (int32_t i = 0; i < topic->partition_count; i++)
		put_value(page, i > 0 ? "," : "", get_increase(read_written(view, topic, i), written[i].older));
	page_put_text(page, "]}");
}

int
history_render(const struct history *history, const struct pages_view *view, struct evbuffer *to)
{
	int64_t first = history->count > HISTORY_SAMPLES ? history->count - HISTORY_SAMPLES : 0;
	const struct marks *written = history->written;
	struct page page = { .to = to };

	put_value(&page, "{\"unix_ms\":", view->wall_ms);
	put_value(&page, ",\"data_total_bytes\":", view->data_total_bytes);
	put_value(&page, ",\"written_ms\":", (view->now_ns - (int64_t)history->marked_ns.older) / CLOCK_NS_PER_MS);
	page_put_text(&page, ",\"samples\":[");
	for (int64_t i = first; i < history->count; i++) {
		page_put_text(&page, i > first ? "," : "");
		put_sample(&page, &history->ring[i % HISTORY_SAMPLES], view);
	}
	page_put_text(&page, "],\"topics\":[");
	for (int32_t i = 0; i < view->topics->count; i++) {
		page_put_text(&page, i > 0 ? "," : "");
		put_topic(&page, view, &view->topics->list[i], written);
		written += view->topics->list[i].partition_count;
	}
	page_put_text(&page, "]}\n");
	return page_end(&page);
}
