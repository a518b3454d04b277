/*
 * Framings: how a byte stream (a file, a pipe) and records turn into one another.
 *
 *   lines   record '\n' record '\n' ...       a record is a line without its newline
 *   nul     record 0x00 record 0x00 ...       the same with NUL bytes
 *   len32   int32 big-endian length | record | int32 length | record ...
 *   none    record                            each input is one record as a whole; written one after the other
 *   jsonl   {"payload":...} '\n' ...          see json.h
 *
 * Empty records do not exist, so with lines and nul an empty piece travels as a record that is the delimiter alone,
 * and such a record is written as the delimiter alone. A record that contains the delimiter (from a producer with
 * another framing) is written as it is. Knows no broker and no options.
 */
#ifndef CLIENT_FRAMING_H
#define CLIENT_FRAMING_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "client/shared/json.h"

enum framing {
	FRAMING_LINES,
	FRAMING_NUL,
	FRAMING_LEN32,
	FRAMING_JSONL,
	FRAMING_NONE,
};
extern const char *const framing_names[];	/* by enum framing, then NULL */

/* One of framing_names to an enum framing; -1 when it is none of them. */
int framing_parse(const char *name);

enum framing_result {
	FRAMING_RECORD,		/* *record is filled in */
	FRAMING_PAUSE,		/* a read would wait: poll the descriptor and call again */
	FRAMING_END,
	FRAMING_BAD,		/* framing_problem tells; the records before it were good */
};

struct framing_record {
	const uint8_t *payload;	/* valid until the next call; size bytes, at least 1 */
	size_t size;
	int64_t position;	/* of its first byte, the framing included, in the input */
	bool unterminated;	/* lines, nul: the input's last piece, without its delimiter */
	bool is_cut;		/* the warning is about a terminal */
	struct json_route route;	/* only jsonl has one */
	const char *warning;	/* NULL, unless the input begins like compressed data or UTF-16, or a terminal has cut a line */
};

struct framing_reader;

/*
 * Reads records of at most `max_bytes` bytes from `fd`, which stays the caller's. NULL: out of memory. One thread.
 */
struct framing_reader *framing_open(enum framing framing, int fd, size_t max_bytes);
/* The same for an input in memory, which stays the caller's. jsonl is decoded in place. */
struct framing_reader *framing_open_memory(enum framing framing, uint8_t *input, size_t bytes);
void framing_close(struct framing_reader *reader);

enum framing_result framing_next(struct framing_reader *reader, struct framing_record *record);

/* After FRAMING_BAD: what is wrong and at which byte of the input. */
const char *framing_problem(const struct framing_reader *reader);

/* Call before the first record to use framing_skip. With jsonl, each record must then be one line. */
void framing_allow_skips(struct framing_reader *reader);

/*
 * After FRAMING_BAD: drops the bad record, in bounded memory. Returns false if skips are not allowed or the next record cannot be
 * found: after a read error, and with len32.
 */
bool framing_skip(struct framing_reader *reader);

/* Stops reading, and returns the number of whole records left in the buffer, up to a bad one that cannot be skipped. */
int64_t framing_drop_rest(struct framing_reader *reader);

/*
 * Removes the key and the first delimiter from the front of `record`. Returns false if the record has no delimiter.
 * If nothing follows the delimiter, lines and nul leave the blank record, and the other framings leave a size of 0.
 */
bool framing_cut_key(enum framing framing, struct framing_record *record, const char *delimiter, size_t delimiter_bytes,
    const uint8_t **key, size_t *key_bytes);

enum { FRAMING_OVERHEAD_BYTES = 4 };

/* Returns the number of bytes that framing_put writes. */
size_t framing_measure(enum framing framing, const uint8_t *payload, size_t size);

/*
 * Writes a record the way `framing` (other than jsonl) has it: at most size + FRAMING_OVERHEAD_BYTES bytes. Returns the byte
 * behind. With len32, the payload may lie in the same buffer, at or after its new place.
 */
uint8_t *framing_put(uint8_t *to, enum framing framing, const uint8_t *payload, size_t size);

#endif
