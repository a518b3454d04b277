/* See backup_problem.h. Any client of the status port may read the texts, so they have no paths. */
#include "common/backup_problem.h"

const struct backup_problem_row backup_problems[BACKUP_PROBLEM_COUNT] = {
	[BACKUP_STOPPED] = { "stopped", true, "its writer was stopped" },
	[BACKUP_MISMATCH] = { "mismatch", true,
		"its writer has exited, because the destination, password or logs do not fit its state" },
	[BACKUP_UNREACHABLE] = { "unreachable", true, "the destination is unreachable, failing or full" },
	[BACKUP_DENIED] = { "denied", true, "the destination refuses requests; check its name and the key" },
	[BACKUP_VANISHED] = { "vanished", true, "the destination has no folder of this backup; mount its disk" },
	[BACKUP_STATE_DISK] = { "state_disk", true, "the disk of --state is full or failing" },
	[BACKUP_DATA_DIR] = { "data_dir", true, "its writer cannot read the data directory" },
	[BACKUP_PARTITION] = { "partition", true, "a partition is closed, damaged or not flushed" },
	[BACKUP_FILES] = { "files", true, "broker.ini or a --checkpoint cannot be copied" },
	[BACKUP_RIVAL] = { "rival", true, "another writer uses the destination" },
	[BACKUP_NEW_COPY] = { "new_copy", true, "it needs a new full copy, after a lost piece or a changed log" },
	[BACKUP_BEHIND] = { "behind", true, "it is sending a backlog" },
	[BACKUP_UNREADABLE] = { "unreadable", false, "its writer cannot read the stored pieces, so a restore may fail" },
	[BACKUP_FOLDER_WAITS] = { "folder_waits", false, "the next full copy cannot finish, so the current folder keeps growing" },
};
