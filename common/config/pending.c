/* Lists the keys that wait for a restart; see pending.h. */
#include "common/config/pending.h"

#include <stdio.h>
#include <string.h>

enum { MORE_BYTES = 32 };	/* for a comma and " and N more" */

void
pending_add(struct pending *pending, const char *section, const char *key)
{
	pending->count++;
	if (pending->named < PENDING_NAMED_MAX)
		snprintf(pending->keys[pending->named++], PENDING_KEY_BYTES, "%s%s%s", section, *section != '\0' ? " " : "", key);
}

const char *
pending_describe(const struct pending *pending, char *text)
{
	char *to = stpcpy(text, "restart pending:");
	int shown = 0;

	for (; shown < pending->named; shown++) {
		if ((size_t)(to - text) + strlen(pending->keys[shown]) + MORE_BYTES > PENDING_TEXT_BYTES)
			break;
		to = stpcpy(stpcpy(to, shown == 0 ? " " : ", "), pending->keys[shown]);
	}
	if (shown < pending->count)
		snprintf(to, PENDING_TEXT_BYTES - (size_t)(to - text), " and %d more", pending->count - shown);
	return text;
}
