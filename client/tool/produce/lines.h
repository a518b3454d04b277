/* Checks an input of lines for `logbroker produce`, and reports what would stop a consumer. Sends nothing. */
#ifndef CLIENT_LINES_H
#define CLIENT_LINES_H

#include <stdbool.h>
#include <stdint.h>

#include "client/shared/framing.h"
#include "client/tool/cli/options.h"

/* One for each input. The caller sets the first two members, and zeroes the others. */
struct lines {
	const struct options *options;
	const char *input;			/* its name, for messages */
	bool had_mark, had_blank, had_skip;	/* a byte order mark, a blank line, a skipped line */
	uint8_t first;				/* the first byte of the first line that is not blank, or 0 */
};

/* Returns true if the line is blank and lacks the key of --key-delim. Reports the first such line. */
bool lines_skip_empty(struct lines *lines, const struct framing_record *line);

/* Returns false, after an error message, if the input is probably not made of lines and --framing does not say that it is. */
bool lines_check(struct lines *lines, const struct framing_record *line);

#endif
