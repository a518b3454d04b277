/* Arrays that grow by doubling. */
#ifndef WORKER_ARRAY_H
#define WORKER_ARRAY_H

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

#endif
