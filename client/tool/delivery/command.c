/*
 * The command of --exec or --exec-batch: see command.h.
 */
#include "client/tool/delivery/command.h"

#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/shared/tool.h"
#include "common/clock.h"

/* These strings are part of the environment, and change in place. setenv would keep each old value in memory. */
static struct {
	char topic[LB_TOPIC_NAME_MAX + 32], partition[48], offset[48], next_offset[48], records[48];
} variables;

static void
set_variables(const struct command_input *input)
{
	snprintf(variables.topic, sizeof(variables.topic), "LOGBROKER_TOPIC=%s", input->topic);
	snprintf(variables.partition, sizeof(variables.partition), "LOGBROKER_PARTITION=%d", input->partition);
	snprintf(variables.offset, sizeof(variables.offset), "LOGBROKER_OFFSET=%" PRId64, input->offset);
	snprintf(variables.next_offset, sizeof(variables.next_offset), "LOGBROKER_NEXT_OFFSET=%" PRId64,
	    input->offset + input->count);
	snprintf(variables.records, sizeof(variables.records), "LOGBROKER_RECORDS=%" PRId64, input->count);
}

static bool
export_variables(void)
{
	set_variables(&(struct command_input){ .topic = "" });
	return putenv(variables.topic) == 0 && putenv(variables.partition) == 0 && putenv(variables.offset) == 0 &&
	    putenv(variables.next_offset) == 0 && putenv(variables.records) == 0;
}

/* A shell takes as long to start as a small program, so a line of plain words runs without one, as in make. */
static bool
is_plain(const char *line)
{
	const char *first = line + strspn(line, " ");
	bool assigns = memchr(first, '=', strcspn(first, " ")) != NULL;

	return !assigns && line[strspn(line, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789 +,-./:=@_")] == '\0';
}

/* Returns one block with the pointers and their strings, or NULL without memory. */
static char **
split_words(const char *line)
{
	size_t bytes = strlen(line) + 1, slots = bytes / 2 + 1, n = 0;
	char **words = malloc(slots * sizeof(*words) + bytes), *rest;

	if (words == NULL)
		return NULL;
	words[0] = strtok_r(memcpy(words + slots, line, bytes), " ", &rest);
	while (words[n] != NULL)
		words[++n] = strtok_r(NULL, " ", &rest);
	return words;
}

int
command_prepare(struct command *command, const char *option, const char *line)
{
	bool plain = is_plain(line);

	*command = (struct command){ .option = option, .line = line, .words = plain ? split_words(line) : NULL };
	getrlimit(RLIMIT_NOFILE, &command->descriptors);
	signal(SIGCHLD, SIG_DFL);	/* an inherited SIG_IGN would discard the exit status */
	if (export_variables() && (!plain || command->words != NULL))
		return 0;
	tool_say("out of memory");
	return -1;
}

void
command_free(struct command *command)
{
	free(command->words);
}

int
command_open_input(const struct command *command)
{
	int fd = memfd_create("batch", MFD_CLOEXEC);

	if (fd < 0)
		tool_say("%s: cannot create the command's input: %s", command->option, tool_explain(errno));
	return fd;
}

/* Runs in the child, which shares our memory. The shell gets a builtin, and explains why a program cannot run. */
static _Noreturn void
become_command(const struct command *command, int input_fd, volatile int *error)
{
	signal(SIGPIPE, SIG_DFL);
	setrlimit(RLIMIT_NOFILE, &command->descriptors);
	if (lseek(input_fd, 0, SEEK_SET) == 0 && dup2(input_fd, STDIN_FILENO) >= 0) {
		if (command->words != NULL)
			execvp(command->words[0], command->words);
		execl("/bin/sh", "sh", "-c", command->line, (char *)NULL);
	}
	*error = errno;
	_exit(127);
}

int
command_start(struct command *command, const struct command_input *input)
{
	volatile int error = 0;
	pid_t pid;

	set_variables(input);
	/* fork would copy the page tables of all fetched records for each command. posix_spawn cannot set a limit. */
	pid = vfork();	/* NOLINT(clang-analyzer-security.insecureAPI.vfork): the child keeps our user */
	if (pid == 0)
		become_command(command, input->fd, &error);	/* NOLINT(clang-analyzer-unix.Vfork): it allocates nothing */
	if (pid < 0) {
		tool_say("%s: cannot run the command: %s", command->option, tool_explain(errno));
		return -1;
	}
	if (error != 0)
		tool_say("%s: cannot run /bin/sh: %s", command->option, tool_explain(error));
	command->pid = pid;
	tool_set_child(pid);
	return 0;
}

/* Returns true if the command has exited. */
static bool
reap_child(struct command *command, int flags)
{
	if (command->pid > 0 && waitpid(command->pid, &command->status, flags) > 0) {
		command->pid = 0;
		tool_set_child(0);
	}
	return command->pid == 0;
}

bool
command_wait_until(struct command *command, int64_t due_ns)
{
	sigset_t child, before;
	int64_t left_ns;

	sigemptyset(&child);
	sigaddset(&child, SIGCHLD);
	sigprocmask(SIG_BLOCK, &child, &before);
	while (!reap_child(command, WNOHANG) && !tool_stopped() && (left_ns = due_ns - clock_now_ns()) > 0)
		sigtimedwait(&child, NULL, &(struct timespec){ left_ns / CLOCK_NS_PER_S, left_ns % CLOCK_NS_PER_S });
	sigprocmask(SIG_SETMASK, &before, NULL);
	return command->pid == 0;
}

static int
report_failure(const struct command *command, const struct command_input *input)
{
	int status = command->status;
	char records[80];

	if (input->count == 1)
		snprintf(records, sizeof(records), "offset %" PRId64 " does", input->offset);
	else
		snprintf(records, sizeof(records), "offsets %" PRId64 " to %" PRId64 " do", input->offset,
		    input->offset + input->count - 1);
	tool_say("%s/%d: the command of %s %s %d; %s not count as read", input->topic, input->partition, command->option,
	    WIFEXITED(status) ? "exited with status" : "was killed by signal",
	    WIFEXITED(status) ? WEXITSTATUS(status) : WTERMSIG(status), records);
	return tool_stopped() ? TOOL_PARTLY : TOOL_COMMAND;
}

/* The first SIGINT or SIGTERM lets the command finish. */
int
command_finish(struct command *command, const struct command_input *input)
{
	while (!reap_child(command, 0)) {
		if (errno != EINTR) {
			tool_say("%s: cannot wait for the command: %s", command->option, tool_explain(errno));
			return TOOL_INTERNAL;
		}
	}
	return command->status == 0 ? TOOL_DONE : report_failure(command, input);
}

/* The command shares the file's offset. That stays 0 if the command ignores its input, maps it, or opens /dev/stdin. */
bool
command_warn_of_unread(const struct command_input *input)
{
	int64_t read_bytes = lseek(input->fd, 0, SEEK_CUR);
	struct stat file;

	if (read_bytes <= 0 || fstat(input->fd, &file) != 0 || read_bytes >= file.st_size)
		return false;
	tool_say("warning: %s/%d: the command of --exec-batch read only %" PRId64 " of %" PRId64 " bytes, but offsets %" PRId64
	    " to %" PRId64 " count as read; to run it for each record, use --exec", input->topic, input->partition, read_bytes,
	    (int64_t)file.st_size, input->offset, input->offset + input->count - 1);
	return true;
}
