#include "client/shipper/boots.h"

#include <err.h>
#include <stdlib.h>
#include <string.h>

#include "client/shipper/entries.h"

enum { BOOTS_IDLE_PER_SWEEP = 2 };

struct sequence {
	struct cursor position;	/* the last entry copied or skipped; only boot and machine are set if there is none */
	bool stored;		/* the partition has, or had during this run, one of its entries */
};

struct boot {
	char id[CURSOR_ID_DIGITS + 1];
	struct sequence *sequences;
	size_t count;
	bool active;		/* the next sweep checks this boot: the last one found entries, or the boot or a machine is new */
};

static void *
check_memory(void *memory)
{
	if (memory == NULL)
		errx(EXIT_FAILURE, "out of memory");
	return memory;
}

/* Adds the boot if it is new. The result is valid until the next call that adds one. */
static struct boot *
find_boot(struct boots *boots, const char *id)
{
	struct boot *boot;

	for (size_t i = boots->count; i > 0; i--)
		if (strcmp(boots->list[i - 1].id, id) == 0)
			return &boots->list[i - 1];
	boots->list = check_memory(reallocarray(boots->list, boots->count + 1, sizeof(*boot)));
	boot = &boots->list[boots->count++];
	*boot = (struct boot){ .active = true };
	memcpy(boot->id, id, strlen(id));
	return boot;
}

static struct sequence *
look_up_sequence(const struct boot *boot, const char *machine)
{
	for (size_t i = 0; i < boot->count; i++)
		if (strcmp(boot->sequences[i].position.machine, machine) == 0)
			return &boot->sequences[i];
	return NULL;
}

/* Adds the machine's sequence if it is new. The result is valid until the next call that adds one. */
static struct sequence *
find_sequence(struct boot *boot, const char *machine)
{
	struct sequence *sequence = look_up_sequence(boot, machine);

	if (sequence != NULL)
		return sequence;
	boot->sequences = check_memory(reallocarray(boot->sequences, boot->count + 1, sizeof(*sequence)));
	sequence = &boot->sequences[boot->count++];
	*sequence = (struct sequence){ 0 };
	memcpy(sequence->position.boot, boot->id, sizeof(boot->id));
	memcpy(sequence->position.machine, machine, strlen(machine));
	return sequence;
}

/* A new machine can have entries in any boot. */
static void
note_machine(struct boots *boots, const char *id)
{
	for (size_t i = 0; i < boots->machine_count; i++)
		if (strcmp(boots->machines[i], id) == 0)
			return;
	boots->machines = check_memory(reallocarray(boots->machines, boots->machine_count + 1, sizeof(*boots->machines)));
	boots->machines[boots->machine_count++] = check_memory(strdup(id));
	for (size_t i = 0; i < boots->count; i++)
		boots->list[i].active = true;
}

static void
add_new_boots_and_machines(struct boots *boots)
{
	struct entries entries;
	const char *id;

	entries_open_values(&entries, boots->arguments, "--field=_BOOT_ID");
	while ((id = entries_read_line(&entries)) != NULL)
		if (strlen(id) == CURSOR_ID_DIGITS)
			find_boot(boots, id);
	entries_close(&entries);
	entries_open_values(&entries, boots->arguments, "--field=_MACHINE_ID");
	while ((id = entries_read_line(&entries)) != NULL)
		if (strlen(id) == CURSOR_ID_DIGITS)
			note_machine(boots, id);
	entries_close(&entries);
}

/* Finds an entry of a machine that has no sequence in the boot. */
static bool
find_new_machine(const struct boots *boots, const struct boot *boot, struct cursor *cursor)
{
	struct entries_query query = { .arguments = boots->arguments, .boot = boot->id };
	size_t count = 0;
	bool found;

	if (boot->count == 0)
		return entries_find_first(&query, cursor);
	query.machines = check_memory(calloc(boots->machine_count + 1, sizeof(*query.machines)));
	for (size_t i = 0; i < boots->machine_count; i++)
		if (look_up_sequence(boot, boots->machines[i]) == NULL)
			query.machines[count++] = boots->machines[i];
	found = count > 0 && entries_find_first(&query, cursor);
	free(query.machines);
	return found;
}

