#include "client/shipper/entries.h"

#include <sys/prctl.h>

#include <err.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* No message can contain this text, because JSON escapes the quotes in a string. */
static const char cursor_key[] = "\"__CURSOR\":\"";

bool
entries_find_cursor(const char *data, size_t bytes, char cursor[ENTRIES_CURSOR_BYTES])
{
	const char *start = memmem(data, bytes, cursor_key, strlen(cursor_key));
	const char *end;

	if (start == NULL)
		return false;
	start += strlen(cursor_key);
	end = memchr(start, '"', bytes - (size_t)(start - data));
	if (end == NULL || end - start >= ENTRIES_CURSOR_BYTES || strncmp(start, "s=", 2) != 0)
		return false;
	memcpy(cursor, start, (size_t)(end - start));
	cursor[end - start] = '\0';
	return true;
}

/* The sequence number in a cursor can change when journald moves the entry from /run to /var. */
static const char *
skip_sequence_number(const char *cursor)
{
	const char *boot = strstr(cursor, ";b=");

	return boot == NULL ? cursor : boot;
}

bool
entries_match_cursor(const char *entry, const char *cursor)
{
	char own[ENTRIES_CURSOR_BYTES];

	return entries_find_cursor(entry, strlen(entry), own) &&
	    strcmp(skip_sequence_number(own), skip_sequence_number(cursor)) == 0;
}

/*
 * Without --merge, --follow omits earlier boots. Without --all, long fields become null.
 * --after-cursor would hide that the cursor's entry is gone, so the caller skips that entry instead.
 */
static void
exec_journalctl(const char *cursor, char **arguments, size_t argument_count)
{
	static const char *const fixed[] = { "journalctl", "--output=json", "--all", "--follow", "--no-tail", "--merge" };
	size_t count = sizeof(fixed) / sizeof(fixed[0]);
	char **argv = calloc(count + argument_count + 2, sizeof(*argv));

	if (argv == NULL || (cursor[0] != '\0' && asprintf(&argv[count++], "--cursor=%s", cursor) < 0))
		errx(EXIT_FAILURE, "out of memory");
	memcpy(argv, fixed, sizeof(fixed));
	memcpy(argv + count, arguments, argument_count * sizeof(*argv));
	execvp(fixed[0], argv);
	free(argv);
}

FILE *
entries_open(const char *cursor, char **arguments, size_t argument_count)
{
	int ends[2];
	pid_t child;
	FILE *entries;

	if (pipe2(ends, O_CLOEXEC) != 0)
		err(EXIT_FAILURE, "cannot create a pipe");
	child = fork();
	if (child == 0 && prctl(PR_SET_PDEATHSIG, SIGTERM) == 0 && dup2(ends[1], STDOUT_FILENO) >= 0)
		exec_journalctl(cursor, arguments, argument_count);
	if (child <= 0)
		err(EXIT_FAILURE, "cannot run journalctl");
	close(ends[1]);
	entries = fdopen(ends[0], "r");
	if (entries == NULL)
		err(EXIT_FAILURE, "cannot read from journalctl");
	return entries;
}

char *
entries_read(FILE *entries)
{
	char cursor[ENTRIES_CURSOR_BYTES];
	char *entry = NULL;
	size_t capacity = 0;
	ssize_t bytes = getline(&entry, &capacity, entries);

	if (bytes > 0 && entry[bytes - 1] == '\n' && entries_find_cursor(entry, (size_t)bytes, cursor)) {
		entry[bytes - 1] = '\0';
		return entry;
	}
	free(entry);
	if (feof(entries))
		errx(EXIT_FAILURE, "journalctl has exited");
	if (bytes < 0)
		err(EXIT_FAILURE, "cannot read from journalctl");
	errx(EXIT_FAILURE, "journalctl printed a line without a cursor; remove arguments that change its format");
}

bool
entries_pending(FILE *entries)
{
	struct pollfd input = { .fd = fileno(entries), .events = POLLIN };

	return poll(&input, 1, 0) == 1 && input.revents == POLLIN;
}

char *
entries_make_placeholder(char *entry)
{
	char cursor[ENTRIES_CURSOR_BYTES] = "";
	size_t bytes = strlen(entry);
	char *placeholder;

	entries_find_cursor(entry, bytes, cursor);
	free(entry);
	if (asprintf(&placeholder, "{%s%s\",\"MESSAGE\":\"entry exceeds the record limit\",\"LOGBROKER_OMITTED_BYTES\":\"%zu\"}",
	    cursor_key, cursor, bytes) < 0)
		errx(EXIT_FAILURE, "out of memory");
	return placeholder;
}
