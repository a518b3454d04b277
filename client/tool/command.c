/*
 * The command of --exec: see command.h.
 */
#include "client/tool/command.h"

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

int
command_open_input(void)
{
	int fd = memfd_create("batch", MFD_CLOEXEC);

	if (fd < 0)
		tool_say("--exec: cannot create the command's input: %s", tool_explain(errno));
	return fd;
}

static bool
export_number(const char *name, int64_t number)
{
	char text[24];

	snprintf(text, sizeof(text), "%" PRId64, number);
	return setenv(name, text, 1) == 0;
}

static bool
export_batch(const struct lb_batch *batch, int64_t count)
{
	return setenv("LOGBROKER_TOPIC", batch->topic, 1) == 0 && export_number("LOGBROKER_PARTITION", batch->partition) &&
	    export_number("LOGBROKER_OFFSET", batch->base_offset) &&
	    export_number("LOGBROKER_NEXT_OFFSET", batch->base_offset + count) && export_number("LOGBROKER_RECORDS", count);
}

/* Returns 0, or -1 with errno. The first SIGINT or SIGTERM lets the command finish. */
static int
wait_for_exit(pid_t pid, int *status)
{
	pid_t ended;

	tool_set_child(pid);
	do
		ended = waitpid(pid, status, 0);
	while (ended < 0 && errno == EINTR);
	tool_set_child(0);
	return ended < 0 ? -1 : 0;
}

static int
report_failure(const struct lb_batch *batch, int64_t count, int status)
{
	tool_say("%s/%d: the command of --exec %s %d; offsets %" PRId64 " to %" PRId64 " do not count as read", batch->topic,
	    batch->partition, WIFEXITED(status) ? "exited with status" : "was killed by signal",
	    WIFEXITED(status) ? WEXITSTATUS(status) : WTERMSIG(status), batch->base_offset, batch->base_offset + count - 1);
	return tool_stopped() ? TOOL_PARTLY : TOOL_COMMAND;
}

int
command_run(const char *command, int input_fd, const struct lb_batch *batch, int64_t count, const struct rlimit *descriptors)
{
	int status;
	pid_t pid;

	signal(SIGCHLD, SIG_DFL);	/* an inherited SIG_IGN would discard the exit status */
	pid = fork();
	if (pid == 0) {
		signal(SIGPIPE, SIG_DFL);
		setrlimit(RLIMIT_NOFILE, descriptors);
		if (export_batch(batch, count) && lseek(input_fd, 0, SEEK_SET) == 0 && dup2(input_fd, STDIN_FILENO) >= 0)
			execl("/bin/sh", "sh", "-c", command, (char *)NULL);
		tool_say("--exec: cannot run /bin/sh: %s", tool_explain(errno));
		_exit(127);
	}
	if (pid < 0 || wait_for_exit(pid, &status) != 0) {
		tool_say("--exec: cannot run the command: %s", tool_explain(errno));
		return TOOL_INTERNAL;
	}
	return status == 0 ? TOOL_DONE : report_failure(batch, count, status);
}

/* The command shares the file's offset. That stays 0 if the command ignores its input, maps it, or opens /dev/stdin. */
bool
command_warn_of_unread(int input_fd, const struct lb_batch *batch, int64_t count)
{
	int64_t read_bytes = lseek(input_fd, 0, SEEK_CUR);
	struct stat input;

	if (read_bytes <= 0 || fstat(input_fd, &input) != 0 || read_bytes >= input.st_size)
		return false;
	tool_say("warning: %s/%d: the command of --exec read only %" PRId64 " of %" PRId64 " bytes, but offsets %" PRId64 " to "
	    "%" PRId64 " count as read. Later batches can lose records too, without a warning. logbroker consume -h shows a loop "
	    "that runs a job for each record", batch->topic, batch->partition, read_bytes, (int64_t)input.st_size,
	    batch->base_offset, batch->base_offset + count - 1);
	return true;
}