static void
add_new_sequences(const struct boots *boots, struct boot *boot)
{
	struct cursor cursor;

	while (find_new_machine(boots, boot, &cursor))
		find_sequence(boot, cursor.machine);
}

/* Warns about a sequence without stored entries, because it may be new or may have been removed by retention. */
static void
copy_entry(struct boots *boots, struct sequence *sequence, const char *entry, const struct cursor *cursor)
{
	if (!sequence->stored && boots->target->start > 0 && boots->first.text[0] != '\0')
		warnx("%s/%d: copying _BOOT_ID=%s _MACHINE_ID=%s, which has no stored entry; unless it is new, "
		    "entries that retention has removed may repeat", boots->target->topic, boots->target->partition,
		    cursor->boot, cursor->machine);
	target_add_entry(boots->target, entry);
	*sequence = (struct sequence){ *cursor, true };
}

static void
warn_of_gap(const struct boots *boots, const struct cursor *position)
{
	warnx("%s/%d: the last stored entry of boot %s is no longer in the journal, or a filter excludes it; "
	    "entries after it may be missing", boots->target->topic, boots->target->partition, position->boot);
}

static void
copy_until(struct boots *boots, struct sequence *sequence, const struct cursor *end)
{
	const struct cursor from = sequence->position;
	struct entries_query query = { .arguments = boots->arguments, .boot = from.boot,
		.machines = (const char *[]){ from.machine, NULL }, .cursor = from.text };
	bool reached = from.text[0] == '\0';
	struct entries entries;
	struct cursor cursor;
	const char *entry;

	entries_open(&entries, &query);
	while (!cursor_is_same(&sequence->position, end)) {
		if ((entry = entries_read(&entries, &cursor)) == NULL) {
			entries_close(&entries);
			return;
		}
		if (!reached && cursor_is_before(&cursor, &from))
			continue;
		if (!cursor_is_same(&cursor, &from)) {
			if (!reached)
				warn_of_gap(boots, &from);
			copy_entry(boots, sequence, entry, &cursor);
		}
		reached = true;
	}
	entries_abandon(&entries);
}

/* Runs the query on the sequence of `member`. */
static bool
find_in_sequence(const struct boots *boots, const struct cursor *member, struct entries_query query, struct cursor *found)
{
	query.arguments = boots->arguments;
	query.boot = member->boot;
	query.machines = (const char *[]){ member->machine, NULL };
	return entries_find_first(&query, found);
}

/*
 * Copies the sequence's entries after its position. Returns false if the journal has nothing from the position on.
 * It stops at the present end, because without --follow journalctl overlooks files that are created while it runs.
 */
static bool
copy_sequence(struct boots *boots, struct sequence *sequence)
{
	const struct cursor *position = &sequence->position;
	struct cursor end;

	if (!find_in_sequence(boots, position, (struct entries_query){ .backwards = true }, &end) ||
	    cursor_is_before(&end, position))
		return false;
	if (!cursor_is_same(&end, position))
		copy_until(boots, sequence, &end);
	target_send_batch(boots->target);
	return true;
}

static void
copy_boot(struct boots *boots, struct boot *boot)
{
	add_new_sequences(boots, boot);
	for (size_t i = 0; i < boot->count; i++)
		copy_sequence(boots, &boot->sequences[i]);
}

static void
note_stored_entry(void *context, const struct cursor *cursor)
{
	struct boots *boots = context;

	if (boots->count == 0)
		boots->first = *cursor;
	*find_sequence(find_boot(boots, cursor->boot), cursor->machine) = (struct sequence){ *cursor, true };
	boots->last = *cursor;
}

static void
forget_stored_entries(struct boots *boots)
{
	while (boots->count > 0)
		free(boots->list[--boots->count].sequences);
	boots->first = boots->last = (struct cursor){ 0 };
}

/*
 * Fills in a missing machine ID, which placeholders of earlier releases lack. The ID comes from the cursor's journal entry, or else
 * from the nearest entry.
 */
