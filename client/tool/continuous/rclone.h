/* Runs rclone, without a shell, and sorts its outcomes. Knows nothing of pieces. */
#ifndef CLIENT_RCLONE_H
#define CLIENT_RCLONE_H

#include <stdint.h>
#include <stdio.h>
#include <sys/types.h>

enum rclone_outcome {
	RCLONE_DONE,
	RCLONE_ABSENT,		/* no such directory or file */
	RCLONE_REFUSED,		/* the server has answered, and will give the same answer again */
	RCLONE_GARBLED,		/* a download has ended early, or an encrypted file is damaged or has another password */
	RCLONE_NO_SPACE,
	RCLONE_FAILED,		/* anything else, such as an outage */
	RCLONE_NOT_RUN,		/* or killed */
};

/*
 * Runs one command with up to 12 `arguments`, which end with NULL. `list` and `output` are files or NULL; `output` is rewound.
 * A command that works through a `list` is ended after a few errors, because in an outage each file would take seconds to fail.
 * While it runs, a line is logged twice a minute.
 */
enum rclone_outcome rclone_run(const char *const *arguments, FILE *list, FILE *output);

/* From now on, rclone may run for only this long after a signal to stop. A silent server can hold one command for minutes. */
void rclone_limit_stop(int64_t limit_ms);

/* Returns why the last command has failed, in one line. */
const char *rclone_explain(void);

/* Opens an empty file in memory. Returns NULL on failure, which rclone_explain describes. */
FILE *rclone_open_buffer(void);

/* Returns the modification time of rclone's configuration file, in nanoseconds, or 0. */
int64_t rclone_date_config(void);

/* Like fork. The child dies with its parent, and a terminal's Ctrl-C does not reach it. */
pid_t rclone_fork(void);

#endif
