/*
 * One value of broker.ini, from text to a number, and in words what a key allows. Pure: no file, no
 * memory, no key.
 */
#ifndef COMMON_VALUES_H
#define COMMON_VALUES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum value_kind {
	VALUE_COUNT,		/* an integer */
	VALUE_SIZE,		/* bytes; see common/units.h */
	VALUE_TIME_US,		/* a time with a unit, in microseconds */
	VALUE_TIME_MS,		/* the same in milliseconds, no finer */
	VALUE_CHOICE,		/* one of `words`; the number is its place among them */
	VALUE_PATH,		/* not empty */
	VALUE_SOCKET_PATH,	/* one that fits a Unix socket's address */
	VALUE_ADDRESS,		/* one host:port or [v6]:port */
	VALUE_ADDRESSES,	/* a list by commas or blanks, also of unix:/path */
	VALUE_ACCESS,		/* an access list; allow.c checks it */
	VALUE_ORIGINS,		/* a list of scheme://host[:port] and *; headers.c checks this and the next three */
	VALUE_HOSTS,		/* a list of host names */
	VALUE_PARAMETERS,	/* a list of names of URL parameters */
	VALUE_MEDIA_TYPE,	/* type/subtype, with optional parameters */
};

struct value_rule {
	enum value_kind kind;
	int64_t min, max;	/* of the numbers, in the kind's unit */
	const char *words;	/* CHOICE: "file|mapped"; else words for the numbers 0, -1 and so on ("off|auto"), or NULL */
};

enum { VALUE_SOCKET_PATH_MAX = 107, VALUE_ALLOWED_BYTES = 200 };

/* Returns NULL, or what is wrong ("has no unit"). The number of a path or an address is 1; address.c checks addresses. */
const char *value_parse(const struct value_rule *rule, const char *text, int64_t *number);

/* Writes what the rule allows, "off, or a time from 1ms to 1d in us ms s min h d w", into a buffer of
 * VALUE_ALLOWED_BYTES. */
void value_allowed(const struct value_rule *rule, char *to);

/* Writes a number as one would write it for that rule, "1500ms", "off", "crc32c"; not of addresses and paths. */
void value_print(const struct value_rule *rule, int64_t number, char *to, size_t room);

/*
 * Returns a parsed value in the notation that leaves no doubt: "1.5G" as "1536MiB", "MAPPED" as "mapped". The result is `text`
 * if that needs no change, else `to`.
 */
const char *value_normalize(const struct value_rule *rule, const char *text, int64_t number, char *to, size_t room);

/* Writes a number of bytes in its largest whole unit ("512MiB"). */
void value_print_size(int64_t bytes, char *to, size_t room);

/* Moves *list past commas and blanks. Returns the length of the word there, or 0 at the end of the list. */
size_t value_find_word(const char **list);

#endif
