/* See skips.h. */
#include "client/gateway/skips.h"

#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "client/gateway/site.h"

enum { LISTED_MAX = 16 };	/* A proxy may allow only 4 KiB for all headers. */

static struct skip *
get_list(const struct skips *skips, size_t *length)
{
	*length = skips->list.size / sizeof(struct skip);
	return (struct skip *)(void *)skips->list.bytes;
}

static bool
is_before(const struct skip *skip, const struct skip *other)
{
	return skip->partition != other->partition ? skip->partition < other->partition : skip->end < other->start;
}

/* Replaces the entries that touch `added` with their union. */
void
skips_add(struct skips *skips, struct skip added)
{
	size_t length, first = 0, next;
	struct skip *list;

	if (!buffer_force(&skips->list, &added, sizeof(added)))
		site_check(NULL);
	list = get_list(skips, &length);
	length--;
	while (first < length && is_before(&list[first], &added))
		first++;
	for (next = first; next < length && !is_before(&added, &list[next]); next++) {
		added.start = MIN(added.start, list[next].start);
		added.end = MAX(added.end, list[next].end);
		skips->count -= list[next].end - list[next].start;
	}
	memmove(&list[first + 1], &list[next], (length - next) * sizeof(added));
	list[first] = added;
	skips->list.size = (first + 1 + length - next) * sizeof(added);
	skips->count += added.end - added.start;
}

bool
skips_hold(const struct skips *skips, struct skip wanted)
{
	size_t length;
	const struct skip *list = get_list(skips, &length);

	for (size_t i = 0; i < length; i++)
		if (list[i].partition == wanted.partition && list[i].start <= wanted.start && wanted.end <= list[i].end)
			return true;
	return false;
}

void
skips_clear(struct skips *skips)
{
	buffer_free(&skips->list);
	skips->count = 0;
}

void
skips_put_headers(const struct skips *skips, struct output *head)
{
	size_t length;
	const struct skip *list = get_list(skips, &length);

	if (length == 0)
		return;
	output_print(head, "Logbroker-Skipped: %" PRId64 "\r\nLogbroker-Skipped-Offsets: ", skips->count);
	for (size_t i = 0; i < MIN(length, LISTED_MAX); i++)
		output_print(head, "%s%d:%" PRId64 "-%" PRId64, i > 0 ? "," : "", list[i].partition, list[i].start,
		    list[i].end - 1);
	output_print(head, "%s\r\n", length > LISTED_MAX ? ",..." : "");
}
