/*
 * The lines of an ini file, strictly: what inih would take silently for something else (lines without
 * '=', text behind ']', a NUL, lines and names too long for its buffers) is told with its line instead. Knows no
 * section and no key; what they mean is the caller's.
 */
#ifndef COMMON_INIFILE_H
#define COMMON_INIFILE_H

#include <stdint.h>
#include <stdio.h>

enum {
	INIFILE_MAX_MIB = 16,		/* of the file: twice the METADATA reply that must hold all topic names */
	INIFILE_NAME_MAX = 255,		/* bytes of a section's or a key's name */
	INIFILE_VALUE_MAX = 190,	/* bytes of a value: with "k=", quotes and a newline it fits inih's 199 */
};

/* Called in the order of lines. Strings are valid during the call only; names and values hold no control characters
 * but tabs, and names are never empty. */
struct inifile_handler {
	/* `name` is NULL for a section whose name cannot be read, which has been told by `wrong`. */
	void (*section)(void *user, int line, const char *name);
	/* Surrounding blanks, the value's quotes and an end-of-line comment are removed; `value` may be empty. */
	void (*entry)(void *user, int line, const char *name, const char *value);
	/* A line that cannot be taken: `text` says why, and what to do. `name` is its key's, or NULL. */
	void (*wrong)(void *user, int line, const char *name, const char *text);
};

/*
 * Reads to the end of the file. Returns 0, or -1 with errno when the file could not be read to its end. A file in UTF-16 or
 * UTF-32 fails with EILSEQ, and *encoding names the encoding. A file above INIFILE_MAX_MIB fails with EFBIG.
 * *sum is the CRC-32C of the file.
 */
int inifile_read(FILE *file, const struct inifile_handler *handler, void *user, const char **encoding, uint32_t *sum);

/* Returns the quote to write around a value so that it reads back unchanged, or "" if it needs none. */
const char *inifile_quote_for(const char *value);

#endif
