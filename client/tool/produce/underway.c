/* Places for records under way: a table, and a stack of those that have been given back. */
#include "client/tool/produce/underway.h"

#include <stdlib.h>

enum { UNDERWAY_RECORDS = 256 * 1024, PREFETCH_PLACES = 8 };

struct underway {
	size_t free_count;
	size_t used;			/* places that were ever taken: the others' memory has not been touched */
	struct underway_record records[UNDERWAY_RECORDS];
	uint32_t free[UNDERWAY_RECORDS];	/* indexes of records; a linked list would miss the cache at each step */
};

struct underway *
underway_new(void)
{
	return calloc(1, sizeof(struct underway));
}

void
underway_free(struct underway *underway)
{
	free(underway);
}

struct underway_record *
underway_take(struct underway *underway, int64_t number, size_t bytes)
{
	struct underway_record *record;

	/* With many partitions, the places come back in scattered order. */
	if (underway->free_count >= PREFETCH_PLACES)
		__builtin_prefetch(&underway->records[underway->free[underway->free_count - PREFETCH_PLACES]], 1);
	if (underway->free_count > 0)
		record = &underway->records[underway->free[--underway->free_count]];
	else if (underway->used < UNDERWAY_RECORDS)
		record = &underway->records[underway->used++];
	else
		return NULL;
	*record = (struct underway_record){ .number = number, .bytes = bytes };
	return record;
}

void
underway_give_back(struct underway *underway, struct underway_record *record)
{
	underway->free[underway->free_count++] = (uint32_t)(record - underway->records);
}
