/* See times.h. */
#include "worker/storage/times.h"

#include <sys/param.h>

#include "common/array.h"

enum {
	FIRST_CAPACITY = 16,		/* enough for the time between two recovery points */
	MODIFIED_LAG_MS = 60000,	/* a modification time can lag by the kernel's write-back interval */
};

void
times_free(struct times *times)
{
	free(times->marks);
	*times = (struct times){ 0 };
}

int
times_add(struct times *times, int64_t offset, int64_t ms)
{
	if (array_reserve(&times->marks, &times->capacity, MAX(times->count + 1, FIRST_CAPACITY), sizeof(*times->marks)) == -1)
		return -1;
	times->marks[times->count++] = (struct time_mark){ offset, ms };
	return 0;
}

void
times_note(struct times *times, int64_t offset, int64_t now_ms)
{
	int64_t second_ms = now_ms - now_ms % TIMES_SPAN_MS;

	if (times->count > 0 && times->marks[times->count - 1].ms == second_ms)
		return;
	if (times_add(times, offset, second_ms) == -1)
		times->count = 0;
}

static size_t
count_below(const struct times *times, int64_t offset)
{
	size_t count = 0;

	while (count + 1 < times->count && times->marks[count + 1].offset <= offset)
		count++;
	return count;
}

void
times_drop_below(struct times *times, int64_t offset)
{
	size_t count = count_below(times, offset);

	if (count == 0)
		return;
	times->count -= count;
	memmove(times->marks, times->marks + count, times->count * sizeof(*times->marks));
}

struct times
times_view_from(const struct times *times, int64_t offset)
{
	for (size_t i = times->count; i-- > 0;)
		if (times->marks[i].offset <= offset)
			return (struct times){ .marks = times->marks + i, .count = times->count - i };
	return (struct times){ 0 };
}

int64_t
times_estimate(int64_t last_append_ms)
{
	return ~(MIN(MAX(last_append_ms, 0), INT64_MAX / 2) + MODIFIED_LAG_MS);
}

/* The `ms` of a mark for undated records that precede the mark with this `ms`. */
static int64_t
estimate_before(int64_t ms)
{
	return ms < 0 ? ms : ~(MIN(ms, INT64_MAX / 2) + TIMES_SPAN_MS - 1);
}

int
times_copy(struct times *to, const struct times *from, int64_t begin, int64_t end, int64_t now_ms)
{
	if (begin >= end)
		return 0;
	if (from->count == 0)
		return times_add(to, begin, ~now_ms);
	if (from->marks[0].offset > begin && times_add(to, begin, estimate_before(from->marks[0].ms)) == -1)
		return -1;
	for (size_t i = count_below(from, begin); i < from->count && from->marks[i].offset < end; i++)
		if (times_add(to, MAX(from->marks[i].offset, begin), from->marks[i].ms) == -1)
			return -1;
	return 0;
}

void
times_extend_range(struct times_range *range, int64_t ms)
{
	if (range->latest_ms == 0 || ms < range->earliest_ms)
		range->earliest_ms = MAX(ms, 0);
	range->latest_ms = ms < 0 || ms > INT64_MAX / 2 ? INT64_MAX : MAX(range->latest_ms, ms + TIMES_SPAN_MS - 1);
	range->last_ms = ms;
}

int32_t
times_measure_span(const struct times_range *range, int64_t last_append_ms)
{
	if (range->earliest_ms <= 0 || range->earliest_ms > last_append_ms || last_append_ms > INT64_MAX / 2 ||
	    range->latest_ms >= last_append_ms + TIMES_SPAN_MS || last_append_ms - range->earliest_ms >= INT32_MAX)
		return 0;
	return (int32_t)(last_append_ms - range->earliest_ms + 1);
}
