/*
 * Reading JSON (RFC 8259), strictly. Strings are decoded where they stand: no escape is shorter than what
 * it means.
 */
#include "client/shared/json.h"

#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include "client/shared/text.h"
#include "common/signature.h"

enum { DEPTH_MAX = 64 };	/* of arrays and objects in one another */

static const char control_in_string[] = "a control character in a string must be written as an escape";
static const char bad_escape[] = "invalid JSON escape";
static const char no_object[] = "a record is a JSON object";
static const char no_payload[] = "the object has neither payload nor payload_base64";
static const char no_string[] = "the payload has another type: a string is missing";

struct json {
	uint8_t *begin, *next, *end;
	const char *problem;	/* NULL: none so far */
	struct json_route route;
};

struct string {
	uint8_t *bytes;
	size_t size;
};

static bool
fail(struct json *json, const char *problem)
{
	if (json->problem == NULL)
		json->problem = problem;
	return false;
}

static bool
is_blank(uint8_t byte)
{
	return byte == ' ' || byte == '\t' || byte == '\r' || byte == '\n';
}

static void
skip_blanks(struct json *json)
{
	while (json->next < json->end && is_blank(*json->next))
		json->next++;
}

/* The next byte that is no blank; 0 at the end, which is no byte that JSON allows there. */
static uint8_t
peek(struct json *json)
{
	skip_blanks(json);
	return json->next < json->end ? *json->next : 0;
}

static bool
take(struct json *json, uint8_t byte, const char *problem)
{
	if (peek(json) != byte)
		return fail(json, problem);
	json->next++;
	return true;
}

static int
hex_digit(uint8_t digit)
{
	if (digit >= '0' && digit <= '9')
		return digit - '0';
	digit |= 0x20;
	return digit >= 'a' && digit <= 'f' ? digit - 'a' + 10 : -1;
}

/* The four digits behind \u; -1: they are none. */
static int32_t
take_hex4(struct json *json)
{
	int32_t value = 0;

	for (int i = 0; i < 4; i++, json->next++) {
		int digit = json->next < json->end ? hex_digit(*json->next) : -1;

		if (digit < 0)
			return -1;
		value = value << 4 | digit;
	}
	return value;
}

static uint8_t *
put_utf8(uint8_t *to, uint32_t character)
{
	if (character < 0x80) {
		*to++ = (uint8_t)character;
		return to;
	}
	if (character < 0x800) {
		*to++ = (uint8_t)(0xC0 | character >> 6);
	} else if (character < 0x10000) {
		*to++ = (uint8_t)(0xE0 | character >> 12);
		*to++ = (uint8_t)(0x80 | (character >> 6 & 0x3F));
	} else {
		*to++ = (uint8_t)(0xF0 | character >> 18);
		*to++ = (uint8_t)(0x80 | (character >> 12 & 0x3F));
		*to++ = (uint8_t)(0x80 | (character >> 6 & 0x3F));
	}
	*to++ = (uint8_t)(0x80 | (character & 0x3F));
	return to;
}

/* Behind "\u"; a character beyond U+FFFF is two of them. NULL: wrong. */
static uint8_t *
take_unicode(struct json *json, uint8_t *to)
{
	int32_t high = take_hex4(json), low;

	if (high >= 0 && (high < 0xD800 || high > 0xDFFF))
		return put_utf8(to, (uint32_t)high);
	if (high < 0 || high > 0xDBFF || json->end - json->next < 6 || json->next[0] != '\\' || json->next[1] != 'u')
		return NULL;
	json->next += 2;
	low = take_hex4(json);
	if (low < 0xDC00 || low > 0xDFFF)
		return NULL;
	return put_utf8(to, 0x10000 + ((uint32_t)(high - 0xD800) << 10) + (uint32_t)(low - 0xDC00));
}

/* Behind the backslash. NULL: wrong. */
static uint8_t *
take_escape(struct json *json, uint8_t *to)
{
	static const char escapes[] = "\"\\/bfnrt", meanings[] = "\"\\/\b\f\n\r\t";
	const char *found;

	if (json->next == json->end || *json->next == '\0')
		return NULL;
	if (*json->next == 'u') {
		json->next++;
		return take_unicode(json, to);
	}
	found = strchr(escapes, *json->next);
	if (found == NULL)
		return NULL;
	json->next++;
	*to++ = (uint8_t)meanings[found - escapes];
	return to;
}

