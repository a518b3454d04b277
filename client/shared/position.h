/*
 * The position of a reader in a whole topic, and its two text forms, which the client stores. This module does no I/O.
 *
 * The opaque text begins with two decimal numbers that only grow, so that it sorts: the sum of the offsets, and a rank for steps
 * that read nothing. Numbers of variable length follow: the turn, and three or four for each place. The last characters check
 * the text and its topic, so that a typo does not pass for a different log.
 *
 * The plain text is like 0:17,1:250:98:9f3c21aa,2:@1769868300123; see loggateway(8). It is not bound to a topic.
 */
#ifndef CLIENT_POSITION_H
#define CLIENT_POSITION_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
	POSITION_PLACES_MAX = 128,	/* at most 3 KiB in practice; by default, nginx takes 4 KiB of headers in an answer */
	POSITION_PLACE_BYTES = 96,
	POSITION_TEXT_BYTES = POSITION_PLACE_BYTES * POSITION_PLACES_MAX,
	POSITION_PROBLEM_BYTES = 400,
};

struct place {
	int32_t partition;
	int64_t offset;		/* the next offset to send; -1: unresolved */
	uint32_t bytes, crc;	/* fingerprint of the record before the offset; 0 bytes: unknown */
	/*
	 * An unresolved place starts `back` records before the time `since_ms`, or before the log end if there is no time. -1 means
	 * not set. If neither is set, the place starts at the log start.
	 */
	int64_t since_ms, back;
};

struct position {
	struct place *places;	/* sorted by partition; the owner frees them */
	int count;
	int32_t turn;		/* the partition that is read first */
	bool was_plain;		/* it was parsed from the plain text */
};

/* Returns NULL if the position lacks the partition. */
struct place *position_find(const struct position *position, int32_t partition);

/* Adds a copy of `start` unless the partition has a place. Moves the other places. Returns false if the position is full. */
bool position_add(struct position *position, int32_t partition, const struct place *start);

/*
 * Returns the offset at which an unresolved place starts, which is at least `start`, the log start. `end` is the offset that was
 * found for the place's time, or the end of the log if it has no time.
 */
int64_t position_resolve(const struct place *place, int64_t start, int64_t end);

/* Writes the position into `text`, which holds POSITION_TEXT_BYTES, and returns `text`. */
char *position_format(const struct position *position, const char *topic, char *text);

/* `position` must be empty. Returns false unless position_format wrote the text for this topic. */
bool position_parse(struct position *position, const char *topic, const char *text, size_t size);

/* Writes one place of the plain form into `text`, which holds POSITION_PLACE_BYTES. An unresolved place must not count back. */
char *position_format_place(const struct place *place, char *text);

/* Is the text meant as a plain position, even a wrong one? */
bool position_is_plain(const char *text);

/*
 * `position` must be empty. A time such as 5m counts from `now_ms`; see moment_parse. Returns false, and names the wrong place in
 * `problem`, of POSITION_PROBLEM_BYTES.
 */
bool position_parse_plain(struct position *position, const char *text, int64_t now_ms, char *problem);

/* Parses the part of a plain place after its partition, which the caller sets. Returns NULL, or what is wrong. */
const char *position_parse_offset(struct place *place, const char *text, int64_t now_ms);

#endif