static void
complete_machine(const struct boots *boots, struct cursor *cursor)
{
	struct entries_query next = { .arguments = boots->arguments, .boot = cursor->boot, .cursor = cursor->text };
	struct entries_query last = { .arguments = boots->arguments, .boot = cursor->boot, .backwards = true };
	struct cursor found;

	if (cursor->machine[0] == '\0' && (entries_find_first(&next, &found) || entries_find_first(&last, &found)))
		memcpy(cursor->machine, found.machine, sizeof(found.machine));
}

/* Moves the position of the boot's records without a machine into the sequence that they belong to. */
static void
complete_boot(const struct boots *boots, struct boot *boot)
{
	struct sequence *sequence = look_up_sequence(boot, ""), unnamed;

	if (sequence == NULL)
		return;
	unnamed = *sequence;
	*sequence = boot->sequences[--boot->count];
	complete_machine(boots, &unnamed.position);
	sequence = find_sequence(boot, unnamed.position.machine);
	if (!cursor_is_before(&unnamed.position, &sequence->position))
		*sequence = unnamed;
}

/* Returns true if retention has removed records, or if the user has stored an entry to make the copy start there. */
static bool
starts_after_the_journal(const struct boots *boots)
{
	struct cursor oldest;

	return boots->target->start > 0 ||
	    (find_in_sequence(boots, &boots->first, (struct entries_query){ 0 }, &oldest) &&
	    cursor_is_before(&oldest, &boots->first));
}

/* Gives each sequence without a stored entry a position at the time of the first stored entry. */
static void
skip_earlier_entries(struct boots *boots)
{
	struct entries_query query = { .before_us = boots->first.wall_us, .backwards = true };
	size_t skipped = 0;

	add_new_boots_and_machines(boots);
	for (struct boot *boot = boots->list; boot < boots->list + boots->count; boot++) {
		bool affected = false;

		add_new_sequences(boots, boot);
		for (size_t i = 0; i < boot->count; i++) {
			struct sequence *sequence = &boot->sequences[i];

			affected |= !sequence->stored && find_in_sequence(boots, &sequence->position, query, &sequence->position);
		}
		skipped += affected;
	}
	if (skipped > 0)
		warnx("%s/%d: not copying entries that are older than the first stored entry (boots affected: %zu)",
		    boots->target->topic, boots->target->partition, skipped);
}

void
boots_resume(struct boots *boots)
{
	struct sequence *sequence;

	while (!target_read_cursors(boots->target, note_stored_entry, boots))
		forget_stored_entries(boots);
	if (boots->count == 0)
		return;
	complete_machine(boots, &boots->first);
	complete_machine(boots, &boots->last);
	for (size_t i = 0; i < boots->count; i++)
		complete_boot(boots, &boots->list[i]);
	if (starts_after_the_journal(boots))
		skip_earlier_entries(boots);
	sequence = find_sequence(find_boot(boots, boots->last.boot), boots->last.machine);
	if (!copy_sequence(boots, sequence))
		warn_of_gap(boots, &sequence->position);
	boots->last = sequence->position;
}

/* journalctl --follow skips nothing between two successive entries of one sequence. */
void
boots_take_entry(struct boots *boots, const char *entry, const struct cursor *cursor, bool followed)
{
	struct sequence *sequence = find_sequence(find_boot(boots, cursor->boot), cursor->machine);
	const struct cursor *position = &sequence->position;
	bool is_next = followed && position->text[0] != '\0' && cursor_is_same(&boots->last, position);

	boots->last = *cursor;
	if (cursor_is_before(cursor, position) || cursor_is_same(cursor, position))
		return;
	if (!is_next)
		copy_sequence(boots, sequence);
	/* copy_sequence cannot select an imported entry that lacks the field _BOOT_ID. */
	if (is_next || position->text[0] == '\0' || cursor_is_before(position, cursor))
		copy_entry(boots, sequence, entry, cursor);
}

void
boots_sweep(struct boots *boots)
{
	add_new_boots_and_machines(boots);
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
