/*
 * Time marks: when the records of a segment were appended. A mark covers the records from its offset up to the next mark.
 * Its time is the second that the wall clock showed then. So marks follow a step backward, and a clock that was once far ahead
 * does not spoil the later ones. Marks of releases up to 1.13.0 also have milliseconds. Knows no files and reads no clock.
 */
#ifndef WORKER_TIMES_H
#define WORKER_TIMES_H

#include <stddef.h>
#include <stdint.h>

enum { TIMES_SPAN_MS = 1000 };

struct time_mark {
	int64_t offset;
	/* The records were appended less than TIMES_SPAN_MS after this. Negative: they are undated, but not later than ~ms. */
	int64_t ms;
};

/* A list of marks, sorted by offset. Zero-initialise. */
struct times {
	struct time_mark *marks;
	size_t count, capacity;
};

/* Summarises a segment's marks. An undated record widens it to all times. */
struct times_range {
	int64_t earliest_ms, latest_ms;
	int64_t last_ms;	/* of the last mark */
};

void times_free(struct times *times);

/* Notes an append at `offset`. Without memory it forgets all marks, which leaves their records undated. */
void times_note(struct times *times, int64_t offset, int64_t now_ms);

/* Drops the marks that cover only records below `offset`. */
void times_drop_below(struct times *times, int64_t offset);

/* Returns the marks that cover the records from `offset` on; none if no mark covers it. Borrows them until `times` changes. */
struct times times_view_from(const struct times *times, int64_t offset);

/* The `ms` of a mark for undated records, from a time of last append that may be a file's modification time. */
int64_t times_estimate(int64_t last_append_ms);

/* Returns 0, or -1 with errno ENOMEM. */
int times_add(struct times *times, int64_t offset, int64_t ms);

/*
 * Adds to `to` the marks for the offsets from `begin` to before `end`. Records that `from` does not cover become undated.
 * Returns 0, or -1 with errno ENOMEM.
 */
int times_copy(struct times *to, const struct times *from, int64_t begin, int64_t end, int64_t now_ms);

/* Adds a mark's `ms` to a range, which starts zeroed. */
void times_extend_range(struct times_range *range, int64_t ms);

/*
 * A span is a range in short form: all marks lie in the last `span` milliseconds up to and including a segment's last append.
 * Returns 0 if there is no such span: a record is undated, the clock went back, or the marks cover more than 24 days.
 */
int32_t times_measure_span(const struct times_range *range, int64_t last_append_ms);

#endif
