/*
 * Owns the shape of a line. inih walks the lines, by a reader of our own that shows it a short stand-in for each:
 * "[s]" for a section, "k=VALUE" for an entry, an empty line for all else. So none of its limits (199 bytes a line, 49
 * a section's name) is ever met, and line numbers and names are kept here. What the keys mean is not known here.
 */
#include "common/config/inifile.h"

#include <ini.h>

#include <errno.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/config/typography.h"
#include "common/crc32c.h"
#include "common/signature.h"

struct reader {
	const struct inifile_handler *handler;
	void *user;
	char *next, *end;	/* the text that is left */
	char line_end;
	int line;
	char name[INIFILE_NAME_MAX + 1];	/* of the entry that inih is looking at */
};

__attribute__((format(printf, 3, 4)))
static void
wrong(struct reader *r, const char *name, const char *format, ...)
{
	char text[2 * INIFILE_NAME_MAX];
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(text, sizeof(text), format, arguments);
	va_end(arguments);
	r->handler->wrong(r->user, r->line, name, text);
}

static bool
is_blank(char c)
{
	return c == ' ' || c == '\t';
}

static char *
skip_blanks(char *text)
{
	return text + strspn(text, " \t");
}

/* Cuts blanks at the end of the `length` bytes at `text`. */
static void
strip_end(char *text, size_t length)
{
	while (length > 0 && is_blank(text[length - 1]))
		length--;
	text[length] = '\0';
}

/* A blank and a `mark` behind it, as they stand in front of a comment; or NULL. */
static const char *
find_behind_blank(const char *text, char mark)
{
	for (const char *p = strchr(text, mark); p != NULL; p = strchr(p + 1, mark)) {
		if (p > text && is_blank(p[-1]))
			return p - 1;
	}
	return NULL;
}

/* Returns NULL unless the value begins with a quote that is closed. */
static const char *
find_closing_quote(const char *value)
{
	return *value == '"' || *value == '\'' ? strchr(value + 1, *value) : NULL;
}

/* Returns 1 if the whole value is in quotes, else 0: the number of bytes to drop at each end. */
static size_t
count_quotes(const char *value)
{
	const char *closing = find_closing_quote(value);

	return closing != NULL && closing[1] == '\0';
}

/* Quotes protect " #" but not " ;", because that would change the meaning of existing files. */
static void
strip_comment(char *text)
{
	const char *comment = find_behind_blank(text, ';'), *closing = NULL;
	char *equals;

	if (comment != NULL)
		text[comment - text] = '\0';
	comment = find_behind_blank(text, '#');
	equals = strchr(text, '=');
	if (comment != NULL && equals != NULL && equals < comment)
		closing = find_closing_quote(skip_blanks(equals + 1));
	if (closing != NULL)
		comment = find_behind_blank(closing, '#');
	strip_end(text, comment != NULL ? (size_t)(comment - text) : strlen(text));
}

const char *
inifile_quote_for(const char *value)
{
	if (strcspn(value, " \t;#") > 0 && !is_blank(value[strlen(value) - 1]) && find_behind_blank(value, '#') == NULL)
		return "";
	return strchr(value, '"') == NULL ? "\"" : "'";
}

/* The first control character, tab apart; 0 when there is none. */
static unsigned char
find_control(const char *text)
{
	for (const unsigned char *p = (const unsigned char *)text; *p != '\0'; p++) {
		if ((*p < 0x20 && *p != '\t') || *p == 0x7f)
			return *p;
	}
	return 0;
}

static void
take_section(struct reader *r, char *text, char *to, size_t room)
{
	char *end = strchr(text, ']');
	char *name = skip_blanks(text + 1);

	snprintf(to, room, "[s]\n");
	if (end == NULL) {
		wrong(r, NULL, "a section without ']' (write '[NAME]')");
		name = NULL;
	} else if (end == name) {
		wrong(r, NULL, "a section without a name (write '[NAME]')");
		name = NULL;
	} else if (end - name > INIFILE_NAME_MAX) {
		wrong(r, NULL, "a section name of %td bytes is too long (at most %d)", end - name, INIFILE_NAME_MAX);
		name = NULL;
	} else {
		strip_end(name, (size_t)(end - name));
		if (end[1] != '\0')
			wrong(r, NULL, "text after ']' (remove it, or start a comment with ' ;')");
	}
	r->handler->section(r->user, r->line, name);
}

static void
take_entry(struct reader *r, char *text, char *to, size_t room)
{
	char *equals = strchr(text, '='), *colon = strchr(text, ':'), *value;
	size_t length;

	if (colon != NULL && (equals == NULL || colon < equals)) {
		wrong(r, NULL, "':' instead of '=' (write 'key = value')");
		return;
	}
	if (equals == NULL) {
		wrong(r, NULL, "no '=' in this line (write 'key = value')");
		return;
	}
	strip_end(text, (size_t)(equals - text));
	value = skip_blanks(equals + 1);
	length = strlen(value) - 2 * count_quotes(value);
	if (text[0] == '\0')
		wrong(r, NULL, "no key before '=' (write 'key = value')");
	else if (strlen(text) > INIFILE_NAME_MAX)
		wrong(r, NULL, "a key of %zu bytes is too long (at most %d)", strlen(text), INIFILE_NAME_MAX);
	else if (*value == ';' || *value == '#')
		wrong(r, text, "%s: '%c' cannot start a value (quote the value; a comment needs a blank before it)", text, *value);
	else if (length > INIFILE_VALUE_MAX)
		wrong(r, text, "%s: a value of %zu bytes is too long (at most %d)", text, length, INIFILE_VALUE_MAX);
	else {
		strcpy(r->name, text);
		/* No blank behind '=': inih would take "= ;x" for a comment, which "=;x" is not. */
		snprintf(to, room, "k=%s\n", value);
	}
}

