/*
 * Checkpoint files: text, so that a person may read one and move a position.
 *
 *   logbroker checkpoint 1
 *   topic NAME
 *   partition NUMBER OFFSET        one for each partition of which a position is kept, ascending
 *   end
 *
 * OFFSET is the next one to read. The line "end" proves that no position was cut short, so blanks and the last newline are free.
 *
 * FILE.fingerprints has lines of "PARTITION OFFSET LENGTH CRC" in decimal. It is replaced before the checkpoint and covers both
 * the old and the new positions, so that a crash between the two leaves no position without its fingerprint.
 *
 * FILE.partitions has one line, the selection of a job that does not read all partitions.
 *
 * FILE.since has one line such as "@1767830400.000", the time at which the job began. The libraries write the same note.
 */
#include "client/tool/positions/checkpoint_text.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/shared/tool.h"
#include "client/tool/cli/selection.h"
#include "common/number.h"
#include "common/signature.h"

enum { LINE_BYTES = 320, LINES_MAX = 1000000 };

static const char first_line[] = "logbroker checkpoint 1";

/* ---- reading ---- */

struct line {
	int number;
	int filled;	/* lines so far that are not blank, with this one */
	char text[LINE_BYTES];
};

/* Names a mistake that an editor does not show, if the line has one. */
static const char *
guess_cause(const char *line)
{
	for (const char *c = line; *c != '\0'; c++)
		if (*c < ' ' || *c > '~')
			return "the line has a character that is not printable ASCII: type it again";
	return "the file is damaged or is not a logbroker checkpoint";
}

/* Leaves one space between words, and none around them. Tabs and no-break spaces count as spaces. Removes the newline. */
static void
squeeze_blanks(char *line)
{
	char *to = line;
	bool apart = false;

	for (const char *from = line; *from != '\0'; from++) {
		bool no_break = from[0] == '\xc2' && from[1] == '\xa0';

		if (no_break || strchr(" \t\n", *from) != NULL) {
			from += no_break;
			apart = to > line;
			continue;
		}
		if (apart)
			*to++ = ' ';
		*to++ = *from;
		apart = false;
	}
	*to = '\0';
}

static int
say_wrong(const struct checkpoint *checkpoint, const struct line *line, const char *what)
{
	tool_say("%s:%d: %s; %s", checkpoint->path, line->number, what, guess_cause(line->text));
	return TOOL_USAGE;
}

/* Digits up to `end`, which is what *text stands behind afterwards. False: there are none, or too large a number. */
static bool
take_number(const char **text, char end, int64_t max, int64_t *number)
{
	if ((*number = number_take(text, max)) < 0 || **text != end)
		return false;
	*text += end != '\0';
	return true;
}

/* Returns the time in a line of FILE.since, or -1. It needs all three decimals, so that a line that is cut short is no time. */
static int64_t
parse_since(const char *text)
{
	int64_t seconds, ms;

	if (*text++ != '@' || !take_number(&text, '.', INT64_MAX / 1000 - 1, &seconds) || strlen(text) != 3)
		return -1;
	return take_number(&text, '\0', 999, &ms) ? seconds * 1000 + ms : -1;
}

static int
take_position(struct checkpoint *checkpoint, const struct line *line)
{
	const char *text = line->text + strlen("partition ");
	int64_t partition, next;

	if (!take_number(&text, ' ', CHECKPOINT_PARTITION_MAX, &partition) ||
	    !take_number(&text, '\0', INT64_MAX - 1, &next))
		return say_wrong(checkpoint, line, "expected a partition number and an offset");
	if (checkpoint_get(checkpoint, (int32_t)partition) >= 0)
		return say_wrong(checkpoint, line, "the partition is listed twice");
	return checkpoint_set(checkpoint, (int32_t)partition, next) == 0 ? TOOL_DONE : TOOL_INTERNAL;
}

static int
take_topic(struct checkpoint *checkpoint, const struct line *line)
{
	const char *name = line->text + strlen("topic ");

	if (strncmp(line->text, "topic ", strlen("topic ")) != 0 || !lb_topic_name_valid(name))
		return say_wrong(checkpoint, line, "expected 'topic NAME'");
	memcpy(checkpoint->topic, name, strlen(name) + 1);
	return TOOL_DONE;
}

