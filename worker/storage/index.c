/* The sparse index: a sorted array of marks that grows by doubling, so that an append seldom allocates. */
#include "worker/storage/index.h"

#include <stdlib.h>

enum { FIRST_CAPACITY = 16 };

void
index_init(struct index *index, int64_t interval_bytes)
{
	*index = (struct index){ .interval_bytes = interval_bytes };
}

void
index_free(struct index *index)
{
	free(index->marks);
	times_free(&index->times);
	index_init(index, index->interval_bytes);
}

static int
grow(struct index *index)
{
	size_t capacity = index->capacity == 0 ? FIRST_CAPACITY : index->capacity * 2;
	struct index_mark *marks = realloc(index->marks, capacity * sizeof(*marks));

	if (marks == NULL)
		return -1;
	index->marks = marks;
	index->capacity = capacity;
	return 0;
}

int
index_reserve(struct index *index, size_t marks)
{
	while (index->capacity - index->count < marks)
		if (grow(index) == -1)
			return -1;
	return 0;
}

int
index_add(struct index *index, int64_t offset, int64_t position)
{
	if (index_reserve(index, 1) == -1)
		return -1;
	index->marks[index->count++] = (struct index_mark){ .offset = offset, .position = position };
	index->due_position = position + index->interval_bytes;
	return 0;
}

void
index_cut(struct index *index, size_t count)
{
	index->count = count;
	index->due_position = count == 0 ? 0 : index->marks[count - 1].position + index->interval_bytes;
}

size_t
index_count_below(const struct index *index, int64_t offset)
{
	size_t low = 0, high = index->count;

	while (low < high) {
		size_t middle = low + (high - low) / 2;

		if (index->marks[middle].offset < offset)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

struct index_mark
index_nearest(const struct index *index, int64_t offset)
{
	size_t low = 0;		/* its mark is at or before the offset */
	size_t high = index->count;	/* this one's is behind it */

	while (high - low > 1) {
		size_t middle = low + (high - low) / 2;

		if (index->marks[middle].offset <= offset)
			low = middle;
		else
			high = middle;
	}
	return index->marks[low];
}

void
index_draft_discard(struct index_draft *draft)
{
	free(draft->index.marks);
	*draft = (struct index_draft){ 0 };
}

void
index_draft_restart(struct index_draft *draft, const struct index *index, int64_t position)
{
	index_draft_discard(draft);
	draft->index.interval_bytes = index->interval_bytes;
	draft->index.due_position = draft->first_due_position = index->due_position - position;
}

void
index_draft_add(struct index_draft *draft, struct index_mark record)
{
	if (draft->index.interval_bytes == 0)
		draft->index.due_position = INT64_MAX;
	else if (index_add(&draft->index, record.offset, record.position) == -1)
		index_draft_discard(draft);
}

bool
index_draft_apply(const struct index_draft *draft, struct index *index, struct index_mark start)
{
	const struct index_mark *marks = draft->index.marks;

	if (draft->index.interval_bytes != index->interval_bytes || start.position + draft->first_due_position != index->due_position)
		return false;
	for (size_t i = 0; i < draft->index.count; i++)
		index_add(index, start.offset + marks[i].offset, start.position + marks[i].position);
	return true;
}
