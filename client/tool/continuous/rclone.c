/* See rclone.h. */
#include "client/tool/continuous/rclone.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client/shared/tool.h"
#include "common/clock.h"
#include "worker/storage/file.h"

/*
 * With rclone's defaults, a silent server holds a call for 15 minutes, and a mistyped bucket is created. With a read-only
 * configuration, each SFTP upload would also probe the server's shell again.
 */
static const char *const command[] = { "rclone", "--ask-password=false", "--retries=1", "--low-level-retries=2", "--contimeout=10s",
	"--timeout=30s", "--s3-no-check-bucket", "--s3-no-head", "--sftp-disable-hashcheck", "--sftp-shell-type=none" };
enum { COMMAND_WORDS = sizeof(command) / sizeof(command[0]), ARGUMENTS_MAX = 12, ERRORS_MAX = 8, WATCH_MS = 20, REMINDER_S = 30 };

/*
 * These variables would change what rclone prints, which files it takes or writes, or its status. Each name follows "RCLONE_".
 * tests/backup/continuous/store_rows.py tries a variable for each of rclone's flags.
 */
static const char *const hidden_variables[] = {
	"PROGRESS*", "STATS*", "LOG_*", "SYSLOG*", "USE_JSON_LOG", "VERBOSE", "QUIET", "DUMP*", "COLOR",
	"ABSOLUTE", "CSV", "SEPARATOR", "DIR_SLASH", "DIRS_ONLY", "FILES_ONLY", "RECURSIVE", "HEAD", "TAIL", "OFFSET", "DISCARD",
	"INCLUDE*", "EXCLUDE*", "FILTER*", "FILES_FROM*", "METADATA_??CLUDE*", "METADATA_FILTER*", "HASH_FILTER", "M??_AGE",
	"M??_SIZE", "MAX_DEPTH", "MAX_DELETE*", "IGNORE_EXISTING", "IGNORE_SIZE", "COMPARE_DEST", "COPY_DEST", "NAME_TRANSFORM",
	"DRY_RUN", "INTERACTIVE", "CHECK", "DEPS", "RC", "RC_*", "METRICS_*", "???PROFILE", "ERROR*", "MAX_TRANSFER",
	"MAX_DURATION", "DELETE_*", "TRACK_RENAMES*", "BACKUP_DIR", "SUFFIX*", "IMMUTABLE", "UPDATE", "COMBINED", "DIFFER",
	"MATCH", "MISSING_ON_*", "DEST_AFTER", "HASH", "TIME*FORMAT",
};

/* The first row that matches rclone's message applies. */
static const struct {
	const char *pattern;
	enum rclone_outcome outcome;
} signs[] = {
	{ "*no space left on device*", RCLONE_NO_SPACE },
	{ "*too big for remaining disk space*", RCLONE_NO_SPACE },
	{ "*disk quota exceeded*", RCLONE_NO_SPACE },
	{ "*authenticate decrypted block*", RCLONE_GARBLED },
	{ "*too short to be encrypted*", RCLONE_GARBLED },
	{ "*not an encrypted file*", RCLONE_GARBLED },
	{ "*truncated block header*", RCLONE_GARBLED },
	{ "*unexpected EOF*", RCLONE_GARBLED },
	/* The HTTP statuses for no login, no permission, no bucket, and an object that is locked. */
	{ "*code: 40[1349]*", RCLONE_REFUSED },
	{ "*error 40[1349]*", RCLONE_REFUSED },
	{ "*[ (]40[1349] [a-z]*", RCLONE_REFUSED },
	{ "*permission denied*", RCLONE_REFUSED },
	{ "*unable to authenticate*", RCLONE_REFUSED },
	{ "*restore first*", RCLONE_REFUSED },	/* an archived object */
};

static char message[1024];
static int64_t stop_limit_ms;	/* 0: none */
static int64_t stopped_ns;	/* when the signal was first seen */

void
rclone_limit_stop(int64_t limit_ms)
{
	stop_limit_ms = limit_ms;
}

static bool
is_stop_overdue(void)
{
	if (stop_limit_ms == 0 || !tool_stopped())
		return false;
	if (stopped_ns == 0)
		stopped_ns = clock_now_ns();
	return (clock_now_ns() - stopped_ns) / CLOCK_NS_PER_MS >= stop_limit_ms;
}

const char *
rclone_explain(void)
{
	return message;
}