static bool
take_string(struct json *json, struct string *string)
{
	uint8_t *to;

	if (!take(json, '"', "a string is missing"))
		return false;
	string->bytes = to = json->next;
	while (json->next < json->end && *json->next != '"') {
		if (*json->next < ' ')
			return fail(json, control_in_string);
		if (*json->next != '\\') {
			*to++ = *json->next++;
			continue;
		}
		json->next++;
		if ((to = take_escape(json, to)) == NULL)
			return fail(json, bad_escape);
	}
	if (json->next == json->end)
		return fail(json, "the string does not end");
	json->next++;
	string->size = (size_t)(to - string->bytes);
	return true;
}

static bool
skip_byte(struct json *json, const char *any)
{
	if (json->next == json->end || *json->next == '\0' || strchr(any, *json->next) == NULL)
		return false;
	json->next++;
	return true;
}

/* Skips the bytes of a string that change no state. They are most of the input. */
static size_t
skip_plain(const uint8_t *text, size_t at, size_t bytes)
{
	while (at < bytes && text[at] >= ' ' && text[at] != '"' && text[at] != '\\')
		at++;
	return at;
}

/* Unlike take_string, it writes nothing and accepts half a surrogate pair, as the grammar does. */
static bool
skip_string(struct json *json)
{
	uint8_t meaning;

	if (!take(json, '"', "a string is missing"))
		return false;
	for (;;) {
		json->next += skip_plain(json->next, 0, (size_t)(json->end - json->next));
		if (json->next == json->end)
			return fail(json, "the string does not end");
		if (*json->next < ' ')
			return fail(json, control_in_string);
		if (*json->next++ == '"')
			return true;
		if (skip_byte(json, "u") ? take_hex4(json) < 0 : take_escape(json, &meaning) == NULL)
			return fail(json, bad_escape);
	}
}

static size_t
skip_digits(struct json *json)
{
	const uint8_t *begin = json->next;

	while (json->next < json->end && *json->next >= '0' && *json->next <= '9')
		json->next++;
	return (size_t)(json->next - begin);
}

static bool
skip_number(struct json *json)
{
	uint8_t *first = json->next;

	skip_byte(json, "-");
	if (!skip_byte(json, "0") && skip_digits(json) == 0) {
		json->next = first;
		return fail(json, "a value is missing");
	}
	if (skip_byte(json, ".") && skip_digits(json) == 0)
		return fail(json, "a digit is missing");
	if (skip_byte(json, "eE")) {
		skip_byte(json, "+-");
		if (skip_digits(json) == 0)
			return fail(json, "a digit is missing");
	}
	return true;
}

/* true, false, null. */
static bool
skip_word(struct json *json, const char *word)
{
	size_t length = strlen(word);

	if ((size_t)(json->end - json->next) < length || memcmp(json->next, word, length) != 0)
		return fail(json, "a value is missing");
	json->next += length;
	return true;
}

static bool skip_value(struct json *json, int depth);

/* The members of an array, or an object: its values, each with its name. */
static bool
skip_members(struct json *json, int depth, bool named, uint8_t closing)
{
	json->next++;
	if (depth == DEPTH_MAX)
		return fail(json, "the nesting is too deep");
	if (peek(json) == closing)
		return take(json, closing, "");
	do {
		if (named && (!skip_string(json) || !take(json, ':', "a colon is missing")))
			return false;
		if (!skip_value(json, depth + 1))
			return false;
	} while (peek(json) == ',' && take(json, ',', ""));
	return take(json, closing, named ? "a comma or } is missing" : "a comma or ] is missing");
}

static bool
skip_value(struct json *json, int depth)
{
	switch (peek(json)) {
	case '{':
		return skip_members(json, depth, true, '}');
	case '[':
		return skip_members(json, depth, false, ']');
	case '"':
		return skip_string(json);
	case 't':
		return skip_word(json, "true");
	case 'f':
		return skip_word(json, "false");
	case 'n':
		return skip_word(json, "null");
	default:
		return skip_number(json);
	}
}

static bool
is(const struct string *string, const char *text)
{
	return string->size == strlen(text) && memcmp(string->bytes, text, string->size) == 0;
}

static bool
take_base64(struct json *json, struct string *string)
{
	uint8_t *at = json->next;

	if (!take_string(json, string))
		return false;
	if (text_decode_base64(string->bytes, &string->size))
		return true;
	json->next = at;
	return fail(json, "the value of payload_base64 is not Base64");
}

