/*
 * The first bytes of a record of bench e2e: the run's random tag and the record's scheduled time, as printable digits.
 * The time wraps after 114 minutes, which limits a latency but not the run.
 */
#ifndef BENCH_STAMP_H
#define BENCH_STAMP_H

#include <stdint.h>

enum { STAMP_BYTES = 10, STAMP_DIGIT_BITS = 6, STAMP_TAG_BITS = 24, STAMP_TIME_BITS = 36, STAMP_TICK_NS = 100 };

#define STAMP_MASK(bits) ((UINT64_C(1) << (bits)) - 1)

static inline void
stamp_write(uint8_t *to, uint32_t tag, int64_t at_ns)
{
	uint64_t stamp = (uint64_t)(at_ns / STAMP_TICK_NS) << STAMP_TAG_BITS | (tag & STAMP_MASK(STAMP_TAG_BITS));

	for (int i = 0; i < STAMP_BYTES; i++, stamp >>= STAMP_DIGIT_BITS)
		to[i] = (uint8_t)('0' + (stamp & STAMP_MASK(STAMP_DIGIT_BITS)));
}

/* Returns -1 if the bytes are not a stamp with this tag. */
static inline int64_t
stamp_read_age_ns(const uint8_t *from, uint32_t tag, int64_t now_ns)
{
	uint64_t stamp = 0, ticks;

	for (int i = STAMP_BYTES - 1; i >= 0; i--) {
		uint8_t digit = (uint8_t)(from[i] - '0');

		if (digit > STAMP_MASK(STAMP_DIGIT_BITS))
			return -1;
		stamp = stamp << STAMP_DIGIT_BITS | digit;
	}
	if (((stamp ^ tag) & STAMP_MASK(STAMP_TAG_BITS)) != 0)
		return -1;
	ticks = (uint64_t)(now_ns / STAMP_TICK_NS) - (stamp >> STAMP_TAG_BITS);
	return (int64_t)(ticks & STAMP_MASK(STAMP_TIME_BITS)) * STAMP_TICK_NS;
}

#endif
