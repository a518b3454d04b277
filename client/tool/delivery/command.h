/*
 * Runs the command of --exec or --exec-batch. Its input is a file in memory, not a pipe: the command gets all of it even if
 * logbroker is killed, and may exit without reading it. Knows no checkpoint.
 */
#ifndef CLIENT_COMMAND_H
#define CLIENT_COMMAND_H

#include <sys/resource.h>
#include <sys/types.h>

#include <stdbool.h>

#include <logbroker.h>

struct command {
	const char *option;		/* its name, for messages */
	const char *line;
	char **words;			/* of a line that needs no shell; otherwise NULL */
	struct rlimit descriptors;	/* the command's RLIMIT_NOFILE */
	pid_t pid;
	int status;			/* from waitpid */
};

/* The records in a command's input. */
struct command_input {
	int fd;
	const char *topic;
	int32_t partition;
	int64_t offset, count;
};

/*
 * Call it before any thread starts, because it changes the environment. The command gets the descriptor limit of this moment.
 * Returns 0, or -1 after an error message; call command_free in any case.
 */
int command_prepare(struct command *command, const char *option, const char *line);
void command_free(struct command *command);

/* Returns an empty file for the records, which the caller closes; or -1 after an error message. */
int command_open_input(const struct command *command);

/* Returns 0, or -1 after an error message. */
int command_start(struct command *command, const struct command_input *input);

/* Waits for the command to exit, at most until due_ns or a signal. Returns false if it still runs. */
bool command_wait_until(struct command *command, int64_t due_ns);

/* Waits for the command to exit. Returns TOOL_DONE for status 0, or another enum tool_exit after an error message. */
int command_finish(struct command *command, const struct command_input *input);

/* Call it after command_finish. Warns and returns true if the command has read a part of its input, but not all. */
bool command_warn_of_unread(const struct command_input *input);

#endif
