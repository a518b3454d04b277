/* See lines.h. */
#include "client/tool/produce/lines.h"

#include <ctype.h>
#include <string.h>

#include "client/shared/tool.h"
#include "common/signature.h"

static size_t
skip_blanks(const struct framing_record *line, size_t at)
{
	while (at < line->size && isspace(line->payload[at]))
		at++;
	return at;
}

/* A blank line that contains the delimiter, such as a tab, has an empty key. */
static bool
is_empty_without_key(const struct framing_record *line, const char *delimiter)
{
	return delimiter != NULL && skip_blanks(line, signature_bom_bytes(line->payload, line->size)) == line->size &&
	    memmem(line->payload, line->size, delimiter, strlen(delimiter)) == NULL;
}

bool
lines_skip_empty(struct lines *lines, const struct framing_record *line)
{
	if (!is_empty_without_key(line, lines->options->key_delimiter))
		return false;
	if (!lines->had_skip)
		tool_say("%s: skipping empty lines, because they have no key", lines->input);
	lines->had_skip = true;
	return true;
}

/* Returns true if --framing overrules the doubt. */
static bool
doubt_input(const struct lines *lines, const char *doubt)
{
	if (!lines->options->framed)
		tool_say("%s: %s; to send its lines unchanged, give --framing lines", lines->input, doubt);
	return lines->options->framed;
}

/* Indented JSON begins with a line that has only opening brackets. The line is not blank at `at`. */
static bool
check_first_line(const struct lines *lines, const struct framing_record *line, size_t at)
{
	for (size_t i = at; i < line->size; i = skip_blanks(line, i + 1))
		if (line->payload[i] != '[' && line->payload[i] != '{')
			return true;
	if (line->payload[at] == '[')
		return doubt_input(lines, "this JSON array spans lines (split it with jq -c '.[]')");
	return doubt_input(lines, "this JSON object spans lines (join them with jq -c ., or use --framing none)");
}

/* Warns once of each: a consumer that parses JSON would stop at a byte order mark or a blank line, at every start. */
bool
lines_check(struct lines *lines, const struct framing_record *line)
{
	size_t at = signature_bom_bytes(line->payload, line->size);
	bool had_blank_json = lines->had_blank && lines->first == '{';

	if (line->warning != NULL && !doubt_input(lines, line->warning))
		return false;
	if (at > 0 && !lines->had_mark)
		tool_say("%s: a line begins with a byte order mark (remove it with sed 's/^\\xef\\xbb\\xbf//'); "
		    "sending it unchanged", lines->input);
	lines->had_mark |= at > 0;
	at = skip_blanks(line, at);
	if (at == line->size) {
		lines->had_blank = true;
	} else if (lines->first == 0) {
		lines->first = line->payload[at];
		if (!check_first_line(lines, line, at))
			return false;
	}
	if (lines->had_blank && lines->first == '{' && !had_blank_json)
		tool_say("%s: a blank line is not JSON (remove such lines with grep '[^[:space:]]'); sending it unchanged",
		    lines->input);
	return true;
}
