/* Reads the system journal from a journalctl child, one line of JSON per entry. A failure exits the program. */
#ifndef CLIENT_SHIPPER_ENTRIES_H
#define CLIENT_SHIPPER_ENTRIES_H

#include <stdbool.h>
#include <stdio.h>

enum { ENTRIES_CURSOR_BYTES = 256 };

/* Copies the cursor of an entry. Returns false, and leaves cursor unchanged, if the data has none. */
bool entries_find_cursor(const char *data, size_t bytes, char cursor[ENTRIES_CURSOR_BYTES]);

bool entries_match_cursor(const char *entry, const char *cursor);

/* Follows the journal from the cursor's own entry, or from the oldest for "". The child ends with this process. */
FILE *entries_open(const char *cursor, char **arguments, size_t argument_count);

/* Waits for the next entry. Returns it without its newline; the caller frees it. */
char *entries_read(FILE *entries);

/* False if entries_read may have to wait for a new entry. */
bool entries_pending(FILE *entries);

/* Frees the entry and returns a short one that has the same cursor. */
char *entries_make_placeholder(char *entry);

#endif
