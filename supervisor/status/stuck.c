/* See stuck.h. The followers are sorted into their shares only while some partition has stood still for long enough. */
#include "supervisor/status/stuck.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "supervisor/status/counters.h"
#include "supervisor/status/gone_rows.h"

static bool
has_lasted(const struct pages_view *view, int64_t since_ns, int64_t seconds)
{
	return since_ns != GONE_NEVER && (view->now_ns - since_ns) / CLOCK_NS_PER_S >= seconds;
}

/* ---- one partition ---- */

/*
 * Returns true if the reader has moved. A reader of batches asks for its next page before it has saved. In a restart loop, it
 * therefore shows its saved position and a later one in turn, and neither is a move.
 */
static bool
take_position(struct stuck_progress *progress, int64_t position)
{
	int64_t last = progress->position;

	progress->position = position;
	if (position == last || (progress->repeats && last == progress->base))
		return false;
	progress->repeats = last >= 0 && position == progress->base;
	if (!progress->repeats)
		progress->base = last;
	return !progress->repeats;
}

/* After a long absence, a follower has been reported as gone. It then begins again, because it needs time for its backlog. */
static bool
has_work(const struct pages_view *view, const struct gone_row *row)
{
	struct counters_slot slot;

	if (row->entry.gone && gone_rows_measure_absence_s(view, row) >= GONE_RESTART_S)
		return false;
	counters_read_slot(view, row->topic, row->entry.partition - row->topic->first_number, &slot);
	return !slot.failed && slot.high_watermark > row->entry.position;
}

static void
note_progress(const struct pages_view *view, struct gone_row *row)
{
	struct stuck_progress *progress = &row->progress;
	bool has_moved = take_position(progress, row->entry.position);
	bool is_overdue = gone_rows_is_overdue(view, row);

	if (has_moved)
		progress->moved_ns = view->now_ns;
	if (!has_work(view, row)) {
		progress->unread_ns = progress->returned_ns = GONE_NEVER;
	} else if (has_moved || progress->unread_ns == GONE_NEVER) {
		progress->unread_ns = view->now_ns;
		progress->returned_ns = GONE_NEVER;
	} else if (progress->was_overdue && !is_overdue && progress->returned_ns == GONE_NEVER) {
		progress->returned_ns = view->now_ns;
	}
	progress->was_overdue = is_overdue;
	progress->is_stuck = false;
}

/* A follower that has left is only gone. One that has returned in vain stays stuck between its restarts. */
static bool
stands_still(const struct pages_view *view, const struct gone_row *row, int64_t seconds)
{
	const struct stuck_progress *progress = &row->progress;

	if (!row->is_follower || !has_lasted(view, progress->unread_ns, seconds))
		return false;
	if (progress->returned_ns == GONE_NEVER)
		return !progress->was_overdue;
	return has_lasted(view, progress->returned_ns, STUCK_RETURN_S);
}

/* ---- shares and followers; these work on sorted copies of the rows ---- */

static int
compare_shares(const void *left, const void *right)
{
	const struct gone_row *a = left, *b = right;
	int order = strcmp(a->entry.name, b->entry.name);

	if (order != 0)
		return order;
	if (a->topic == b->topic && a->entry.share != b->entry.share)
		return a->entry.share < b->entry.share ? -1 : 1;
	return a->entry.partition - b->entry.partition;
}

static void
add_partition(const struct pages_view *view, struct gone_follower *follower, const struct gone_row *row, int64_t since_ns)
{
	int64_t lag = gone_rows_measure_lag(view, row);

	gone_rows_find(view->gone, &row->entry)->progress.is_stuck = true;
	follower->lag += MIN(lag, INT64_MAX - follower->lag);
	follower->partitions++;
	if (view->now_ns - since_ns > follower->idle_ns) {
		follower->idle_ns = view->now_ns - since_ns;
		follower->partition = row->entry.partition - row->topic->first_number;
	}
}

/* Adds the stuck partitions of one share to `follower`. Returns true if the whole share stands still. */
static bool
judge_share(const struct pages_view *view, struct gone_follower *follower, const struct gone_row *rows, size_t count)
{
	int64_t moved_ns = GONE_NEVER;
	bool is_still = false;

	for (const struct gone_row *row = rows; row < rows + count; row++) {
		moved_ns = MAX(moved_ns, row->progress.moved_ns);
		is_still |= stands_still(view, row, STUCK_SHARE_S);
	}
	is_still &= has_lasted(view, moved_ns, STUCK_SHARE_S);
	for (const struct gone_row *row = rows; row < rows + count; row++) {
		if (is_still && row->progress.unread_ns != GONE_NEVER)
			add_partition(view, follower, row, MAX(row->progress.unread_ns, moved_ns));
		else if (stands_still(view, row, STUCK_PARTITION_S))
			add_partition(view, follower, row, row->progress.unread_ns);
	}
	return is_still;
}

/* `partitions` is 0 if the follower is not stuck. */
static struct gone_follower
judge_follower(const struct pages_view *view, const struct gone_row *rows, size_t count)
{
	struct gone_follower follower = gone_rows_name_follower(view, rows);
	bool is_still = true;

	for (size_t first = 0, end = 1; first < count; first = end++) {
		while (end < count && rows[end].entry.share == rows[first].entry.share)
			end++;
		if (!judge_share(view, &follower, rows + first, end - first))
			is_still = false;
	}
	if (is_still)
		follower.partition = -1;
	return follower;
}

/* Keeps the list sorted. If it is full, the smallest lag drops out. */
static void
list_follower(struct gone *gone, const struct gone_follower *follower)
{
	size_t at = gone->stuck_count;

	while (at > 0 && gone_rows_compare_followers(follower, &gone->stuck[at - 1]) < 0)
		at--;
	if (at == GONE_NAMES)
		return;
	gone->stuck_count = MIN(gone->stuck_count + 1, GONE_NAMES);
	memmove(gone->stuck + at + 1, gone->stuck + at, (gone->stuck_count - 1 - at) * sizeof(*follower));
	gone->stuck[at] = *follower;
}

static void
judge_followers(const struct pages_view *view)
{
	struct gone *gone = view->gone;
	struct gone_row *rows = reallocarray(nullptr, gone->count, sizeof(*rows));
	size_t count = 0;

	if (rows == nullptr)
		return;
	for (size_t i = 0; i < gone->count; i++)
		if (gone->rows[i].is_follower)
			rows[count++] = gone->rows[i];
	qsort(rows, count, sizeof(*rows), compare_shares);
	for (size_t i = 0, length; i < count; i += length) {
		struct gone_follower follower;

		length = gone_rows_count_consumer(rows + i, count - i);
		follower = judge_follower(view, rows + i, length);
		if (follower.partitions > 0)
			list_follower(gone, &follower);
	}
	free(rows);
}

void
stuck_update(const struct pages_view *view)
{
	struct gone *gone = view->gone;
	bool has_suspect = false;

	for (size_t i = 0; i < gone->count; i++) {
		note_progress(view, &gone->rows[i]);
		has_suspect |= stands_still(view, &gone->rows[i], STUCK_SHARE_S);
	}
	gone->stuck_count = 0;
	if (has_suspect)
		judge_followers(view);
}

bool
stuck_has_reader(const struct gone *gone, const struct roster_entry *entry)
{
	const struct gone_row *row;

	if (gone == nullptr || gone->stuck_count == 0 || entry->role != ROSTER_READER)
		return false;
	row = gone_rows_find(gone, entry);
	return row != nullptr && row->progress.is_stuck;
}