/* A checkpoint without positions fits any topic, because a first run with a mistyped topic leaves one. */
static int
match_topic(struct checkpoint *checkpoint, const char *wanted)
{
	if (strcmp(checkpoint->topic, wanted) != 0 && !checkpoint_is_empty(checkpoint)) {
		tool_say("%s is a checkpoint of the topic %s, not of %s; if that topic was renamed, see \"Rename a topic\" in "
		    "logbroker-operations(7); otherwise give each topic its own checkpoint", checkpoint->path, checkpoint->topic,
		    wanted);
		return TOOL_USAGE;
	}
	snprintf(checkpoint->topic, sizeof(checkpoint->topic), "%s", wanted);
	return TOOL_DONE;
}

/* One line without its newline. */
static int
take_line(struct checkpoint *checkpoint, const struct line *line, bool *ended)
{
	if (*ended)
		return say_wrong(checkpoint, line, "unexpected text after 'end'");
	if (line->filled == 1 && parse_since(line->text) >= 0) {
		tool_say("%s only notes when a reader began; give that reader's position file or directory", checkpoint->path);
		return TOOL_USAGE;
	}
	if (line->filled == 1)
		return strcmp(line->text, first_line) == 0 ? TOOL_DONE :
		    say_wrong(checkpoint, line, "not 'logbroker checkpoint 1'");
	if (line->filled == 2)
		return take_topic(checkpoint, line);
	*ended = strcmp(line->text, "end") == 0;
	if (*ended)
		return TOOL_DONE;
	if (strncmp(line->text, "partition ", strlen("partition ")) != 0)
		return say_wrong(checkpoint, line, "expected 'partition' or 'end'");
	return take_position(checkpoint, line);
}

/* A directory, or what may not be read, is the user's mistake. */
int
checkpoint_text_say_unreadable(const struct checkpoint *checkpoint)
{
	int error = errno;

	tool_say("%s: %s", checkpoint->path, tool_explain(error));
	return error == EIO ? TOOL_INTERNAL : TOOL_USAGE;
}

/* Like fgets, but CRLF and CR end a line too, and become LF. Returns the length, or 0 at the end. */
static size_t
read_line(FILE *file, char line[LINE_BYTES])
{
	size_t length = 0;
	int c = 0;

	while (c != '\n' && length < LINE_BYTES - 1 && (c = getc(file)) != EOF) {
		if (c == '\r' && (c = getc(file)) != '\n') {
			if (c != EOF)
				ungetc(c, file);
			c = '\n';
		}
		line[length++] = (char)c;
	}
	memset(line + length, 0, LINE_BYTES - length);
	return length;
}

/* Removes a UTF-8 byte order mark from the first line. Returns false for UTF-16 and UTF-32, with or without one. */
static bool
accept_encoding(char line[LINE_BYTES])
{
	size_t bom = signature_bom_bytes(line, LINE_BYTES);

	memmove(line, line + bom, LINE_BYTES - bom);
	return signature_wide_encoding(line, LINE_BYTES) == NULL;
}

/* Any place suffices, so that a position with a wrong first place is recognized too. */
static bool
has_plain_place(const char *text)
{
	for (; text != NULL; text = strchr(text, ',')) {
		text += strspn(text, ", ");
		if (number_take(&text, INT64_MAX) >= 0 && *text == ':')
			return true;
	}
	return false;
}

/* An opaque position begins with a number that is padded with zeros. A few of them suffice, so that a cut one is recognized too. */
static bool
begins_http_position(const struct line *line)
{
	struct line squeezed = *line;

	squeeze_blanks(squeezed.text);
	return line->filled == 0 && (strspn(squeezed.text, "0") >= 4 || has_plain_place(squeezed.text));
}

/* Keeps the text from `line` on, without the blanks around it. It can be longer than a line's buffer. */
static int
take_http_position(struct checkpoint *checkpoint, FILE *file, struct line *line)
{
	char text[POSITION_TEXT_BYTES + LINE_BYTES], *end = text;
	bool is_plain = position_is_plain(line->text);

	do {
		if (!is_plain)	/* a plain position has no checksum, so joined lines could pass for another offset */
			squeeze_blanks(line->text);
		end = stpcpy(end, line->text);
	} while (end < text + POSITION_TEXT_BYTES && line->number++ < LINES_MAX && read_line(file, line->text) > 0);
	squeeze_blanks(text);
	if (ferror(file) || (checkpoint->http_text = strdup(text)) == NULL)
		return checkpoint_text_say_unreadable(checkpoint);
	return TOOL_DONE;
}

