/*
 * Throughput per second, and a histogram of latencies whose buckets widen with their value.
 */
#include "client/tool/bench/tally.h"

#include <sys/param.h>

#include "common/clock.h"

static int
find_bucket(int64_t ns)
{
	int shift = 63 - __builtin_clzll((uint64_t)ns | TALLY_STEPS) - TALLY_STEP_BITS;

	return shift * TALLY_STEPS + (int)(ns >> shift);
}

void
tally_add_records(struct tally *tally, int64_t at_ns, int64_t records, int64_t bytes)
{
	for (; tally->whole_seconds < at_ns / CLOCK_NS_PER_S; tally->whole_seconds++) {
		if (tally->whole_seconds == 0 || tally->second_records < tally->worst_second_records)
			tally->worst_second_records = tally->second_records;
		tally->second_records = 0;
	}
	tally->second_records += records;
	tally->records += records;
	tally->bytes += bytes;
}

void
tally_add_latency(struct tally *tally, int64_t latency_ns)
{
	tally->buckets[find_bucket(latency_ns)]++;
	tally->samples++;
	tally->max_ns = MAX(tally->max_ns, latency_ns);
}

int64_t
tally_percentile_ns(const struct tally *tally, int per_mille)
{
	int64_t rank = howmany(tally->samples * per_mille, 1000), next_bucket_ns;
	int bucket = 0, shift;

	while (rank > tally->buckets[bucket])
		rank -= tally->buckets[bucket++];
	shift = MAX(bucket / TALLY_STEPS - 1, 0);
	next_bucket_ns = (int64_t)(bucket - shift * TALLY_STEPS + 1) << shift;
	return MIN(next_bucket_ns - 1, tally->max_ns);
}

int64_t
tally_count_below(const struct tally *tally, int64_t limit_ns)
{
	int64_t count = 0;

	for (int bucket = find_bucket(limit_ns); bucket > 0; bucket--)
		count += tally->buckets[bucket - 1];
	return count;
}
