/* See command.h. */
#include "client/tool/consume/delivery/command.h"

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
#include "client/tool/consume/delivery/line.h"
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

static void
remove_place_variables(void)
{
	unsetenv("LOGBROKER_PARTITION");
	unsetenv("LOGBROKER_OFFSET");
	unsetenv("LOGBROKER_NEXT_OFFSET");
}

int
command_prepare(struct command *command, const char *option, const char *line)
{
	bool plain = line_is_plain(line);

	*command = (struct command){ .option = option, .line = line, .words = plain ? line_split(line) : NULL };
	getrlimit(RLIMIT_NOFILE, &command->descriptors);
	signal(SIGCHLD, SIG_DFL);	/* an inherited SIG_IGN would discard the exit status */
	if (export_variables() && (!plain || command->words != NULL) && witness_start(&command->witness) == 0)
		return 0;
	tool_say("%s: cannot run the command: %s", option, tool_explain(errno));
	return -1;
}

void
command_free(struct command *command)
{
	witness_dismiss(&command->witness);
	free(command->words);
}

int
command_make_input(const struct command *command, const void *bytes, size_t size)
{
	int fd = memfd_create("batch", MFD_CLOEXEC);
	ssize_t written = 0;

	for (size_t at = 0; fd >= 0 && written >= 0 && at < size; at += (size_t)written)
		written = write(fd, (const char *)bytes + at, size - at);
	if (fd >= 0 && written >= 0)
		return fd;
	tool_say("%s: cannot create the command's input: %s", command->option, tool_explain(errno));
	if (fd >= 0)
		close(fd);
	return -1;
}

/*
 * Runs in the child, which shares our memory. The shell gets a builtin, and explains why a program cannot run.
 * bash starts with pipefail, because the line's own `set` may come after a pipeline, or in a subshell. Without inherit_errexit,
 * bash ignores -e inside $(...).
 */
static _Noreturn void
become_command(const struct command *command, bool needs_bash, int input_fd, volatile int *error)
{
	signal(SIGPIPE, SIG_DFL);
	setrlimit(RLIMIT_NOFILE, &command->descriptors);
	if (lseek(input_fd, 0, SEEK_SET) == 0 && dup2(input_fd, STDIN_FILENO) >= 0) {
		if (command->words != NULL)
			execvp(command->words[0], command->words);
		if (needs_bash)
			execlp("bash", "bash", "-o", "pipefail", "-O", "inherit_errexit", "-ec", command->line, (char *)NULL);
		else
			execl("/bin/sh", "sh", "-ec", command->line, (char *)NULL);
	}
	*error = errno;
	_exit(127);
}

int
command_start(struct command *command, const struct command_input *input)
{
	bool needs_bash = line_needs_bash(command->line);
	volatile int error = 0;
	pid_t pid;

	set_variables(input);
	if (input->partition < 0)
		remove_place_variables();
	/* fork would copy the page tables of all fetched records for each command. posix_spawn cannot set a limit. */
	pid = vfork();	/* NOLINT(clang-analyzer-security.insecureAPI.vfork): the child keeps our user */
	if (pid == 0)
		become_command(command, needs_bash, input->fd, &error);	/* NOLINT(clang-analyzer-unix.Vfork): no allocation */
	if (pid < 0) {
		tool_say("%s: cannot run the command: %s", command->option, tool_explain(errno));
		return -1;
	}
	if (error != 0)
		tool_say("%s: cannot run %s: %s", command->option, needs_bash ? "bash" : "/bin/sh", tool_explain(error));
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

/*
 * The command shares the file's offset. That stays 0 if the command ignores its input, maps it, or opens /dev/stdin. A parser may
 * leave the last newline.
 */
static bool
has_left_records(const struct command_input *input)
{
	int64_t read_bytes = input->count > 1 ? lseek(input->fd, 0, SEEK_CUR) : 0;
	struct stat file;

	return read_bytes > 0 && fstat(input->fd, &file) == 0 && read_bytes < file.st_size - 1;
}

static int
report_failure(const struct command *command, const struct command_input *input, const char *what)
{
	if (input->partition < 0)
		tool_say("%s: the command of %s %s; no record of this run counts as read", input->topic, command->option, what);
	else if (input->count == 1)
		tool_say("%s/%d: the command of %s %s; offset %" PRId64 " does not count as read", input->topic, input->partition,
		    command->option, what, input->offset);
	else
		tool_say("%s/%d: the command of %s %s; offsets %" PRId64 " to %" PRId64 " do not count as read", input->topic,
		    input->partition, command->option, what, input->offset, input->offset + input->count - 1);
	return tool_stopped() ? TOOL_PARTLY : TOOL_COMMAND;
}

/* The first SIGINT or SIGTERM to this process alone lets the command finish. */
int
command_finish(struct command *command, const struct command_input *input)
{
	char what[48];

	while (!reap_child(command, 0)) {
		if (errno != EINTR) {
			tool_say("%s: cannot wait for the command: %s", command->option, tool_explain(errno));
			return TOOL_INTERNAL;
		}
	}
	if (command->status != 0) {
		if (WIFEXITED(command->status))
			snprintf(what, sizeof(what), "exited with status %d", WEXITSTATUS(command->status));
		else
			snprintf(what, sizeof(what), "was killed by signal %d", WTERMSIG(command->status));
		return report_failure(command, input, what);
	}
	if (tool_stopped() && !witness_dismiss(&command->witness))
		return report_failure(command, input, "got the signal too, so it may not have finished");
	return has_left_records(input) ? report_failure(command, input, "read only a part of its input") : TOOL_DONE;
}
