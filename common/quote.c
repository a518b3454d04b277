/* See quote.h. */
#include "common/quote.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

char *
quote_escape(const char *path)
{
	constexpr size_t longest = sizeof("'$'\\177''");
	char *text = calloc(strlen(path) + 1, longest), *to = text;

	for (; text != nullptr && *path != '\0'; path++) {
		if (*path == '\'')
			to = stpcpy(to, "'\\''");
		else if ((unsigned char)*path < ' ' || *path == 0x7F)
			to += snprintf(to, longest, "'$'\\%03o''", (unsigned char)*path);
		else
			*to++ = *path;
	}
	return text;
}
