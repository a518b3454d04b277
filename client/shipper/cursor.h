/* The __CURSOR and _MACHINE_ID fields of a journal entry, which say where the entry is. */
#ifndef CLIENT_SHIPPER_CURSOR_H
#define CLIENT_SHIPPER_CURSOR_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define CURSOR_KEY "\"__CURSOR\":\""
#define CURSOR_MACHINE_KEY "\"_MACHINE_ID\":\""

enum { CURSOR_TEXT_BYTES = 256, CURSOR_ID_DIGITS = 32 };

/* All zero: no entry. */
struct cursor {
	char boot[CURSOR_ID_DIGITS + 1];
	char machine[CURSOR_ID_DIGITS + 1];	/* "" if the entry names none */
	char text[CURSOR_TEXT_BYTES];
	uint64_t number;	/* within its sequence */
	uint64_t uptime_us, wall_us;
};

/* Reads the cursor of an entry in JSON. Returns false, and leaves *cursor unchanged, if the data has none. */
bool cursor_find(struct cursor *cursor, const char *data, size_t bytes);

bool cursor_is_same(const struct cursor *a, const struct cursor *b);

/* Orders two entries of one boot and machine. Returns false if their times are equal and their sequences differ. */
bool cursor_is_before(const struct cursor *a, const struct cursor *b);

#endif
