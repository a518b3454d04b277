/* Typographic characters and their ASCII forms; see typography.h. */
#include "common/config/typography.h"

#include <stdbool.h>
#include <string.h>

/* A range of characters whose UTF-8 differs only in the last byte. */
struct range {
	const char *first;
	unsigned char last_byte;
	char ascii;		/* 0: invisible */
};

static const struct range ranges[] = {
	{ "\xc2\xa0", 0xa0, ' ' },	/* no-break space */
	{ "\xc2\xad", 0xad, 0 },	/* soft hyphen */
	{ "\xe2\x80\x80", 0x8a, ' ' },	/* en space to hair space */
	{ "\xe2\x80\x8b", 0x8f, 0 },	/* zero-width characters, marks of direction */
	{ "\xe2\x80\x90", 0x91, '-' },	/* hyphens */
	{ "\xe2\x80\x98", 0x9b, '\'' },
	{ "\xe2\x80\x9c", 0x9f, '"' },
	{ "\xe2\x80\xaa", 0xae, 0 },	/* embeddings of direction */
	{ "\xe2\x80\xaf", 0xaf, ' ' },	/* narrow no-break space */
	{ "\xe2\x81\xa0", 0xa9, 0 },	/* word joiner, isolates of direction */
	{ "\xe3\x80\x80", 0x80, ' ' },	/* ideographic space */
	{ "\xef\xbb\xbf", 0xbf, 0 },	/* byte order mark of a file that was appended */
};

/* `after_ascii`: the byte at `text` cannot continue a UTF-8 character. Returns NULL for an ordinary character. */
static const struct range *
match_range(const char *text, bool after_ascii)
{
	static const struct range latin1_space = { "\xa0", 0xa0, ' ' };
	const unsigned char *bytes = (const unsigned char *)text;

	if (bytes[0] < 0x80)
		return NULL;
	for (const struct range *range = ranges; range < ranges + sizeof(ranges) / sizeof(ranges[0]); range++) {
		size_t last = strlen(range->first) - 1;

		if (strncmp(text, range->first, last) == 0 && bytes[last] >= (unsigned char)range->first[last] &&
		    bytes[last] <= range->last_byte)
			return range;
	}
	return after_ascii && bytes[0] == latin1_space.last_byte ? &latin1_space : NULL;
}

static bool
ends_in_ascii(const char *start, const char *end)
{
	return end == start || (unsigned char)end[-1] < 0x80;
}

char *
typography_find(char *text)
{
	for (char *at = text; *at != '\0'; at++)
		if (match_range(at, ends_in_ascii(text, at)) != NULL)
			return at;
	return NULL;
}

void
typography_undo(char *text)
{
	char *to = text;

	for (const char *from = text; *from != '\0';) {
		const struct range *range = match_range(from, ends_in_ascii(text, to));

		if (range == NULL) {
			*to++ = *from++;
			continue;
		}
		if (range->ascii != 0)
			*to++ = range->ascii;
		from += strlen(range->first);
	}
	*to = '\0';
}
