/* Reads the text of a command: what must run it, and whether it can hide a failure. Runs nothing. */
#ifndef CLIENT_LINE_H
#define CLIENT_LINE_H

/* A shell takes as long to start as a small program, so a line of plain words runs without one, as in make. */
bool line_is_plain(const char *line);

/* Returns the words of a plain line, in one block that the caller frees; or NULL without memory. */
char **line_split(const char *line);

/* Returns true if a command of the line is a `set` that names pipefail, which dash lacks. Run such a line with pipefail. */
bool line_needs_bash(const char *line);

/*
 * Returns true if the line does not need bash, and has a | outside quotes, comments and the patterns of a `case`. If its quotes do
 * not seem to pair, any | counts.
 */
bool line_hides_failure(const char *line);

#endif