static int
take_lines(struct checkpoint *checkpoint, FILE *file)
{
	struct line line = { 0 };
	bool ended = false;
	int result = TOOL_DONE;

	for (size_t length; result == TOOL_DONE && (length = read_line(file, line.text)) > 0;) {
		bool is_last_text = feof(file) && strlen(line.text) == length;

		if (++line.number == 1 && !accept_encoding(line.text)) {
			tool_say("%s: the file is in UTF-16 or UTF-32; save it as UTF-8", checkpoint->path);
			return TOOL_USAGE;
		}
		if (begins_http_position(&line))
			return take_http_position(checkpoint, file, &line);
		if (strchr(line.text, '\n') == NULL && !is_last_text)
			return say_wrong(checkpoint, &line, "the line is incomplete, too long or not text");
		if (line.number > LINES_MAX)
			return say_wrong(checkpoint, &(struct line){ .number = line.number }, "more than a million lines");
		squeeze_blanks(line.text);
		if (line.text[0] == '\0')
			continue;
		line.filled++;
		result = take_line(checkpoint, &line, &ended);
	}
	if (ferror(file))
		return checkpoint_text_say_unreadable(checkpoint);
	if (result != TOOL_DONE || ended)
		return result;
	if (line.filled == 0 && ftell(file) < 0) {
		tool_say("%s: the pipe has no position", checkpoint->path);
		return TOOL_USAGE;
	}
	if (line.filled == 0) {
		tool_say("%s: the file is empty; remove it to start without saved positions", checkpoint->path);
		return TOOL_USAGE;
	}
	tool_say("%s:%d: the line 'end' is missing, so the file may be cut short; check its positions, then add that line",
	    checkpoint->path, line.number + 1);
	return TOOL_USAGE;
}

int
checkpoint_text_read(struct checkpoint *checkpoint, int fd, const char *topic)
{
	int copy = fcntl(fd, F_DUPFD_CLOEXEC, 0);
	FILE *file = copy < 0 ? NULL : fdopen(copy, "r");
	int result;

	if (file == NULL) {
		tool_say("%s: %s", checkpoint->path, tool_explain(errno));
		if (copy >= 0)
			close(copy);
		return TOOL_INTERNAL;
	}
	result = take_lines(checkpoint, file);
	fclose(file);
	return result == TOOL_DONE && topic != NULL ? match_topic(checkpoint, topic) : result;
}

bool
checkpoint_text_name_beside(char name[PATH_MAX], const struct checkpoint *checkpoint, const char *ending)
{
	if (snprintf(name, PATH_MAX, "%s%s", checkpoint_file(checkpoint), ending) < PATH_MAX)
		return true;
	errno = ENAMETOOLONG;
	return false;
}

int
checkpoint_text_read_selection(struct checkpoint *checkpoint)
{
	char name[PATH_MAX], line[LINE_BYTES];
	FILE *file = checkpoint_text_name_beside(name, checkpoint, ".partitions") ? fopen(name, "re") : NULL;
	bool good, is_wide;

	if (file == NULL && errno == ENOENT)
		return TOOL_DONE;
	if (file == NULL)
		return checkpoint_text_say_unreadable(&(struct checkpoint){ .path = name });
	read_line(file, line);
	is_wide = signature_wide_encoding(line, LINE_BYTES) != NULL;
	good = !is_wide && fseek(file, (long)signature_bom_bytes(line, LINE_BYTES), SEEK_SET) == 0 &&
	    fscanf(file, "%1000000ms ", &checkpoint->selection) == 1 && feof(file) && selection_count(checkpoint->selection) > 0;
	fclose(file);
	if (is_wide)
		tool_say("%s: the file is in UTF-16 or UTF-32; save it as UTF-8", name);
	else if (!good)
		tool_say("%s: expected a list of partitions, such as 0,2,4%s", name,
		    checkpoint->http_text == NULL ? "; the job's next run replaces this file" : "");
	return good ? TOOL_DONE : TOOL_USAGE;
}