static bool
take_key(struct json *json)
{
	struct string key = { json->next, 0 };
	bool is_string = *json->next == '"';

	if (!(is_string ? take_string(json, &key) : skip_value(json, 1)))
		return false;
	json->route.key = key.bytes;
	json->route.key_bytes = is_string ? key.size : (size_t)(json->next - key.bytes);
	return true;
}

static bool
take_partition(struct json *json)
{
	const uint8_t *digit = json->next;
	int64_t number = 0;

	if (!skip_value(json, 1))
		return false;
	for (; digit < json->next && number < INT32_MAX; digit++)
		number = *digit >= '0' && *digit <= '9' ? number * 10 + (*digit - '0') : INT32_MAX;
	json->route.partition = number < INT32_MAX ? (int32_t)number : INT32_MAX;
	return true;
}

static bool
take_member(struct json *json, struct string *payload)
{
	struct string name;
	bool has_value, plain, encoded;

	if (!take_string(json, &name) || !take(json, ':', "a colon is missing"))
		return false;
	has_value = peek(json) != 'n' && json->next < json->end;
	if (has_value && is(&name, "key"))
		return take_key(json);
	if (has_value && is(&name, "partition"))
		return take_partition(json);
	plain = is(&name, "payload");
	encoded = is(&name, "payload_base64");
	if (!plain && !encoded)
		return skip_value(json, 1);
	if (payload->bytes != NULL)
		return fail(json, "a second payload");
	if (peek(json) != '"')
		return fail(json, no_string);
	return plain ? take_string(json, payload) : take_base64(json, payload);
}

static bool
take_record(struct json *json, struct string *payload)
{
	if (peek(json) == ']' || peek(json) == ',')
		return fail(json, "a stray comma or ]");
	if (!take(json, '{', no_object))
		return false;
	if (peek(json) != '}') {
		do {
			if (!take_member(json, payload))
				return false;
		} while (peek(json) == ',' && take(json, ',', ""));
	}
	if (!take(json, '}', "a comma or } is missing"))
		return false;
	if (peek(json) != 0 || json->next < json->end)
		return fail(json, "unexpected text after the object");
	json->next = json->begin;
	if (payload->bytes == NULL)
		return fail(json, no_payload);
	return payload->size > 0 || fail(json, "the payload is empty; empty records are not allowed");
}

const char *
json_read_record(uint8_t *line, size_t bytes, const uint8_t **payload, size_t *payload_bytes, struct json_route *route, size_t *at)
{
	struct json json = { .begin = line, .next = line, .end = line + bytes, .route.partition = -1 };
	struct string found = { NULL, 0 };

	json.next = line + text_utf8_bytes(line, bytes);
	if (json.next < json.end) {
		fail(&json, "not UTF-8");
	} else {
		json.next = line;
		take_record(&json, &found);
	}
	*at = (size_t)(json.next - line);
	*payload = found.bytes;
	*payload_bytes = found.size;
	*route = json.route;
	return json.problem;
}

bool
json_is_foreign(const char *problem)
{
	return problem == no_object || problem == no_payload || problem == no_string;
}

const char *
json_show_found(const uint8_t *text, size_t bytes, char *to)
{
	size_t size = 0;

	while (size < bytes && size < 24 && text[size] > ' ' && text[size] <= '~' && (size == 0 || strchr(",:]}", text[size]) == NULL))
		size++;
	*to = '\0';
	if (size > 0)
		snprintf(to, JSON_FOUND_BYTES, " (found '%.*s')", (int)size, text);
	else if (bytes > 0)
		snprintf(to, JSON_FOUND_BYTES, " (found byte 0x%02X)", *text);
	return to;
}

/*
 * Plain values. The functions that skip do not write, so they may get constant text.
 */

bool
json_is_value(const uint8_t *text, size_t bytes)
{
	struct json json = { .next = (uint8_t *)text, .end = (uint8_t *)text + bytes };

	return skip_value(&json, 0) && peek(&json) == 0 && json.next == json.end && text_utf8_bytes(text, bytes) == bytes;
}

/* Moves past brackets and commas of top-level arrays. Returns false at the end of the text, or on an error. */
static bool
find_value(struct json *json, bool *in_array)
{
	for (;;) {
		if (*in_array && peek(json) == ',')
			return take(json, ',', "");
		if (*in_array && !take(json, ']', "a comma or ] is missing"))
			return false;
		*in_array = peek(json) == '[';
		if (!*in_array)
			return json->next < json->end;
		json->next++;
		if (peek(json) != ']')
			return true;
	}
}

