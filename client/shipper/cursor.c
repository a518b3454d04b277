#include "client/shipper/cursor.h"

#include <stdlib.h>
#include <string.h>

/* Returns the text from the value of a field on, or "" without that field. */
static const char *
find_field(const struct cursor *cursor, const char *name)
{
	const char *field = strstr(cursor->text, name);

	return field == NULL ? "" : field + strlen(name);
}

/* No message can contain CURSOR_KEY, because JSON escapes the quotes in a string. */
bool
cursor_find(struct cursor *cursor, const char *data, size_t bytes)
{
	const char *start = memmem(data, bytes, CURSOR_KEY, strlen(CURSOR_KEY));
	struct cursor found = { 0 };
	const char *end;

	if (start == NULL)
		return false;
	start += strlen(CURSOR_KEY);
	end = memchr(start, '"', bytes - (size_t)(start - data));
	if (end == NULL || end - start >= CURSOR_TEXT_BYTES || strncmp(start, "s=", 2) != 0)
		return false;
	memcpy(found.text, start, (size_t)(end - start));
	start = find_field(&found, ";b=");
	memcpy(found.boot, start, strnlen(start, CURSOR_BOOT_DIGITS));
	found.number = strtoull(find_field(&found, ";i="), NULL, 16);
	found.uptime_us = strtoull(find_field(&found, ";m="), NULL, 16);
	found.wall_us = strtoull(find_field(&found, ";t="), NULL, 16);
	*cursor = found;
	return true;
}

/* The first field names the sequence. It can change when journald moves an entry from /run to /var. */
static bool
share_sequence(const struct cursor *a, const struct cursor *b)
{
	return strncmp(a->text, b->text, strcspn(a->text, ";") + 1) == 0;
}

/* Repeated lines can differ in their number alone. */
bool
cursor_is_same(const struct cursor *a, const struct cursor *b)
{
	if (a->boot[0] == '\0')
		return strcmp(a->text, b->text) == 0;
	return strcmp(find_field(a, ";b="), find_field(b, ";b=")) == 0 && (a->number == b->number || !share_sequence(a, b));
}

bool
cursor_is_before(const struct cursor *a, const struct cursor *b)
{
	if (a->uptime_us == b->uptime_us)
		return share_sequence(a, b) && a->number < b->number;
	return a->uptime_us < b->uptime_us;
}
