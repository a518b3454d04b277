/* The __CURSOR field of a journal entry, which says where the entry is. */
#ifndef CLIENT_SHIPPER_CURSOR_H
#define CLIENT_SHIPPER_CURSOR_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define CURSOR_KEY "\"__CURSOR\":\""

enum { CURSOR_TEXT_BYTES = 256, CURSOR_BOOT_DIGITS = 32 };

/* All zero: no entry. */
struct cursor {
	char boot[CURSOR_BOOT_DIGITS + 1];
	char text[CURSOR_TEXT_BYTES];
	uint64_t number;	/* within its sequence */
	uint64_t uptime_us, wall_us;
};

/* Reads the cursor of an entry in JSON. Returns false, and leaves *cursor unchanged, if the data has none. */
bool cursor_find(struct cursor *cursor, const char *data, size_t bytes);

bool cursor_is_same(const struct cursor *a, const struct cursor *b);

/* For two entries of one boot. False if their times are equal and their sequences differ. */
bool cursor_is_before(const struct cursor *a, const struct cursor *b);

#endif
