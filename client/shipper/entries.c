#include "client/shipper/entries.h"

#include <sys/prctl.h>
#include <sys/wait.h>

#include <err.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <poll.h>
#include <search.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define ENTRIES_MACHINE_MATCH "_MACHINE_ID="

enum { ENTRIES_READ_BYTES = 65536, ENTRIES_US_PER_S = 1000000, ENTRIES_MESSAGES_MAX = 10000 };

static FILE *messages;		/* the standard error of all children; does not block */
static int messages_fd;		/* the other end of that pipe */

struct command {
	char **argv;
	size_t count;
};

static void __attribute__((format(printf, 2, 3)))
add_argument(struct command *command, const char *format, ...)
{
	va_list values;

	va_start(values, format);
	command->argv = reallocarray(command->argv, command->count + 2, sizeof(*command->argv));
	if (command->argv == NULL || vasprintf(&command->argv[command->count++], format, values) < 0)
		errx(EXIT_FAILURE, "out of memory");
	command->argv[command->count] = NULL;
	va_end(values);
}

static struct command
begin_command(void)
{
	struct command command = { 0 };

	add_argument(&command, "journalctl");
	add_argument(&command, "--merge");	/* without it, --follow omits earlier boots */
	return command;
}

static void
open_messages(void)
{
	int ends[2];

	if (pipe2(ends, O_CLOEXEC) != 0 || fcntl(ends[0], F_SETFL, O_NONBLOCK) != 0 || (messages = fdopen(ends[0], "r")) == NULL)
		err(EXIT_FAILURE, "cannot create a pipe");
	messages_fd = ends[1];
}

static int
compare_messages(const void *a, const void *b)
{
	return strcmp(a, b);
}

/* Prints each distinct line once. Each sweep repeats the warnings of journalctl, and they would enter the journal. */
static void
relay_messages(void)
{
	static void *seen;
	static int seen_count;
	char line[BUFSIZ], *copy;

	for (clearerr(messages); fgets(line, sizeof(line), messages) != NULL;) {
		if (tfind(line, &seen, compare_messages) != NULL)
			continue;
		fputs(line, stderr);
		if (seen_count == ENTRIES_MESSAGES_MAX || (copy = strdup(line)) == NULL)
			continue;
		seen_count++;
		if (tsearch(copy, &seen, compare_messages) == NULL)
			free(copy);
	}
}

/* Relays messages until the child has more output, or has exited. */
static void
await_output(const struct entries *entries)
{
	struct pollfd fds[] = { { .fd = entries->fd, .events = POLLIN }, { .fd = fileno(messages), .events = POLLIN } };

	while (poll(fds, 2, -1) > 0 && fds[1].revents != 0)
		relay_messages();
}

/* Starts journalctl, and frees the command. */
static void
start_child(struct entries *entries, struct command *command)
{
	int ends[2];

	if (messages == NULL)
		open_messages();
	if (pipe2(ends, O_CLOEXEC) != 0)
		err(EXIT_FAILURE, "cannot create a pipe");
	*entries = (struct entries){ .child = fork(), .fd = ends[0] };
	if (entries->child == 0 && prctl(PR_SET_PDEATHSIG, SIGTERM) == 0 && dup2(ends[1], STDOUT_FILENO) >= 0 &&
	    dup2(messages_fd, STDERR_FILENO) >= 0)
		execvp(command->argv[0], command->argv);
	if (entries->child <= 0)
		err(EXIT_FAILURE, "cannot run journalctl");
	close(ends[1]);
	while (command->count > 0)
		free(command->argv[--command->count]);
	free(command->argv);
}

static bool
matches_option(const char *pattern, const char *argument)
{
	return fnmatch(pattern, argument, FNM_EXTMATCH) == 0;
}

static bool
is_machine_match(const char *argument)
{
	return matches_option(ENTRIES_MACHINE_MATCH "*", argument);
}

/* Looks at the user's arguments up to the next plus sign, which begins another group of matches. */
static bool
group_admits_machine(char **group, const char *machine)
{
	bool names_others = false;

	for (; *group != NULL && strcmp(*group, "+") != 0; group++) {
		if (is_machine_match(*group) && strcmp(*group + strlen(ENTRIES_MACHINE_MATCH), machine) == 0)
			return true;
		names_others |= is_machine_match(*group);
	}
	return !names_others;
}

