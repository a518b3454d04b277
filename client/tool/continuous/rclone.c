/* See rclone.h. */
#include "client/tool/continuous/rclone.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client/shared/tool.h"
#include "worker/storage/file.h"

/*
 * With rclone's defaults, a silent server holds a call for 15 minutes, and a mistyped bucket is created. With a read-only
 * configuration, each SFTP upload would also probe the server's shell again.
 */
static const char *const command[] = { "rclone", "--ask-password=false", "--retries=1", "--low-level-retries=2", "--contimeout=10s",
	"--timeout=30s", "--s3-no-check-bucket", "--s3-no-head", "--sftp-disable-hashcheck", "--sftp-shell-type=none" };
enum { COMMAND_WORDS = sizeof(command) / sizeof(command[0]), ARGUMENTS_MAX = 12 };

static char message[1024];

const char *
rclone_explain(void)
{
	return message;
}

static int
note_failure(void)
{
	snprintf(message, sizeof(message), "cannot run rclone: %s", tool_explain(errno));
	return -1;
}

FILE *
rclone_open_buffer(void)
{
	int fd = memfd_create("rclone", MFD_CLOEXEC);
	FILE *stream = fd == -1 ? NULL : fdopen(fd, "w+");

	if (stream == NULL)
		note_failure();
	if (stream == NULL && fd != -1)
		close(fd);
	return stream;
}

int64_t
rclone_date_config(void)
{
	const char *path = getenv("RCLONE_CONFIG");
	struct stat st;

	return path != NULL && stat(path, &st) == 0 ? file_modified_ns(&st) : 0;
}

pid_t
rclone_fork(void)
{
	pid_t parent = getpid(), pid;

	signal(SIGCHLD, SIG_DFL);
	pid = fork();
	if (pid == 0 && (prctl(PR_SET_PDEATHSIG, SIGKILL) == -1 || getppid() != parent || setsid() == -1))
		_exit(TOOL_INTERNAL);
	return pid;
}

static void
execute_command(const char *const *arguments, FILE *const streams[3])
{
	const char *words[COMMAND_WORDS + ARGUMENTS_MAX + 1] = { NULL };

	memcpy(words, command, sizeof(command));
	for (size_t i = 0; i < ARGUMENTS_MAX && arguments[i] != NULL; i++)
		words[COMMAND_WORDS + i] = arguments[i];
	for (int fd = 0; fd < 3; fd++)
		if (dup2(streams[fd] != NULL ? fileno(streams[fd]) : open("/dev/null", O_RDWR | O_CLOEXEC), fd) == -1)
			_exit(TOOL_INTERNAL);
	execvp(words[0], (char *const *)words);
	dprintf(STDERR_FILENO, "%s\n", strerror(errno));
	_exit(TOOL_INTERNAL);
}

/* Takes the first error, which has the cause, or else the last message. A line without a date continues a message. */
static void
read_message(FILE *errors)
{
	char line[sizeof(message)];

	snprintf(message, sizeof(message), "rclone:");
	rewind(errors);
	while (fgets(line, sizeof(line), errors) != NULL) {
		size_t used;
		int date = 0;

		sscanf(line, "%*4d/%*2d/%*2d %*2d:%*2d:%*2d %n", &date);
		if (date > 0 && strncmp(message, "rclone: ERROR", strlen("rclone: ERROR")) == 0)
			return;
		used = date > 0 ? strlen("rclone:") : strlen(message);
		snprintf(message + used, sizeof(message) - used, " %.*s", (int)strcspn(line + date, "\r\n\033"), line + date);
	}
}

static int
await_exit(pid_t pid, FILE *errors)
{
	int status;

	while (waitpid(pid, &status, 0) == -1)
		if (errno != EINTR)
			return note_failure();
	read_message(errors);
	if (strcmp(message, "rclone:") == 0)
		snprintf(message, sizeof(message), "rclone ended without a message");
	if (WIFSIGNALED(status))
		snprintf(message, sizeof(message), "rclone was ended by signal %d", WTERMSIG(status));
	return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

int
rclone_run(const char *const *arguments, FILE *input, FILE *output)
{
	FILE *errors = rclone_open_buffer();
	pid_t pid;
	int status;

	if (errors == NULL)
		return -1;
	pid = input != NULL && (fflush(input) != 0 || lseek(fileno(input), 0, SEEK_SET) == -1) ? -1 : rclone_fork();
	if (pid == 0)
		execute_command(arguments, (FILE *[]){ input, output, errors });
	status = pid == -1 ? note_failure() : await_exit(pid, errors);
	fclose(errors);
	if (output != NULL)
		rewind(output);
	return status;
}
