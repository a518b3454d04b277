/*
 * Remembers the named readers that have left the roster with a lag, because a consumer that hangs or dies must not look like
 * one that has caught up. All lists of readers come from gone_next, which adds these rows to those of the roster.
 */
#ifndef SUPERVISOR_GONE_H
#define SUPERVISOR_GONE_H

#include "common/roster.h"

enum {
	GONE_NAMES = 100,	/* pairs of topic and name; the newest stay */
	GONE_KEEP_S = 24 * 3600,
	GONE_CURSOR_END = 2 * ROSTER_ROWS,
};

struct pages_view;

/* Begins as zeros. */
struct gone {
	struct gone_row *rows;	/* one for each name and partition, also of present readers; the gone ones come first */
	size_t count, capacity, gone_count;
	uint32_t *buckets;
	int64_t seed;
};

/* Compares view->gone with the roster. Call it before a listing, and every few seconds. Without memory, it misses readers. */
void gone_update(const struct pages_view *view);

/* Frees the memory. `gone` stays usable. */
void gone_forget(struct gone *gone);

/* Like roster_next and roster_count_overtaken. view->gone may be NULL. */
bool gone_next(const struct pages_view *view, uint32_t *cursor, struct roster_entry *entry);
bool gone_count_overtaken(const struct pages_view *view, uint32_t cursor, const struct roster_entry *entry);

#endif
