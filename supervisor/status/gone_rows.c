/* See gone_rows.h. */
#include "supervisor/status/gone_rows.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/array.h"
#include "common/clock.h"
#include "supervisor/status/counters.h"

enum { BUCKET_BITS = 17 };	/* a bucket for each row of the roster; only the used ones are touched */

static uint32_t *
find_bucket(const struct gone *gone, const struct roster_entry *entry)
{
	size_t hash = (size_t)(roster_hash_name(entry->name, gone->seed) >> (64 - BUCKET_BITS));

	return &gone->buckets[(hash + (size_t)entry->partition) % (1 << BUCKET_BITS)];
}

static void
link_row(struct gone *gone, struct gone_row *row)
{
	uint32_t *bucket = find_bucket(gone, &row->entry);

	row->next = *bucket;
	*bucket = (uint32_t)(row - gone->rows) + 1;
}

void
gone_rows_unlink(struct gone *gone)
{
	for (size_t i = 0; i < gone->count; i++)
		*find_bucket(gone, &gone->rows[i].entry) = 0;
}

void
gone_rows_link(struct gone *gone)
{
	for (size_t i = 0; i < gone->count; i++)
		link_row(gone, &gone->rows[i]);
}

struct gone_row *
gone_rows_find(const struct gone *gone, const struct roster_entry *entry)
{
	struct gone_row *row;

	if (gone == NULL || gone->count == 0)
		return NULL;
	for (uint32_t link = *find_bucket(gone, entry); link != 0; link = row->next) {
		row = &gone->rows[link - 1];
		if (row->entry.partition == entry->partition && strcmp(row->entry.name, entry->name) == 0)
			return row;
	}
	return NULL;
}

struct gone_row *
gone_rows_add(const struct pages_view *view, const struct roster_entry *entry)
{
	struct gone *gone = view->gone;
	struct gone_row *row;

	if (gone->buckets == NULL) {
		gone->buckets = calloc(1 << BUCKET_BITS, sizeof(*gone->buckets));
		gone->seed = view->now_ns;
	}
	if (gone->buckets == NULL || gone->count == ROSTER_ROWS ||
	    array_reserve(&gone->rows, &gone->capacity, gone->count + 1, sizeof(*row)) != 0)
		return NULL;
	row = &gone->rows[gone->count++];
	*row = (struct gone_row){ .entry = *entry, .topic = counters_find_topic(view->topics, entry->partition),
		.seen_ns = GONE_NEVER, .following_ns = GONE_NEVER, .forgotten_ns = GONE_NEVER,
		.progress.position = -1 };
	row->entry.gone = true;
	link_row(gone, row);
	return row;
}

bool
gone_rows_match(const struct gone_row *a, const struct gone_row *b)
{
	return a->topic == b->topic && strcmp(a->entry.name, b->entry.name) == 0;
}

size_t
gone_rows_count_consumer(const struct gone_row *rows, size_t limit)
{
	size_t count = 1;

	while (count < limit && gone_rows_match(rows, &rows[count]))
		count++;
	return count;
}

int64_t
gone_rows_measure_lag(const struct pages_view *view, const struct gone_row *row)
{
	struct counters_slot slot;

	counters_read_slot(view, row->topic, row->entry.partition - row->topic->first_number, &slot);
	return MAX(slot.high_watermark, row->entry.position) - row->entry.position;
}

int64_t
gone_rows_measure_absence_s(const struct pages_view *view, const struct gone_row *row)
{
	return (view->now_ns - row->seen_ns) / CLOCK_NS_PER_S;
}

bool
gone_rows_is_overdue(const struct pages_view *view, const struct gone_row *row)
{
	return row->entry.gone && gone_rows_measure_absence_s(view, row) >= GONE_RETURN_S;
}

int
gone_rows_compare_followers(const void *left, const void *right)
{
	const struct gone_follower *a = left, *b = right;

	if (a->lag != b->lag)
		return a->lag > b->lag ? -1 : 1;
	return a->topic != b->topic ? a->topic->first_number - b->topic->first_number : strcmp(a->name, b->name);
}

struct gone_follower
gone_rows_name_follower(const struct pages_view *view, const struct gone_row *row)
{
	struct gone_follower follower = { .topic = row->topic };

	if (view->settings != NULL && view->settings->show_readers)
		memcpy(follower.name, row->entry.name, sizeof(follower.name));
	return follower;
}
