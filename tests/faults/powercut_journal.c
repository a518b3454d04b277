/* See powercut_journal.h. */
#include "tests/faults/powercut_journal.h"

#include <check.h>
#include <stdio.h>
#include <string.h>

#include "worker/recovery/replay.h"

bool
powercut_journal_exists(const struct image *image)
{
	for (size_t i = 0; i < image->count; i++)
		if (strstr(image->entries[i].path, ".journal") != NULL)
			return true;
	return false;
}

static void
start_other_worker(int data_fd, const struct partition_settings *settings)
{
	struct journal_set set = { 0 };
	struct partition_known known = { .start = START_COLD, .journals = &set };
	struct partition_opened opened;

	ck_assert_int_eq(journal_set_read(&set, data_fd, &(struct journal_owner){ .worker = 0 }), 0);
	for (int i = 0; i < POWERCUT_NEIGHBOURS_MAX; i++) {
		char name[16];

		snprintf(name, sizeof(name), "u-%d", i);
		if (journal_set_next(&set, name, NULL) == NULL)
			continue;
		partition_open(data_fd, name, settings, &known, &opened);
		partition_close(opened.partition);
	}
	replay_sweep(data_fd, &set, NULL);
	journal_set_free(&set);
}

void
powercut_journal_open(int data_fd, const char *name, const struct partition_settings *settings, struct partition_known known,
    struct partition_opened *opened)
{
	struct journal_set set = { 0 };

	start_other_worker(data_fd, settings);
	ck_assert_int_eq(journal_set_read(&set, data_fd, &(struct journal_owner){ .worker = 1 }), 0);
	known.journals = &set;
	partition_open(data_fd, name, settings, &known, opened);
	replay_sweep(data_fd, &set, NULL);
	journal_set_free(&set);
}
