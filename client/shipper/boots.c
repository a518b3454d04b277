#include "client/shipper/boots.h"

#include <err.h>
#include <stdlib.h>
#include <string.h>

#include "client/shipper/entries.h"

enum { BOOTS_IDLE_PER_SWEEP = 2 };

struct boot {
	struct cursor position;	/* the last entry that is done; only its boot is set if there is none */
	bool active;		/* the last sweep found entries, or none has looked yet */
};

/* Adds the boot if it is new. The result is valid until the next call. */
static struct boot *
find_boot(struct boots *boots, const char *id)
{
	struct boot *boot;

	for (size_t i = boots->count; i > 0; i--)
		if (strcmp(boots->list[i - 1].position.boot, id) == 0)
			return &boots->list[i - 1];
	boots->list = reallocarray(boots->list, boots->count + 1, sizeof(*boot));
	if (boots->list == NULL)
		errx(EXIT_FAILURE, "out of memory");
	boot = &boots->list[boots->count++];
	*boot = (struct boot){ .active = true };
	memcpy(boot->position.boot, id, strlen(id));
	return boot;
}

static void
add_new_boots(struct boots *boots)
{
	struct entries entries;
	const char *id;

	entries_open_boots(&entries, boots->arguments);
	while ((id = entries_read_line(&entries)) != NULL)
		if (strlen(id) == CURSOR_BOOT_DIGITS)
			find_boot(boots, id);
	entries_close(&entries);
}

static void
copy_entry(struct boots *boots, struct boot *boot, const char *entry, const struct cursor *cursor)
{
	target_add_entry(boots->target, entry);
	boot->position = *cursor;
}

static void
warn_of_gap(const struct boots *boots, const struct boot *boot)
{
	warnx("%s/%d: the last stored entry of boot %s is no longer in the journal, or a filter excludes it; "
	    "entries after it may be missing", boots->target->topic, boots->target->partition, boot->position.boot);
}

static void
copy_until(struct boots *boots, struct boot *boot, const struct cursor *end)
{
	const struct cursor from = boot->position;
	bool reached = from.text[0] == '\0';
	struct entries entries;
	struct cursor cursor;
	const char *entry;

	entries_open(&entries, &(struct entries_query){ .arguments = boots->arguments, .boot = from.boot, .cursor = from.text });
	while (!cursor_is_same(&boot->position, end)) {
		if ((entry = entries_read(&entries, &cursor)) == NULL) {
			entries_close(&entries);
			return;
		}
		if (!reached && cursor_is_before(&cursor, &from))
			continue;
		if (!cursor_is_same(&cursor, &from)) {
			if (!reached)
				warn_of_gap(boots, boot);
			copy_entry(boots, boot, entry, &cursor);
		}
		reached = true;
	}
	entries_abandon(&entries);
}

/*
 * Copies the boot's entries after its position. Returns false if the journal has nothing from the position on.
 * It stops at the present end, because without --follow journalctl overlooks files that are created while it runs.
 */
static bool
copy_boot(struct boots *boots, struct boot *boot)
{
	struct entries_query query = { .arguments = boots->arguments, .boot = boot->position.boot, .backwards = true };
	struct cursor end;

	if (!entries_find_first(&query, &end) || cursor_is_before(&end, &boot->position))
		return false;
	if (!cursor_is_same(&end, &boot->position))
		copy_until(boots, boot, &end);
	target_send_batch(boots->target);
	return true;
}

static void
note_stored_entry(void *context, const struct cursor *cursor)
{
	struct boots *boots = context;

	if (boots->count == 0)
		boots->first = *cursor;
	find_boot(boots, cursor->boot)->position = boots->last = *cursor;
}

/* True after retention, and if the user has stored an entry to start there. */
static bool
starts_after_the_journal(const struct boots *boots)
{
	struct entries_query query = { .arguments = boots->arguments, .boot = boots->first.boot };
	struct cursor oldest;

	return boots->target->start > 0 || (entries_find_first(&query, &oldest) && cursor_is_before(&oldest, &boots->first));
}

/* Gives each boot without a stored entry a position at the time of the first stored entry. */
static void
skip_earlier_entries(struct boots *boots)
{
	size_t skipped = 0;

	add_new_boots(boots);
	for (size_t i = 0; i < boots->count; i++) {
		struct cursor *position = &boots->list[i].position;
		struct entries_query query = { .arguments = boots->arguments, .boot = position->boot,
			.before_us = boots->first.wall_us, .backwards = true };

		if (position->text[0] == '\0' && entries_find_first(&query, position))
			skipped++;
	}
	if (skipped > 0)
		warnx("%s/%d: not copying entries that are older than the first stored entry (boots affected: %zu)",
		    boots->target->topic, boots->target->partition, skipped);
}

void
boots_resume(struct boots *boots)
{
	struct boot *boot;

	target_read_cursors(boots->target, note_stored_entry, boots);
	if (boots->count == 0)
		return;
	if (starts_after_the_journal(boots))
		skip_earlier_entries(boots);
	boot = find_boot(boots, boots->last.boot);
	if (!copy_boot(boots, boot))
		warn_of_gap(boots, boot);
	boots->last = boot->position;
}

static bool
is_done(const struct boot *boot, const struct cursor *cursor)
{
	return cursor_is_before(cursor, &boot->position) || cursor_is_same(cursor, &boot->position);
}

/* journalctl --follow skips nothing between two successive entries of one boot. */
void
boots_take_entry(struct boots *boots, const char *entry, const struct cursor *cursor, bool followed)
{
	struct boot *boot = find_boot(boots, cursor->boot);
	bool is_next = followed && boot->position.text[0] != '\0' && cursor_is_same(&boots->last, &boot->position);

	boots->last = *cursor;
	if (is_done(boot, cursor))
		return;
	if (!is_next)
		copy_boot(boots, boot);
	/* copy_boot cannot select an imported entry that lacks the field _BOOT_ID. */
	if (is_next || boot->position.text[0] == '\0' || cursor_is_before(&boot->position, cursor))
		copy_entry(boots, boot, entry, cursor);
}

void
boots_sweep(struct boots *boots)
{
	add_new_boots(boots);
	for (size_t i = 0; i < BOOTS_IDLE_PER_SWEEP && i < boots->count; i++)
		boots->list[boots->turn++ % boots->count].active = true;
	target_send_batch(boots->target);
	for (size_t i = 0; i < boots->count; i++) {
		int64_t end = boots->target->end;

		if (boots->list[i].active)
			copy_boot(boots, &boots->list[i]);
		boots->list[i].active = boots->target->end > end;
	}
}
