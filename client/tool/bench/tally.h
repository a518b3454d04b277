/*
 * Counts records and latencies in constant memory. It reads no clock: times are nanoseconds since the start of the run.
 */
#ifndef BENCH_TALLY_H
#define BENCH_TALLY_H

#include <stdint.h>

enum { TALLY_STEP_BITS = 7, TALLY_STEPS = 1 << TALLY_STEP_BITS };	/* buckets per power of two */

/* The caller zeroes a new tally. */
struct tally {
	int64_t records, bytes;
	int64_t whole_seconds;
	int64_t second_records;		/* in the current second */
	int64_t worst_second_records;	/* valid if whole_seconds > 0 */
	int64_t samples, max_ns;
	int64_t buckets[(64 - TALLY_STEP_BITS) * TALLY_STEPS];
};

/* at_ns never decreases. A last call with 0 records closes the seconds up to the end of the run. */
void tally_add_records(struct tally *tally, int64_t at_ns, int64_t records, int64_t bytes);
void tally_add_latency(struct tally *tally, int64_t latency_ns);

/* Returns the latency that this share of the samples does not exceed, rounded up by less than 1 %; 0 without samples. */
int64_t tally_percentile_ns(const struct tally *tally, int per_mille);
/* Counts the samples below limit_ns, which is rounded down by less than 1 %. */
int64_t tally_count_below(const struct tally *tally, int64_t limit_ns);

#endif
