/* Runs journalctl and reads its lines, one line of JSON per entry. A failure exits the program. */
#ifndef CLIENT_SHIPPER_ENTRIES_H
#define CLIENT_SHIPPER_ENTRIES_H

#include <sys/types.h>

#include "client/shipper/cursor.h"

/* A journalctl child, which ends with this process. */
struct entries {
	pid_t child;
	int fd;
	bool may_fail;		/* with --grep, exit status 1 means that nothing matched */
	const char **machines;	/* as in the query */
	char *buffer;
	size_t start, end, capacity;
};

struct entries_query {
	char **arguments;	/* the user's; ends with NULL */
	const char *boot;	/* NULL: all boots */
	const char **machines;	/* NULL: all. Ends with NULL; "" selects entries that name no machine. Requires boot. */
	const char *cursor;	/* the first entry to read; NULL or "": the oldest */
	uint64_t before_us;	/* not 0: only entries before this wall-clock time; cursor is then ignored */
	bool backwards, follow;
};

void entries_open(struct entries *entries, const struct entries_query *query);

/* Lists a field's values, one per line, for an option such as --field=_BOOT_ID. Filters among the arguments do not apply. */
void entries_open_values(struct entries *entries, char **arguments, const char *option);

/* Returns true as soon as journalctl has printed more, or has exited. */
bool entries_wait(struct entries *entries, int timeout_ms);

/* Returns the next line without its newline, valid until the next call; NULL after the last whole line. */
char *entries_read_line(struct entries *entries);

/* Like entries_read_line, but returns the next selected entry and sets *cursor. */
char *entries_read(struct entries *entries, struct cursor *cursor);

/* Call it after the last line. Exits if journalctl has failed. */
void entries_close(struct entries *entries);

/* Ends journalctl before its last line. */
void entries_abandon(struct entries *entries);

/* Reads only the cursor of a query's first entry. Returns false if there is none. */
bool entries_find_first(const struct entries_query *query, struct cursor *cursor);

#endif
