/* See rates.h. */
#include "supervisor/status/rates.h"

#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"

static void
read_partitions(struct rates_partition *partition, const struct pages_view *view)
{
	struct counters_slot slot;

	for (int32_t i = 0; i < view->topics->count; i++)
		for (int32_t k = 0; k < view->topics->list[i].partition_count; k++, partition++) {
			counters_read_slot(view, &view->topics->list[i], k, &slot);
			partition->records = board_get(&slot.board->produced_records);
			partition->bytes = board_get(&slot.board->produced_bytes);
		}
}

int
rates_take(struct rates *rates, const struct pages_view *view)
{
	struct rates_sample *latest = &rates->samples[rates->latest], *before = latest, *now;
	int64_t now_ns = view->now_ns;
	int next = 0;

	if (rates->latest == rates->older)	/* at first */
		rates->older = 1;
	while (next == rates->latest || next == rates->older)
		next++;
	now = &rates->samples[next];
	if (now->partitions == NULL)
		now->partitions = calloc(counters_count_partitions(view->topics) + 1, sizeof(*now->partitions));
	if (now->partitions == NULL)
		return -1;
	now->at_ns = now_ns;
	now->totals = counters_sum_totals(view);
	read_partitions(now->partitions, view);
	if (latest->at_ns != 0 && now_ns - latest->at_ns < RATES_MIN_MS * (int64_t)CLOCK_NS_PER_MS) {
		before = &rates->samples[rates->older];
	} else {
		rates->older = rates->latest;
		rates->latest = next;
	}
	rates->now = now;
	rates->before = before->at_ns == 0 || now_ns - before->at_ns > RATES_MAX_MS * (int64_t)CLOCK_NS_PER_MS ? NULL : before;
	return 0;
}

void
rates_free(struct rates *rates)
{
	for (int i = 0; i < 3; i++)
		free(rates->samples[i].partitions);
	memset(rates, 0, sizeof(*rates));
}

double
rates_per_second(const struct rates *rates, int64_t now, int64_t before)
{
	double seconds = (double)(rates->now->at_ns - rates->before->at_ns) / CLOCK_NS_PER_S;

	return now <= before || seconds <= 0 ? 0 : ((double)now - (double)before) / seconds;
}
