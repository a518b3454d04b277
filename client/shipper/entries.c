#include "client/shipper/entries.h"

#include <sys/prctl.h>
#include <sys/wait.h>

#include <err.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { ENTRIES_READ_BYTES = 65536, ENTRIES_OWN_ARGUMENTS = 16, ENTRIES_US_PER_S = 1000000 };

/* Returns a command with room for our options, the user's arguments and a match after each of them. */
static const char **
begin_command(char **arguments, size_t *count)
{
	size_t room = ENTRIES_OWN_ARGUMENTS;
	const char **argv;

	while (*arguments++ != NULL)
		room += 2;
	argv = calloc(room, sizeof(*argv));
	if (argv == NULL)
		errx(EXIT_FAILURE, "out of memory");
	argv[0] = "journalctl";
	argv[1] = "--merge";	/* without it, --follow omits earlier boots */
	*count = 2;
	return argv;
}

/* Frees argv. */
static void
start_child(struct entries *entries, const char **argv)
{
	int ends[2];

	if (pipe2(ends, O_CLOEXEC) != 0)
		err(EXIT_FAILURE, "cannot create a pipe");
	*entries = (struct entries){ .child = fork(), .fd = ends[0] };
	if (entries->child == 0 && prctl(PR_SET_PDEATHSIG, SIGTERM) == 0 && dup2(ends[1], STDOUT_FILENO) >= 0)
		execvp(argv[0], (char **)argv);
	if (entries->child <= 0)
		err(EXIT_FAILURE, "cannot run journalctl");
	close(ends[1]);
	free(argv);
}

static bool
matches_option(const char *pattern, const char *argument)
{
	return fnmatch(pattern, argument, FNM_EXTMATCH) == 0;
}

/* Without --all, long fields become null. --after-cursor would hide that the cursor's entry is gone. */
void
entries_open(struct entries *entries, const struct entries_query *query)
{
	char position[CURSOR_TEXT_BYTES + 16], match[CURSOR_BOOT_DIGITS + 16];
	size_t count;
	const char **argv = begin_command(query->arguments, &count);
	bool greps = false;

	argv[count++] = "--output=json";
	argv[count++] = "--all";
	argv[count++] = "--no-tail";
	argv[count++] = query->follow ? "--follow" : "--quiet";
	if (query->backwards)
		argv[count++] = "--reverse";
	if (query->before_us != 0) {
		snprintf(position, sizeof(position), "--until=@%" PRIu64 ".%06" PRIu64, (query->before_us - 1) / ENTRIES_US_PER_S,
		    (query->before_us - 1) % ENTRIES_US_PER_S);
		argv[count++] = position;
	} else if (query->cursor != NULL && query->cursor[0] != '\0') {
		snprintf(position, sizeof(position), "--cursor=%s", query->cursor);
		argv[count++] = position;
	}
	if (query->boot != NULL) {
		snprintf(match, sizeof(match), "_BOOT_ID=%s", query->boot);
		argv[count++] = match;
	}
	for (char **argument = query->arguments; *argument != NULL; argument++) {
		argv[count++] = *argument;
		greps |= matches_option("@(-g|--grep)*", *argument);
		/* A plus sign begins another group of matches. */
		if (query->boot != NULL && strcmp(*argument, "+") == 0)
			argv[count++] = match;
	}
	start_child(entries, argv);
	entries->may_fail = greps;
}

/* Passes on only the options that choose journal files, because journalctl may refuse --field with a filter. */
void
entries_open_boots(struct entries *entries, char **arguments)
{
	size_t count;
	const char **argv = begin_command(arguments, &count);

	argv[count++] = "--quiet";
	argv[count++] = "--field=_BOOT_ID";
	for (; *arguments != NULL; arguments++) {
		if (matches_option("@(-[DMi]|--@(directory|file|root|image|namespace|machine))", *arguments) && arguments[1] != NULL) {
			argv[count++] = *arguments++;
			argv[count++] = *arguments;
		} else if (matches_option("@(-[DMi]*|--@(directory|file|root|image|namespace|machine)=*|--system|--user)", *arguments)) {
			argv[count++] = *arguments;
		}
	}
	start_child(entries, argv);
}

static char *
find_newline(const struct entries *entries, size_t from)
{
	return from == entries->end ? NULL : memchr(entries->buffer + from, '\n', entries->end - from);
}

/* Returns the number of new bytes, 0 at the end. */
static size_t
fill_buffer(struct entries *entries)
{
	ssize_t bytes;

	entries->end -= entries->start;
	if (entries->start > 0)
		memmove(entries->buffer, entries->buffer + entries->start, entries->end);
	entries->start = 0;
	if (entries->end == entries->capacity) {
		entries->capacity = 2 * entries->capacity + ENTRIES_READ_BYTES;
		entries->buffer = realloc(entries->buffer, entries->capacity);
		if (entries->buffer == NULL)
			errx(EXIT_FAILURE, "out of memory");
	}
	bytes = read(entries->fd, entries->buffer + entries->end, entries->capacity - entries->end);
	if (bytes < 0)
		err(EXIT_FAILURE, "cannot read from journalctl");
	entries->end += (size_t)bytes;
	return (size_t)bytes;
}

bool
entries_wait(struct entries *entries, int timeout_ms)
{
	struct pollfd input = { .fd = entries->fd, .events = POLLIN };

	return find_newline(entries, entries->start) != NULL || poll(&input, 1, timeout_ms) == 1;
}

char *
entries_read_line(struct entries *entries)
{
	char *newline = find_newline(entries, entries->start), *line;

	while (newline == NULL) {
		size_t bytes = fill_buffer(entries);

		if (bytes == 0)
			return NULL;
		newline = find_newline(entries, entries->end - bytes);
	}
	*newline = '\0';
	line = entries->buffer + entries->start;
	entries->start = (size_t)(newline + 1 - entries->buffer);
	return line;
}

char *
entries_read(struct entries *entries, struct cursor *cursor)
{
	char *entry = entries_read_line(entries);

	if (entry != NULL && !cursor_find(cursor, entry, strlen(entry)))
		errx(EXIT_FAILURE, "journalctl printed a line without a cursor; remove arguments that change its format");
	return entry;
}

/* Returns the child's status. */
static int
reap_child(struct entries *entries)
{
	int status;

	if (waitpid(entries->child, &status, 0) < 0)
		err(EXIT_FAILURE, "cannot wait for journalctl");
	close(entries->fd);
	free(entries->buffer);
	return status;
}

void
entries_close(struct entries *entries)
{
	int status = reap_child(entries);

	if (entries->start != entries->end || !WIFEXITED(status) || WEXITSTATUS(status) > (entries->may_fail ? 1 : 0))
		errx(EXIT_FAILURE, "journalctl has exited with an error; check its message and its arguments");
}

void
entries_abandon(struct entries *entries)
{
	kill(entries->child, SIGKILL);
	reap_child(entries);
}

bool
entries_find_first(const struct entries_query *query, struct cursor *cursor)
{
	struct entries entries;

	entries_open(&entries, query);
	if (entries_read(&entries, cursor) == NULL) {
		entries_close(&entries);
		return false;
	}
	entries_abandon(&entries);
	return true;
}
