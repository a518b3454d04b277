/*
 * See gone.h. The rows of a killed gateway vanish at once, so each update copies the present readers too. A hash table finds
 * the copies. Only those that the roster no longer has are sorted.
 */
#include "supervisor/status/gone.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/array.h"
#include "common/clock.h"
#include "supervisor/status/counters.h"

enum { BUCKET_BITS = 17 };	/* a bucket for each row of the roster; only the used ones are touched */

struct gone_row {
	struct roster_entry entry;	/* as last seen; entry.gone is true if the last update has not seen it */
	const struct topic *topic;
	int64_t active_ns;
	int64_t rank_ns;		/* the last activity of its topic and name; -1: the row is dropped */
	uint32_t next;			/* an index plus one; 0 ends the bucket's list */
};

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

static struct gone_row *
find_row(const struct gone *gone, const struct roster_entry *entry)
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

/* Returns NULL if there is no room. */
static struct gone_row *
add_row(const struct pages_view *view, const struct roster_entry *entry)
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
	*row = (struct gone_row){ .entry = *entry, .topic = counters_find_topic(view->topics, entry->partition) };
	row->entry.gone = true;
	link_row(gone, row);
	return row;
}

/* A consumer that returns from another address leaves a closed row with its old position. */
static bool
is_newer(const struct roster_entry *entry, const struct roster_entry *other)
{
	return entry->closed != other->closed ? other->closed : entry->idle_ns < other->idle_ns;
}

static void
copy_reader(const struct pages_view *view, const struct roster_entry *entry)
{
	struct gone_row *row = find_row(view->gone, entry);

	if (row == NULL)
		row = add_row(view, entry);
	if (row == NULL || (!row->entry.gone && !is_newer(entry, &row->entry)))
		return;
	row->entry = *entry;
	row->active_ns = view->now_ns - entry->idle_ns;
}

/* Returns the number of rows that the roster no longer has. */
static size_t
move_absent_to_front(struct gone *gone)
{
	size_t count = 0;

	for (size_t i = 0; i < gone->count; i++) {
		struct gone_row row = gone->rows[i];

		if (row.entry.gone) {
			gone->rows[i] = gone->rows[count];
			gone->rows[count++] = row;
		}
	}
	return count;
}

static int
compare_names(const void *left, const void *right)
{
	const struct gone_row *a = left, *b = right;
	int order = strcmp(a->entry.name, b->entry.name);

	return order != 0 ? order : a->entry.partition - b->entry.partition;
}

static int
compare_ranks(const void *left, const void *right)
{
	const struct gone_row *a = left, *b = right;

	if (a->rank_ns != b->rank_ns)
		return a->rank_ns > b->rank_ns ? -1 : 1;
	return compare_names(a, b);
}

static bool
is_same_consumer(const struct gone_row *a, const struct gone_row *b)
{
	return a->topic == b->topic && strcmp(a->entry.name, b->entry.name) == 0;
}

static bool
has_lag(const struct pages_view *view, const struct gone_row *row)
{
	struct counters_slot slot;

	counters_read_slot(view, row->topic, row->entry.partition - row->topic->first_number, &slot);
	return row->entry.position < slot.high_watermark;
}

/* Ranks the rows of the first consumer, and returns their number. A lag in one partition keeps all, because they will lag too. */
static size_t
rank_consumer(const struct pages_view *view, struct gone_row *rows, size_t limit)
{
	int64_t oldest_ns = view->now_ns - GONE_KEEP_S * (int64_t)CLOCK_NS_PER_S, newest_ns = -1;
	bool lags = false;
	size_t count;

	for (count = 0; count < limit && is_same_consumer(rows, &rows[count]); count++) {
		newest_ns = MAX(newest_ns, rows[count].active_ns);
		lags |= has_lag(view, &rows[count]);
	}
	for (size_t i = 0; i < count; i++)
		rows[i].rank_ns = lags && rows[i].active_ns > oldest_ns ? newest_ns : -1;
	return count;
}

/* Moves the rows that stay to the front, and returns their number. */
static size_t
select_rows(const struct pages_view *view, struct gone_row *rows, size_t count)
{
	size_t kept, names = 0;

	qsort(rows, count, sizeof(*rows), compare_names);
	for (size_t i = 0; i < count;)
		i += rank_consumer(view, rows + i, count - i);
	qsort(rows, count, sizeof(*rows), compare_ranks);
	for (kept = 0; kept < count && rows[kept].rank_ns >= 0; kept++) {
		if (kept == 0 || !is_same_consumer(&rows[kept - 1], &rows[kept]))
			names++;
		if (names > GONE_NAMES)
			break;
	}
	return kept;
}

void
gone_update(const struct pages_view *view)
{
	struct gone *gone = view->gone;
	struct roster_entry entry;
	size_t absent;

	for (size_t i = 0; i < gone->count; i++)
		gone->rows[i].entry.gone = true;
	for (uint32_t cursor = 0; roster_next(&cursor, view->now_ns, &entry);)
		if (entry.role == ROSTER_READER && entry.name[0] != '\0')
			copy_reader(view, &entry);
	absent = move_absent_to_front(gone);
	gone->gone_count = 0;
	if (absent == 0)
		return;
	for (size_t i = 0; i < gone->count; i++)
		*find_bucket(gone, &gone->rows[i].entry) = 0;
	gone->gone_count = select_rows(view, gone->rows, absent);
	memmove(gone->rows + gone->gone_count, gone->rows + absent, (gone->count - absent) * sizeof(*gone->rows));
	gone->count -= absent - gone->gone_count;
	for (size_t i = 0; i < gone->count; i++)
		link_row(gone, &gone->rows[i]);
}

void
gone_forget(struct gone *gone)
{
	free(gone->rows);
	free(gone->buckets);
	*gone = (struct gone){ 0 };
}

bool
gone_next(const struct pages_view *view, uint32_t *cursor, struct roster_entry *entry)
{
	const struct gone_row *row;

	if (roster_next(cursor, view->now_ns, entry)) {
		/* The newest closed row of a name will be gone next, so a loss must show in the meantime too. */
		row = entry->closed && entry->role == ROSTER_READER ? find_row(view->gone, entry) : NULL;
		if (row != NULL && row->entry.connection == entry->connection)
			entry->needs = entry->received;
		return true;
	}
	*cursor = MAX(*cursor, ROSTER_ROWS);
	if (view->gone == NULL || *cursor - ROSTER_ROWS >= view->gone->gone_count)
		return false;
	row = &view->gone->rows[(*cursor)++ - ROSTER_ROWS];
	*entry = row->entry;
	entry->closed = true;
	entry->needs = entry->received;
	entry->idle_ns = view->now_ns - row->active_ns;
	entry->records_per_s = 0;
	return true;
}

bool
gone_count_overtaken(const struct pages_view *view, uint32_t cursor, const struct roster_entry *entry)
{
	struct gone_row *row = find_row(view->gone, entry);

	if (entry->gone ? entry->counted : !roster_count_overtaken(cursor, entry))
		return false;
	if (entry->gone)
		roster_add_overtaken(entry->partition);
	if (row != NULL && row->entry.connection == entry->connection)
		row->entry.counted = true;
	return true;
}