/* Ignores a fingerprint that belongs to another position. Returns false if the line is malformed. */
static bool
take_fingerprint(struct checkpoint *checkpoint, char *line)
{
	const char *text = line;
	int64_t partition, offset, bytes, crc;

	if (strchr(line, '\n') == NULL)		/* the CRC may be cut short */
		return false;
	squeeze_blanks(line);
	if (line[0] == '\0')
		return true;
	if (!take_number(&text, ' ', CHECKPOINT_PARTITION_MAX, &partition) || !take_number(&text, ' ', INT64_MAX - 1, &offset) ||
	    !take_number(&text, ' ', LB_FETCH_MAX_BYTES, &bytes) || !take_number(&text, '\0', UINT32_MAX, &crc))
		return false;
	if (checkpoint_get(checkpoint, (int32_t)partition) == offset + 1)
		checkpoint->positions[partition].saved = checkpoint->positions[partition].last =
		    (struct lb_fingerprint){ offset, (uint32_t)bytes, (uint32_t)crc };
	return true;
}

int
checkpoint_text_read_fingerprints(struct checkpoint *checkpoint, struct tool_reason *reason)
{
	char name[PATH_MAX], line[LINE_BYTES];
	FILE *file = checkpoint_text_name_beside(name, checkpoint, ".fingerprints") ? fopen(name, "re") : NULL;
	const char *problem = NULL;

	if (file == NULL && errno == ENOENT)
		return TOOL_DONE;
	while (file != NULL && problem == NULL && read_line(file, line) > 0)
		if (!accept_encoding(line) || !take_fingerprint(checkpoint, line))
			problem = "the file is damaged";
	if (file == NULL || ferror(file))
		problem = strerror(errno);
	if (file != NULL)
		fclose(file);
	if (problem == NULL)
		return TOOL_DONE;
	tool_add_reason(reason, "%s: %s; remove it to go on without checking that the log is the same", name, problem);
	return TOOL_USAGE;
}

int
checkpoint_text_read_since(struct checkpoint *checkpoint)
{
	char name[PATH_MAX], line[LINE_BYTES];
	FILE *file = checkpoint_text_name_beside(name, checkpoint, ".since") ? fopen(name, "re") : nullptr;
	bool good = true;
	int result = TOOL_DONE;

	checkpoint->since_ms = -1;
	if (file == nullptr)
		return errno == ENOENT ? TOOL_DONE : checkpoint_text_say_unreadable(&(struct checkpoint){ .path = name });
	for (size_t length; good && (length = read_line(file, line)) > 0;) {
		good = strlen(line) == length && accept_encoding(line);
		squeeze_blanks(line);
		if (good && line[0] != '\0')
			good = checkpoint->since_ms < 0 && (checkpoint->since_ms = parse_since(line)) >= 0;
	}
	if (ferror(file)) {
		result = checkpoint_text_say_unreadable(&(struct checkpoint){ .path = name });
	} else if (!good || checkpoint->since_ms < 0) {
		tool_say("%s is damaged; remove it", name);
		result = TOOL_USAGE;
	}
	fclose(file);
	return result;
}

/* ---- printing ---- */

void
checkpoint_text_print_positions(FILE *file, const struct checkpoint *checkpoint)
{
	if (checkpoint->http_text != NULL) {
		fprintf(file, "%s\n", checkpoint->http_text);
		return;
	}
	fprintf(file, "%s\ntopic %s\n", first_line, checkpoint->topic);
	for (int32_t i = 0; i < checkpoint->count; i++)
		if (checkpoint->positions[i].next >= 0)
			fprintf(file, "partition %d %" PRId64 "\n", i, checkpoint->positions[i].next);
	fprintf(file, "end\n");
}

static void
print_fingerprint(FILE *file, int32_t partition, const struct lb_fingerprint *record)
{
	if (record->bytes > 0)
		fprintf(file, "%d %" PRId64 " %" PRIu32 " %" PRIu32 "\n", partition, record->offset, record->bytes, record->crc);
}

void
checkpoint_text_print_fingerprints(FILE *file, const struct checkpoint *checkpoint)
{
	for (int32_t i = 0; i < checkpoint->count; i++) {
		const struct checkpoint_position *position = &checkpoint->positions[i];

		if (position->saved.offset + 1 != position->next)
			print_fingerprint(file, i, &position->saved);
		print_fingerprint(file, i, &position->last);
	}
}

void
checkpoint_text_print_selection(FILE *file, const struct checkpoint *checkpoint)
{
	fprintf(file, "%s\n", checkpoint->selection);
}

void
checkpoint_text_print_since(FILE *file, const struct checkpoint *checkpoint)
{
	fprintf(file, "@%" PRId64 ".%03d\n", checkpoint->since_ms / 1000, (int)(checkpoint->since_ms % 1000));
}
