#include "client/shared/tool.h"

#include <sys/eventfd.h>

#include <ctype.h>
#include <errno.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/clock.h"

enum { LINE_BYTES = 2048 };

const char *tool_name = "logbroker";

static int stop_fd = -1;
static volatile sig_atomic_t stop_wanted, child_pid;
static _Atomic int64_t stop_since_ns;
static bool progress_shown;

void
tool_show_progress(const char *format, ...)
{
	static int64_t due_ns;
	int64_t now_ns = clock_now_ns();
	char line[68];	/* with the prefix, it fits 80 columns */
	va_list arguments;

	if (now_ns < due_ns)
		return;
	due_ns = now_ns + CLOCK_NS_PER_S / 4;
	va_start(arguments, format);
	vsnprintf(line, sizeof(line), format, arguments);
	va_end(arguments);
	progress_shown = isatty(STDERR_FILENO);
	if (progress_shown)
		fprintf(stderr, "\r\033[K%s: %s", tool_name, line);
}

void
tool_clear_progress(void)
{
	if (!progress_shown)
		return;
	fputs("\r\033[K", stderr);
	progress_shown = false;
}

void
tool_say(const char *format, ...)
{
	char line[LINE_BYTES];
	int used = snprintf(line, sizeof(line), "%s: ", tool_name);
	size_t room = sizeof(line) - (size_t)used - 1;
	va_list arguments;
	int n;

	va_start(arguments, format);
	n = vsnprintf(line + used, room, format, arguments);
	va_end(arguments);
	used += (size_t)n < room ? n : (int)room - 1;
	line[used++] = '\n';
	tool_clear_progress();
	if (write(STDERR_FILENO, line, (size_t)used) < 0)
		return;		/* nobody is left to be told */
}

void
tool_add_reason(struct tool_reason *reason, const char *format, ...)
{
	char line[LINE_BYTES];
	va_list arguments;
	size_t bytes;

	va_start(arguments, format);
	vsnprintf(line, sizeof(line), format, arguments);
	va_end(arguments);
	bytes = strlen(line) + 1;
	if (reason == nullptr) {
		tool_say("%s", line);
	} else if (bytes <= sizeof(reason->lines) - reason->bytes) {
		memcpy(reason->lines + reason->bytes, line, bytes);
		reason->bytes += bytes;
	}
}

void
tool_say_reason(const struct tool_reason *reason)
{
	for (size_t at = 0; at < reason->bytes; at += strlen(reason->lines + at) + 1)
		tool_say("%s", reason->lines + at);
}

void
tool_mask_controls(char *text)
{
	for (char *p = text; *p != '\0'; p++)
		if (iscntrl((unsigned char)*p))
			*p = '?';
}

const char *
tool_plural(int64_t count)
{
	return count == 1 ? "" : "s";
}

const char *
tool_explain(int error)
{
	static const char *const remedies[] = {
		[EACCES] = "check the owner and mode of the path and of its directories, or run as another user",
		[EPERM] = "check the owner and the attributes (lsattr) of the path, or run as another user",
		[ENOENT] = "check the path",
		[ENOTDIR] = "check the path",
		[EISDIR] = "name a file",
		[ELOOP] = "check the symbolic links in the path",
		[ENAMETOOLONG] = "use a shorter path",
		[EROFS] = "mount it for writing, or use another place",
		[ENOSPC] = "free some space or inodes (df, df -i)",
		[EDQUOT] = "free some space, or raise the quota",
		[EFBIG] = "raise the limit on file sizes (ulimit -f)",
		[EMFILE] = "raise the limit on open files (ulimit -n)",
		[ENFILE] = "raise fs.file-max",
		[ENOMEM] = "free some memory, or raise its limit",
		[EAGAIN] = "raise the limit on processes (ulimit -u, or the container's)",
		[ENOLCK] = "use a file system that supports locks",
		[EIO] = "check the disk and the kernel's log",
	};
	static char text[256];

	if ((size_t)error >= sizeof(remedies) / sizeof(remedies[0]) || remedies[error] == NULL)
		return strerror(error);
	snprintf(text, sizeof(text), "%s; %s", strerror(error), remedies[error]);
	return text;
}

int
tool_exit_code(int code)
{
	switch (code) {
	case LB_OK:
		return TOOL_DONE;
	case LB_OFFSET_OUT_OF_RANGE:
	case LB_GAP:
		return TOOL_RANGE;
	case LB_CANNOT_CONNECT:
	case LB_LOST:
		return TOOL_UNREACHABLE;
	case LB_TIMED_OUT:
		return TOOL_TIMEOUT;
	case LB_CORRUPT_RECORD:
		return TOOL_CORRUPTION;
	case LB_OUTCOME_UNKNOWN:
		return TOOL_PARTLY;
	case LB_INVALID_ARGUMENT:	/* all of them come from the command line */
		return TOOL_USAGE;
	default:
		return code > 0 ? TOOL_REFUSED : TOOL_INTERNAL;
	}
}

/*
 * Only what is allowed in a signal handler. A second signal is one only when it comes later: timeout(1) sends two at once, and
 * the end that the first has begun should not be cut short by that.
 */
static void
on_stop(int signal_number)
{
	const uint64_t one = 1;

	if (stop_wanted && clock_now_ns() - stop_since_ns >= CLOCK_NS_PER_S) {
		if (child_pid > 0)
			kill(child_pid, signal_number);
		signal(signal_number, SIG_DFL);
		raise(signal_number);	/* comes when this returns */
		return;
	}
	if (!stop_wanted)
		stop_since_ns = clock_now_ns();
	stop_wanted = 1;
	if (write(stop_fd, &one, sizeof(one)) < 0)
		_exit(TOOL_INTERNAL);
}

int
tool_catch_stop(void)
{
	struct sigaction action = { .sa_handler = on_stop };

	stop_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	if (stop_fd < 0)
		return -1;
	sigemptyset(&action.sa_mask);
	if (sigaction(SIGINT, &action, NULL) != 0)
		return -1;
	return sigaction(SIGTERM, &action, NULL);
}

int
tool_catch_hangup(void)
{
	struct sigaction action;

	if (sigaction(SIGHUP, NULL, &action) != 0)
		return -1;
	if (action.sa_handler != SIG_IGN)
		action.sa_handler = on_stop;
	return sigaction(SIGHUP, &action, NULL);
}

int
tool_stop_fd(void)
{
	return stop_fd;
}

bool
tool_stopped(void)
{
	return stop_wanted != 0;
}

void
tool_set_child(pid_t pid)
{
	child_pid = pid;
}

bool
tool_topic_valid(const char *name, const char *partition_hint)
{
	const char *slash = strchr(name, '/');

	if (lb_topic_name_valid(name))
		return true;
	if (slash != NULL && slash > name)
		tool_say("'%s' is not a topic name: %s", name, partition_hint);
	else
		tool_say("'%s' is not a topic name: use 1 to 249 characters from A-Z a-z 0-9 . _ -", name);
	return false;
}
