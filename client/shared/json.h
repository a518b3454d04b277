/*
 * A record as a line of JSON, the way `consume --framing jsonl` and `dump -o jsonl --payload` write it: an object that has
 * "payload", a string, or "payload_base64", and may have "key" and "partition". Other members must be JSON, and are ignored.
 * The splitter finds such objects in a stream, where they may span lines and be elements of arrays.
 */
#ifndef CLIENT_JSON_H
#define CLIENT_JSON_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* The members that choose a record's partition. A null counts as absent. */
struct json_route {
	const uint8_t *key;	/* NULL: absent. Points into the line. A value other than a string is its JSON text */
	size_t key_bytes;
	int32_t partition;	/* -1: absent; INT32_MAX: not a partition's number */
};

/*
 * Takes the payload out of a line, where it is decoded: *payload points into the line, whose bytes are no JSON any more.
 * Returns NULL, or what is wrong and, in *at, with which byte of the line.
 */
const char *json_read_record(uint8_t *line, size_t bytes, const uint8_t **payload, size_t *payload_bytes, struct json_route *route,
    size_t *at);

/* Does this result of json_read_record mean that the input is not made of records, as with ordinary JSON Lines? */
bool json_is_foreign(const char *problem);

enum { JSON_FOUND_BYTES = 40 };

/* Describes the text at the place of an error in ASCII, as " (found 'NaN')", or "" at the end. Returns `to`, of JSON_FOUND_BYTES. */
const char *json_show_found(const uint8_t *text, size_t bytes, char *to);

/* Is the text one JSON value in UTF-8, with nothing but blanks around it? */
bool json_is_value(const uint8_t *text, size_t bytes);

struct json_cursor {
	size_t at;
	bool in_array;
};

/*
 * Finds the next of any values in a row, where each element of a top-level array counts as one. *value_bytes is 0 at the end.
 * Returns NULL, or what is wrong at cursor->at. Does not check the encoding.
 */
const char *json_next_value(struct json_cursor *cursor, const uint8_t *text, size_t bytes, const uint8_t **value, size_t *value_bytes);

enum json_place { JSON_OUTSIDE_ARRAY, JSON_ARRAY_OPENED, JSON_AFTER_ELEMENT, JSON_AFTER_COMMA };

enum json_piece {
	JSON_INCOMPLETE,	/* more input is needed */
	JSON_FILLER,		/* blanks, a byte order mark, or an array's bracket or comma */
	JSON_RECORD,		/* for json_read_record, which also reports what is wrong with it */
	JSON_NO_COMMA,		/* an array's element is followed by neither ',' nor ']' */
};

/* All zero at the start of the input. */
struct json_splitter {
	enum json_place place;
	int64_t line_ends;	/* seen so far */
	bool after_cr;
	/* The current piece: */
	size_t scanned;
	int depth;		/* of brackets */
	uint8_t last;		/* the last byte outside strings that is not blank; 0 if none */
	bool in_string, escaped;
};

/*
 * Finds the piece that begins at `text`, and sets *piece_bytes. After JSON_INCOMPLETE, call again with the same text and
 * more bytes; each byte is scanned once. `ended` says that no more will come.
 */
enum json_piece json_split(struct json_splitter *splitter, const uint8_t *text, size_t bytes, bool ended, size_t *piece_bytes);

#endif
