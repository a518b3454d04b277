/*
 * A segment's sparse index: from an offset to a position at or shortly before it. A mark for the first record, then
 * one for the first record that begins at least an interval behind the last mark. Reads neither files nor
 * records.
 *
 * Memory holds the marks that are not stored yet, and the last few stored ones. Pages stand for all earlier marks.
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

enum { INDEX_PAGE_MARKS = 512, INDEX_KEPT_MARKS = 64, INDEX_WINDOW_MARKS = 64 };

/* Stands for adjacent marks in the index file, which may lie in several chunks. index_page.h reads them. */
struct index_page {
	struct index_mark first;
	int64_t place;		/* of that mark in the file */
	uint32_t in_chunk;	/* marks from there to the end of their chunk */
	uint32_t time_count;	/* of that chunk */
	uint16_t count;		/* of marks; 0 = they are not stored, and only the records can give them */
	uint16_t bytes;		/* in the file, up to the end of the last mark */
	uint32_t sum;		/* of the marks alone */
};

struct index_pages {
	struct index_page *items;
	size_t count, capacity;
	int64_t end;		/* they stand for all marks below this offset */
};

/* Adjacent marks of the page that was read last. The last mark only ends the range of the one before. */
struct index_window {
	size_t count;
	struct index_mark marks[INDEX_WINDOW_MARKS];
};

struct index {
	struct index_pages pages;	/* if there are any, there is also a mark */
	int64_t interval_bytes;
	int64_t due_position;	/* a record that begins here or behind gets the next mark */
	struct index_mark *marks;
	size_t count;
	size_t pending;		/* marks after `count`, of an append that is under way */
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

/* Copies for a job, without the times. Both return 0, or -1 with errno ENOMEM and an empty copy. */
int index_copy(struct index *copy, const struct index *index);
int index_copy_pages(struct index_pages *copy, const struct index_pages *pages);

/*
 * After an attempt to store the marks below `end`: takes over `pages` unless they are empty, and frees the marks that pages
 * stand for. If many marks below `end` remain, it keeps only one for each page, so that a failed write costs no memory.
 */
void index_thin(struct index *index, struct index_pages *pages, int64_t end);

/* Returns the page that has the last mark at or before `offset`, or NULL if that mark is in memory. */
const struct index_page *index_find_page(const struct index *index, int64_t offset);

/* Returns the first mark after those for which the page is needed. */
struct index_mark index_page_end(const struct index *index, const struct index_page *page);

/* Fills the window from the last mark at or before `offset` on. The marks of the page end before `end`. */
void index_fill_window(struct index_window *window, const struct index_mark *marks, size_t count, struct index_mark end,
    int64_t offset);

/* Returns the last mark at or before `offset`, which the next mark follows; NULL if the window lacks one of them. */
const struct index_mark *index_search_window(const struct index_window *window, int64_t offset);

/* How many of its marks are of records ahead of `offset`? */
size_t index_count_below(const struct index *index, int64_t offset);

/* The last mark at or before `offset`, which is not before the first one. The index is not empty. */
struct index_mark index_nearest(const struct index *index, int64_t offset);

enum { INDEX_DRAFT_FIRST_MARKS = 4 };

/*
 * The marks of the next append, noted while its records are encoded, so that the append need not read them again. Offsets and
 * positions count from the start of that append. A zeroed draft keeps no marks and fits no index.
 */
struct index_draft {
	struct index_mark first[INDEX_DRAFT_FIRST_MARKS];	/* a small append has no others, so it allocates nothing */
	size_t first_count;
	struct index index;	/* the later marks, and the due position */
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
