#include "client/shipper/cursor.h"

#include <stdlib.h>
#include <string.h>

/* Returns the rest of the cursor's text, starting at the field's value. Returns "" if the field is missing. */
static const char *
find_field(const struct cursor *cursor, const char *name)
{
	const char *field = strstr(cursor->text, name);

	return field == NULL ? "" : field + strlen(name);
}

/* Copies a JSON string if it fits into the zeroed `value`. No message can contain a key, because JSON escapes its quotes. */
static void
copy_value(char *value, size_t capacity, const char *key, const char *data, size_t bytes)
{
	const char *start = memmem(data, bytes, key, strlen(key)), *end;

	if (start == NULL)
		return;
	start += strlen(key);
	end = memchr(start, '"', bytes - (size_t)(start - data));
	if (end != NULL && (size_t)(end - start) < capacity)
		memcpy(value, start, (size_t)(end - start));
}

bool
cursor_find(struct cursor *cursor, const char *data, size_t bytes)
{
	struct cursor found = { 0 };
	const char *start;

	copy_value(found.text, sizeof(found.text), CURSOR_KEY, data, bytes);
	if (strncmp(found.text, "s=", 2) != 0)
		return false;
	copy_value(found.machine, sizeof(found.machine), CURSOR_MACHINE_KEY, data, bytes);
	if (strspn(found.machine, "0123456789abcdef") != CURSOR_ID_DIGITS)
		found.machine[0] = '\0';
	start = find_field(&found, ";b=");
	memcpy(found.boot, start, strnlen(start, CURSOR_ID_DIGITS));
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

/* Entries with the same message and time can differ only in their sequence number. */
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
