/*
 * A segment's sparse index: from an offset to a position at or shortly before it. A mark for the first record, then
 * one for the first record that begins at least an interval behind the last mark. Lives in memory only; knows
 * neither files nor records, only where they begin.
 */
#ifndef WORKER_INDEX_H
#define WORKER_INDEX_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "worker/storage/times.h"

struct index_mark {
	int64_t offset;
	int64_t position;
};

struct index {
	int64_t interval_bytes;
	int64_t due_position;	/* a record that begins here or behind gets the next mark */
	struct index_mark *marks;
	size_t count;
	size_t capacity;
	struct times times;	/* of recent appends; older ones are only in the index file */
};

/* An empty index; the interval is at least 1. */
void index_init(struct index *index, int64_t interval_bytes);
void index_free(struct index *index);

/* Makes room, so that adding the next `marks` marks allocates nothing. Returns 0, or -1 with errno ENOMEM. */
int index_reserve(struct index *index, size_t marks);

/* Adds a mark. Returns 0, or -1 with errno ENOMEM and the index as it was. */
int index_add(struct index *index, int64_t offset, int64_t position);

/* Told of every record in order; keeps a mark where one is due. Returns 0, or -1 with errno ENOMEM. */
static inline int
index_note(struct index *index, int64_t offset, int64_t position)
{
	return position < index->due_position ? 0 : index_add(index, offset, position);
}

/* Forgets all but the first `count` marks: the records behind them were not written after all. */
void index_cut(struct index *index, size_t count);

/* How many of its marks are of records ahead of `offset`? */
size_t index_count_below(const struct index *index, int64_t offset);

/* The last mark at or before `offset`, which is not before the first one. The index is not empty. */
struct index_mark index_nearest(const struct index *index, int64_t offset);

/*
 * The marks of the next append, noted while its records are encoded, so that the append need not read them again. Offsets and
 * positions count from the start of that append. A zeroed draft keeps no marks and fits no index.
 */
struct index_draft {
	struct index index;
	int64_t first_due_position;
	struct index_mark end;	/* after the noted records; the encoder advances it */
};

/* Frees the marks and zeroes the draft. */
void index_draft_discard(struct index_draft *draft);

/* Empties the draft, for records that will continue `index` at `position`. */
void index_draft_restart(struct index_draft *draft, const struct index *index, int64_t position);

/* Marks a record that begins at or after the draft's due position. Without memory, discards the draft. */
void index_draft_add(struct index_draft *draft, struct index_mark record);

/*
 * Adds the draft's marks for records that begin at `start`; the caller has reserved the room. Returns false and adds nothing
 * if index_note could choose other marks, as after a roll or a failed write.
 */
bool index_draft_apply(const struct index_draft *draft, struct index *index, struct index_mark start);

#endif