/* True if the line's first typographic character belongs to the name of an existing file. Such a path must stay as it is. */
static bool
names_existing_file(const char *line)
{
	char copy[INIFILE_NAME_MAX + INIFILE_VALUE_MAX + 64], *path, *found;

	snprintf(copy, sizeof(copy), "%s", line);
	strip_comment(copy);
	found = typography_find(copy);
	path = strchr(copy, '=');
	if (found == NULL || path == NULL || found < path)
		return false;
	path = skip_blanks(path + 1);
	if (count_quotes(path) > 0) {
		path[find_closing_quote(path) - path] = '\0';
		path++;
	}
	found[strcspn(found, "/")] = '\0';
	return access(strstr(path, "unix:") != NULL ? strstr(path, "unix:") + 5 : path, F_OK) == 0;
}

/* Tells what the line is and writes its stand-in. */
static void
take_line(struct reader *r, char *text, size_t length, char *to, size_t room)
{
	char *body;
	unsigned char control;

	while (length > 0 && (text[length - 1] == '\r' || text[length - 1] == '\n'))
		length--;
	text[length] = '\0';
	if (strlen(text) != length) {
		wrong(r, NULL, "a NUL byte in this line (remove it)");
		return;
	}
	if (typography_find(text) != NULL && !names_existing_file(skip_blanks(text)))
		typography_undo(text);
	body = skip_blanks(text);
	if (*body == '\0' || *body == ';' || *body == '#')
		return;
	strip_comment(body);
	control = find_control(body);
	if (control != 0)
		wrong(r, NULL, "a control character, 0x%02x, in this line (remove it)", control);
	else if (*body == '[')
		take_section(r, body, to, room);
	else
		take_entry(r, body, to, room);
}

/* inih's reader: like fgets. */
static char *
read_line(char *to, int room, void *stream)
{
	struct reader *r = stream;
	char *text = r->next, *end;

	if (text == r->end)
		return NULL;
	end = memchr(text, r->line_end, (size_t)(r->end - text));
	r->next = end != NULL ? end + 1 : r->end;
	r->line++;
	snprintf(to, (size_t)room, "\n");
	take_line(r, text, (size_t)(r->next - text), to, (size_t)room);
	return to;
}

/* inih's handler; names are the stand-ins. 0 would mean an error. */
static int
take_value(void *user, const char *section, const char *name, const char *value)
{
	struct reader *r = user;
	char bare[INIFILE_VALUE_MAX + 1];
	size_t quotes;

	(void)section;
	if (name == NULL)
		return 1;
	quotes = count_quotes(value);
	snprintf(bare, sizeof(bare), "%.*s", (int)(strlen(value) - 2 * quotes), value + quotes);
	r->handler->entry(r->user, r->line, r->name, bare);
	return 1;
}

/* Reads the whole file into *text, with one spare byte at the end. Returns 0 or an errno; the caller frees *text either way. */
static int
load_text(FILE *file, char **text, size_t *size)
{
	const size_t max_bytes = (size_t)INIFILE_MAX_MIB * 1024 * 1024;

	for (size_t room = BUFSIZ; *size <= max_bytes; room = 2 * room <= max_bytes ? 2 * room : max_bytes + 1) {
		char *grown = realloc(*text, room);

		if (grown == NULL)
			return ENOMEM;
		*text = grown;
		*size += fread(grown + *size, 1, room - *size, file);
		if (*size < room)
			return ferror(file) ? errno : 0;
	}
	return EFBIG;
}

/* Returns 0 or an errno. */
static int
parse_text(struct reader *r, char *text, size_t size)
{
	int result;

	r->next = text + signature_bom_bytes(text, size);
	r->end = text + size;
	/* Where LF separates the lines, a comment may contain CR. */
	r->line_end = size > 0 && memchr(text, '\n', size - 1) != NULL ? '\n' : '\r';
	result = ini_parse_stream(read_line, r, take_value, r);
	return result == 0 ? 0 : result == -2 ? ENOMEM : EIO;
}

int
inifile_read(FILE *file, const struct inifile_handler *handler, void *user, const char **encoding, uint32_t *sum)
{
	struct reader r = { .handler = handler, .user = user };
	char *text = NULL;
	size_t size = 0;
	int error = load_text(file, &text, &size);

	*sum = crc32c(text, size);
	*encoding = error == 0 ? signature_wide_encoding(text, size) : NULL;
	if (error == 0)
		error = *encoding != NULL ? EILSEQ : parse_text(&r, text, size);
	free(text);
	errno = error;
	return error == 0 ? 0 : -1;
}
