/* Compares the processor's CRC-32C with the table's at every length and alignment. tests/unit/portable.sh runs it. */
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include "common/crc32c.h"

/* Covers every remainder after none, one and two interleaved blocks. */
enum { LENGTHS = 1200, ALIGNMENTS = 8, GUARD = 0xA5 };

static bool
sums_agree(uint8_t *to, const uint8_t *from, size_t size)
{
	size_t head = size / 5;
	uint32_t sum;

	memset(to - 1, GUARD, size + 2);
	sum = crc32c_copy(to, from, size);
	return sum == crc32c_by_table(from, size) && sum == crc32c(from, size) &&
	    sum == crc32c_extend(crc32c(from, head), from + head, size - head) &&
	    memcmp(to, from, size) == 0 && to[-1] == GUARD && to[size] == GUARD;
}

int
main(void)
{
	static uint8_t from[LENGTHS + ALIGNMENTS], to[LENGTHS + ALIGNMENTS];
	uint32_t state = 1;

	for (size_t i = 0; i < sizeof(from); i++) {
		state = state * 1664525 + 1013904223;
		from[i] = (uint8_t)(state >> 24);
	}
	for (size_t size = LENGTHS; size-- > 0;) {
		for (size_t at = 0; at < ALIGNMENTS; at++) {
			if (sums_agree(to + ALIGNMENTS - at, from + at, size))
				continue;
			printf("wrong: %zu bytes at alignment %zu\n", size, at);
			return 1;
		}
	}
	return crc32c("123456789", 9) != 0xE3069283;
}
