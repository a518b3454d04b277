/*
 * Runs the command of --exec on one batch. The batch is a file in memory, not a pipe: the command gets all of it even if
 * logbroker is killed, and may exit without reading it.
 */
#ifndef CLIENT_COMMAND_H
#define CLIENT_COMMAND_H

#include <sys/resource.h>

#include <stdbool.h>

#include <logbroker.h>

/* Returns an empty file for a batch, which the caller closes; or -1 after an error message. */
int command_open_input(void);

/*
 * Runs `command` with /bin/sh and waits for it. input_fd holds the first `count` records of the batch. `descriptors` is the
 * command's RLIMIT_NOFILE. Returns TOOL_DONE if it exited with 0, or another enum tool_exit after an error message.
 */
int command_run(const char *command, int input_fd, const struct lb_batch *batch, int64_t count,
    const struct rlimit *descriptors);

/* Call it after command_run. Warns and returns true if the command has read a part of its input, but not all. */
bool command_warn_of_unread(int input_fd, const struct lb_batch *batch, int64_t count);

#endif