const char *
json_next_value(struct json_cursor *cursor, const uint8_t *text, size_t bytes, const uint8_t **value, size_t *value_bytes)
{
	struct json json = { .next = (uint8_t *)text + cursor->at, .end = (uint8_t *)text + bytes };

	*value_bytes = 0;
	if (find_value(&json, &cursor->in_array)) {
		skip_blanks(&json);
		*value = json.next;
		/* Otherwise 2026-01-31 would pass for several numbers. */
		if (skip_value(&json, 0) && !cursor->in_array && json.next < json.end && !is_blank(*json.next) &&
		    strchr("}\"", json.next[-1]) == NULL)
			fail(&json, "unexpected text after the value");
		*value_bytes = (size_t)(json.next - *value);
	}
	cursor->at = (size_t)(json.next - text);
	return json.problem;
}

/*
 * Splitting. A malformed record ends as early as possible, so that its error does not wait for more input.
 */

static bool
is_line_end(uint8_t byte)
{
	return byte == '\n' || byte == '\r';
}

static enum json_piece
scan_record(struct json_splitter *s, uint8_t byte)
{
	uint8_t previous = s->last;

	if (is_line_end(byte) && (s->in_string || s->depth <= 0))
		return JSON_RECORD;
	if (s->in_string) {
		s->in_string = s->escaped || byte != '"';
		s->escaped = !s->escaped && byte == '\\';
		return JSON_INCOMPLETE;
	}
	if (is_blank(byte))
		return JSON_INCOMPLETE;
	s->last = byte;
	s->in_string = byte == '"';
	s->depth += (byte == '{' || byte == '[') - (byte == '}' || byte == ']');
	/* No value can begin here: the line before was cut off. */
	if (byte == '{' && previous != 0 && strchr(":,[", previous) == NULL)
		return JSON_RECORD;
	return byte == 0 || (s->depth <= 0 && s->place != JSON_OUTSIDE_ARRAY) ? JSON_RECORD : JSON_INCOMPLETE;
}

static enum json_piece
scan_between_records(struct json_splitter *s, uint8_t byte)
{
	if (is_blank(byte))
		return is_line_end(byte) ? JSON_FILLER : JSON_INCOMPLETE;
	if (byte == '[' && s->place == JSON_OUTSIDE_ARRAY)
		s->place = JSON_ARRAY_OPENED;
	else if (byte == ']' && (s->place == JSON_ARRAY_OPENED || s->place == JSON_AFTER_ELEMENT))
		s->place = JSON_OUTSIDE_ARRAY;
	else if (byte == ',' && s->place == JSON_AFTER_ELEMENT)
		s->place = JSON_AFTER_COMMA;
	else
		return s->place == JSON_AFTER_ELEMENT ? JSON_NO_COMMA : scan_record(s, byte);
	return JSON_FILLER;
}

enum json_piece
json_split(struct json_splitter *s, const uint8_t *text, size_t bytes, bool ended, size_t *piece_bytes)
{
	size_t bom_bytes = signature_bom_bytes(text, bytes), at = bom_bytes > 0 ? bom_bytes : s->scanned;
	enum json_piece piece = bom_bytes > 0 ? JSON_FILLER : JSON_INCOMPLETE;

	while (piece == JSON_INCOMPLETE && at < bytes) {
		uint8_t byte = text[at++];

		piece = s->last == 0 ? scan_between_records(s, byte) : scan_record(s, byte);
		if (piece == JSON_RECORD && is_line_end(byte)) {
			at--;	/* the line end is the next piece */
			break;
		}
		s->line_ends += byte == '\r' || (byte == '\n' && !s->after_cr);
		s->after_cr = byte == '\r';
		if (s->in_string && !s->escaped)
			at = skip_plain(text, at, bytes);
	}
	*piece_bytes = s->scanned = at;
	if (piece == JSON_INCOMPLETE && ended && s->last != 0)
		piece = JSON_RECORD;
	if (piece == JSON_RECORD && s->place != JSON_OUTSIDE_ARRAY)
		s->place = JSON_AFTER_ELEMENT;
	if (piece != JSON_INCOMPLETE)
		*s = (struct json_splitter){ .place = s->place, .line_ends = s->line_ends, .after_cr = s->after_cr };
	return piece;
}
