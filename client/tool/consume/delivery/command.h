/*
 * Runs the command of --exec, --exec-batch or --exec-all, and judges its end. Its input is a file, not a pipe: the command gets
 * all of it even if logbroker is killed, and the file's offset shows how far it has read. Knows no checkpoint.
 */
#ifndef CLIENT_COMMAND_H
#define CLIENT_COMMAND_H

#include <sys/resource.h>
#include <sys/types.h>

#include <stdbool.h>

#include <logbroker.h>

#include "client/tool/consume/delivery/witness.h"

struct command {
	const char *option;		/* its name, for messages */
	const char *line;
	char **words;			/* of a line that needs no shell; otherwise NULL */
	struct rlimit descriptors;	/* the command's RLIMIT_NOFILE */
	struct witness witness;
	pid_t pid;
	int status;			/* from waitpid */
};

/* The records in a command's input. */
struct command_input {
	int fd;
	const char *topic;
	int32_t partition;		/* -1: the records are those of a whole run, and have no offset */
	int64_t offset, count;
};

/*
 * Call it before any thread starts and before taking a lock, because it changes the environment and starts the witness.
 * The command gets the descriptor limit of this moment.
 * Returns 0, or -1 after an error message; call command_free in any case.
 */
int command_prepare(struct command *command, const char *option, const char *line);
void command_free(struct command *command);

/* Returns a file in memory with these bytes, which the caller closes; or -1 after an error message. */
int command_make_input(const struct command *command, const void *bytes, size_t size);

/* Returns 0, or -1 after an error message. */
int command_start(struct command *command, const struct command_input *input);

/* Waits for the command to exit, at most until due_ns or a signal. Returns false if it still runs. */
bool command_wait_until(struct command *command, int64_t due_ns);

/*
 * Waits for the command to exit. Returns TOOL_DONE if its records count as read: it exited with 0, was not signalled with us, and
 * did not stop in the middle of its input. Otherwise returns another enum tool_exit after an error message.
 */
[[nodiscard]] int command_finish(struct command *command, const struct command_input *input);

#endif
