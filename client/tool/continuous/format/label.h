/* The names of folders and pieces; see client/tool/continuous/README. Does no I/O. */
#ifndef CLIENT_LABEL_H
#define CLIENT_LABEL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { LABEL_GROUP_PIECES = 1000 };

/* The state stores these numbers. */
enum label_kind { LABEL_FOLDER, LABEL_PART, LABEL_LATE, LABEL_POINT, LABEL_KINDS };

struct label {
	int64_t number;			/* from 1 */
	int64_t time_ms;		/* by the wall clock */
	int64_t bytes;			/* of a piece; not part of its name */
	uint32_t previous, random;	/* the random part of the predecessor, and its own; the folder precedes piece 1 */
	enum label_kind kind;
};

struct label_text {
	char text[128];
};

/* Sorted by number. The owner frees `items`. */
struct labels {
	struct label *items;
	size_t count, capacity;
	struct label_text other;	/* a name that is no label, or "" */
};

struct label label_create(enum label_kind kind, int64_t number, int64_t time_ms, uint32_t previous);
bool label_parse(const char *name, struct label *label);

struct label_text label_format(const struct label *label);
/* FOLDER/GROUP, the directory of the piece. */
struct label_text label_format_group(const struct label *folder, const struct label *piece);
/* ISO 8601 in UTC, with milliseconds. */
struct label_text label_format_time(int64_t time_ms);

/* Orders by number, then by the random part. For qsort and bsearch. */
int label_compare(const void *a, const void *b);
const struct label *label_find(const struct labels *labels, const struct label *wanted);

static inline bool
label_is_point(const struct label *label)
{
	return label->kind == LABEL_POINT || label->kind == LABEL_LATE;
}

#endif
