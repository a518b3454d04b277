/* Arrays that grow by doubling. */
#ifndef COMMON_ARRAY_H
#define COMMON_ARRAY_H

#include <stdint.h>
#include <stdlib.h>
#include <string.h>

/*
 * Makes room for `count` items. `items_address` is the address of the array's pointer, of any type. Returns 0, or -1 with
 * errno ENOMEM and the array unchanged.
 */
static inline int
array_reserve(void *items_address, size_t *capacity, size_t count, size_t item_bytes)
{
	void *items;

	if (count <= *capacity)
		return 0;
	if (count < *capacity * 2)
		count = *capacity * 2;
	memcpy(&items, items_address, sizeof(items));
	items = realloc(items, count * item_bytes);
	if (items == NULL)
		return -1;
	memcpy(items_address, &items, sizeof(items));
	*capacity = count;
	return 0;
}

/* Shrinks the array to `count` items. Does nothing if `count` is 0 or realloc fails. */
static inline void
array_shrink(void *items_address, size_t *capacity, size_t count, size_t item_bytes)
{
	void *items;

	memcpy(&items, items_address, sizeof(items));
	if (count == 0 || (items = realloc(items, count * item_bytes)) == NULL)
		return;
	memcpy(items_address, &items, sizeof(items));
	*capacity = count;
}

/* The items are sorted by their first member, an int64_t. Returns the index of the first that has at least `key`, or `count`. */
static inline size_t
array_seek(const void *items, size_t count, size_t item_bytes, int64_t key)
{
	size_t low = 0;

	while (low < count) {
		size_t middle = low + (count - low) / 2;
		int64_t found;

		memcpy(&found, (const char *)items + middle * item_bytes, sizeof(found));
		if (found < key)
			low = middle + 1;
		else
			count = middle;
	}
	return low;
}

#endif
