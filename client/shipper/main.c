/* logbroker-journal: copies the system journal into one partition, after the last entry stored there. */
#include <err.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>

#include "client/shipper/entries.h"
#include "client/shipper/target.h"

/* Splits TOPIC[/PARTITION] in place. */
static bool
parse_target(struct target *target, char *text)
{
	target->topic = strsep(&text, "/");
	if (text != NULL) {
		char *end;
		long long number = strtoll(text, &end, 10);

		if (end == text || *end != '\0' || number < 0 || number > INT32_MAX)
			return false;
		target->partition = (int32_t)number;
	}
	return lb_topic_name_valid(target->topic);
}

static void
skip_stored_entry(struct target *target, FILE *entries, const char *cursor)
{
	char *entry = entries_read(entries);

	if (entries_match_cursor(entry, cursor)) {
		free(entry);
		return;
	}
	warnx("%s/%d: the last stored entry is no longer in the journal, or a filter excludes it; "
	    "entries after it may be missing", target->topic, target->partition);
	target_add_entry(target, entry);
}

int
main(int argc, char **argv)
{
	static struct target target;
	char cursor[ENTRIES_CURSOR_BYTES];
	FILE *entries;

	if (argc < 3 || !parse_target(&target, argv[2]))
		errx(EX_USAGE, "usage: logbroker-journal ADDRESS TOPIC[/PARTITION] [JOURNALCTL_ARGUMENT...]");
	target_open(&target, argv[1]);
	target_read_cursor(&target, cursor);
	entries = entries_open(cursor, argv + 3, (size_t)argc - 3);
	if (cursor[0] != '\0')
		skip_stored_entry(&target, entries, cursor);
	for (;;) {
		if (!entries_pending(entries))
			target_send_batch(&target);
		target_add_entry(&target, entries_read(entries));
	}
}
