/* Why a continuous backup is late or doubtful. Its writer reports the names, and the supervisor shows the texts. */
#ifndef COMMON_BACKUP_PROBLEM_H
#define COMMON_BACKUP_PROBLEM_H

#include <stdbool.h>

enum backup_problem {
	BACKUP_STOPPED,
	BACKUP_MISMATCH,
	BACKUP_UNREACHABLE,
	BACKUP_DENIED,
	BACKUP_VANISHED,
	BACKUP_STATE_DISK,
	BACKUP_DATA_DIR,
	BACKUP_PARTITION,
	BACKUP_FILES,
	BACKUP_RIVAL,
	BACKUP_NEW_COPY,
	BACKUP_BEHIND,
	BACKUP_UNREADABLE,
	BACKUP_FOLDER_WAITS,
	BACKUP_PROBLEM_COUNT
};

struct backup_problem_row {
	const char *name;	/* scripts and alerts match it, so it never changes */
	bool is_late;		/* otherwise the backup keeps up, but is doubtful */
	const char *text;
};

extern const struct backup_problem_row backup_problems[BACKUP_PROBLEM_COUNT];

#endif