/* journalctl cannot match entries that lack a field, so entries_read selects those without a machine. */
static bool
has_machine_matches(const struct entries_query *query)
{
	return query->machines != NULL && query->machines[0][0] != '\0';
}

/* journalctl joins matches of one field with OR, so ours replace the user's machine matches. "none" matches no machine. */
static void
restrict_group(struct command *command, const struct entries_query *query, char **group)
{
	if (query->boot != NULL)
		add_argument(command, "_BOOT_ID=%s", query->boot);
	if (!has_machine_matches(query))
		return;
	add_argument(command, ENTRIES_MACHINE_MATCH "none");
	for (const char **machine = query->machines; *machine != NULL; machine++)
		if (group_admits_machine(group, *machine))
			add_argument(command, ENTRIES_MACHINE_MATCH "%s", *machine);
}

/* Without --all, long fields become null. --after-cursor would hide that the cursor's entry is gone. */
void
entries_open(struct entries *entries, const struct entries_query *query)
{
	struct command command = begin_command();
	bool greps = false;

	add_argument(&command, "--output=json");
	add_argument(&command, "--all");
	add_argument(&command, "--no-tail");
	add_argument(&command, query->follow ? "--follow" : "--quiet");
	if (query->backwards)
		add_argument(&command, "--reverse");
	if (query->before_us != 0)
		add_argument(&command, "--until=@%" PRIu64 ".%06" PRIu64, (query->before_us - 1) / ENTRIES_US_PER_S,
		    (query->before_us - 1) % ENTRIES_US_PER_S);
	else if (query->cursor != NULL && query->cursor[0] != '\0')
		add_argument(&command, "--cursor=%s", query->cursor);
	restrict_group(&command, query, query->arguments);
	for (char **argument = query->arguments; *argument != NULL; argument++) {
		if (!has_machine_matches(query) || !is_machine_match(*argument))
			add_argument(&command, "%s", *argument);
		greps |= matches_option("@(-g|--grep)*", *argument);
		if (strcmp(*argument, "+") == 0)
			restrict_group(&command, query, argument + 1);
	}
	start_child(entries, &command);
	entries->may_fail = greps;
	entries->machines = query->machines;
}

/* Passes on only the options that choose journal files, because journalctl may refuse --field with a filter. */
void
entries_open_values(struct entries *entries, char **arguments, const char *option)
{
	struct command command = begin_command();

	add_argument(&command, "--quiet");
	add_argument(&command, "%s", option);
	for (; *arguments != NULL; arguments++) {
		if (matches_option("@(-[DMi]|--@(directory|file|root|image|namespace|machine))", *arguments) &&
		    arguments[1] != NULL) {
			add_argument(&command, "%s", *arguments++);
			add_argument(&command, "%s", *arguments);
		} else if (matches_option("@(-[DMi]*|--@(directory|file|root|image|namespace|machine)=*|--system|--user)",
		    *arguments)) {
			add_argument(&command, "%s", *arguments);
		}
	}
	start_child(entries, &command);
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
	await_output(entries);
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

static bool
is_selected(const char **machines, const char *machine)
{
	if (machines == NULL)
		return true;
	while (*machines != NULL && strcmp(*machines, machine) != 0)
		machines++;
	return *machines != NULL;
}

char *
entries_read(struct entries *entries, struct cursor *cursor)
{
	struct cursor found;
	char *entry;

	while ((entry = entries_read_line(entries)) != NULL) {
		if (!cursor_find(&found, entry, strlen(entry)))
			errx(EXIT_FAILURE, "journalctl printed a line without a cursor; remove arguments that change its format");
		if (is_selected(entries->machines, found.machine)) {
			*cursor = found;
			break;
		}
	}
	return entry;
}

/* Returns the child's status. */
static int
reap_child(struct entries *entries)
{
	int status;

	if (waitpid(entries->child, &status, 0) < 0)
		err(EXIT_FAILURE, "cannot wait for journalctl");
	relay_messages();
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
