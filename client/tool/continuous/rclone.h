/* Runs rclone, without a shell. Knows nothing of pieces. */
#ifndef CLIENT_RCLONE_H
#define CLIENT_RCLONE_H

#include <stdint.h>
#include <stdio.h>
#include <sys/types.h>

enum { RCLONE_NO_DIRECTORY = 3 };

/*
 * Runs one command with up to 12 `arguments`, which end with NULL. `input` and `output` are files or NULL; `output` is rewound.
 * Returns rclone's exit status, or -1.
 */
int rclone_run(const char *const *arguments, FILE *input, FILE *output);

/* Returns why the last command has failed, in one line. */
const char *rclone_explain(void);

/* Opens an empty file in memory. Returns NULL on failure, which rclone_explain describes. */
FILE *rclone_open_buffer(void);

/* Returns the modification time of the file that RCLONE_CONFIG names, in nanoseconds, or 0. */
int64_t rclone_date_config(void);

/* Like fork. The child dies with its parent, and a terminal's Ctrl-C does not reach it. */
pid_t rclone_fork(void);

#endif