static enum rclone_outcome
note_failure(void)
{
	snprintf(message, sizeof(message), "cannot run rclone: %s", tool_explain(errno));
	return RCLONE_NOT_RUN;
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
	static const struct {
		const char *variable, *rest;
	} places[] = {
		{ "RCLONE_CONFIG", "" },
		{ "XDG_CONFIG_HOME", "/rclone/rclone.conf" },
		{ "HOME", "/.config/rclone/rclone.conf" },
		{ "HOME", "/.rclone.conf" },
	};

	for (size_t i = 0; i < sizeof(places) / sizeof(places[0]); i++) {
		const char *start = getenv(places[i].variable);
		char path[PATH_MAX];
		struct stat st;

		if (start != NULL && snprintf(path, sizeof(path), "%s%s", start, places[i].rest) < PATH_MAX && stat(path, &st) == 0)
			return file_modified_ns(&st);
	}
	return 0;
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

static bool
is_hidden(const char *variable)
{
	char name[64];

	if (sscanf(variable, "RCLONE_%63[^=]", name) != 1)
		return false;
	for (size_t i = 0; i < sizeof(hidden_variables) / sizeof(hidden_variables[0]); i++)
		if (fnmatch(hidden_variables[i], name, 0) == 0)
			return true;
	return false;
}

static void
hide_variables(void)
{
	char **kept = environ;

	for (char **variable = environ; *variable != NULL; variable++)
		if (!is_hidden(*variable))
			*kept++ = *variable;
	*kept = NULL;
	/* systemd sets these, and rclone then logs in the journal's form. */
	unsetenv("INVOCATION_ID");
	unsetenv("JOURNAL_STREAM");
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
	hide_variables();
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

/* rclone still writes to the file, so its position must stay. */
static int
count_errors(FILE *errors)
{
	char text[16 * 1024] = "";
	int count = 0;

	if (pread(fileno(errors), text, sizeof(text) - 1, 0) > 0)
		for (const char *p = text; (p = strstr(p, " ERROR ")) != NULL; p++)
			count++;
	return count;
}

/* Returns when the child has ended, or has got the signal to end. Leaves its status for waitpid. */
static void
watch_child(pid_t pid, FILE *errors, bool has_list)
{
	int64_t began_ns = clock_now_ns(), reminder_s = REMINDER_S;
	siginfo_t child = { 0 };

	while (waitid(P_PID, (id_t)pid, &child, WEXITED | WNOHANG | WNOWAIT) == 0 && child.si_pid == 0) {
		int64_t elapsed_s = (clock_now_ns() - began_ns) / CLOCK_NS_PER_S;

		if (is_stop_overdue() || (has_list && count_errors(errors) >= ERRORS_MAX)) {
			kill(pid, is_stop_overdue() ? SIGKILL : SIGTERM);
			return;
		}
		if (has_list && elapsed_s >= reminder_s) {
			tool_say("waiting for the destination: this download has taken %d s so far", (int)elapsed_s);
			reminder_s = elapsed_s + REMINDER_S;
		}
		poll(NULL, 0, WATCH_MS);
	}
}

static enum rclone_outcome
sort_outcome(int status)
{
	enum { NO_DIRECTORY = 3, NO_FILE = 4 };

	if (status == 0)
		return RCLONE_DONE;
	if (status == NO_DIRECTORY || status == NO_FILE)
		return RCLONE_ABSENT;
	for (size_t i = 0; i < sizeof(signs) / sizeof(signs[0]); i++)
		if (fnmatch(signs[i].pattern, message, FNM_CASEFOLD) == 0)
			return signs[i].outcome;
	return RCLONE_FAILED;
}

static enum rclone_outcome
await_exit(pid_t pid, FILE *errors)
{
	int status;

	while (waitpid(pid, &status, 0) == -1)
		if (errno != EINTR)
			return note_failure();
	read_message(errors);
	if (strcmp(message, "rclone:") == 0)
		snprintf(message, sizeof(message), "rclone ended without a message");
	if (WIFEXITED(status) || count_errors(errors) >= ERRORS_MAX)
		return sort_outcome(WIFEXITED(status) ? WEXITSTATUS(status) : -1);
	if (is_stop_overdue())
		snprintf(message, sizeof(message), "the destination has not answered in time for the stop");
	else
		snprintf(message, sizeof(message), "rclone was ended by signal %d", WTERMSIG(status));
	return RCLONE_NOT_RUN;
}

enum rclone_outcome
rclone_run(const char *const *arguments, FILE *list, FILE *output)
{
	FILE *errors = rclone_open_buffer();
	enum rclone_outcome outcome;
	pid_t pid;

	if (errors == NULL)
		return RCLONE_NOT_RUN;
	pid = list != NULL && (fflush(list) != 0 || lseek(fileno(list), 0, SEEK_SET) == -1) ? -1 : rclone_fork();
	if (pid == 0)
		execute_command(arguments, (FILE *[]){ list, output, errors });
	if (pid != -1)
		watch_child(pid, errors, list != NULL);
	outcome = pid == -1 ? note_failure() : await_exit(pid, errors);
	fclose(errors);
	if (output != NULL)
		rewind(output);
	return outcome;
}
