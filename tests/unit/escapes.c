/* Compares JSON strings with a bytewise encoding, for every pattern of quotes. tests/unit/portable.sh runs it. */
#include <stdio.h>
#include <stdlib.h>

#include "client/shared/text.h"

enum { LENGTHS = 50, PATTERN_BITS = 9 };

uint8_t *
output_make_room(struct output *output, size_t bytes)
{
	(void)output, (void)bytes;
	abort();
}

static bool
encodings_agree(size_t size, unsigned pattern, size_t newline_at)
{
	static uint8_t buffer[64 * 1024];
	struct output output = { .buffer = buffer, .capacity = sizeof(buffer) };
	char text[LENGTHS] = "", expected[3 * LENGTHS] = "\"", *to = expected + 1;

	for (size_t i = 0; i < size; i++) {
		if (i == newline_at) {
			text[i] = '\n';
			to = stpcpy(to, "\\u000a");
		} else if (pattern >> i % PATTERN_BITS & 1) {
			*to++ = '\\';
			*to++ = text[i] = "\"\\"[i % 2];
		} else {
			*to++ = text[i] = (char)('#' + i);
		}
	}
	*to++ = '"';
	text_put_json(&output, text, size);
	return output.used == (size_t)(to - expected) && memcmp(buffer, expected, output.used) == 0;
}

int
main(void)
{
	for (size_t size = 0; size < LENGTHS; size++) {
		for (unsigned pattern = 0; pattern < 1U << PATTERN_BITS; pattern++) {
			if (encodings_agree(size, pattern, size) && encodings_agree(size, pattern, pattern % LENGTHS))
				continue;
			printf("wrong: %zu bytes with the pattern %#x\n", size, pattern);
			return 1;
		}
	}
	return 0;
}
