/* The rows of struct gone: one for each name and partition, with a hash table. Only gone.c and stuck.c use them. */
#ifndef SUPERVISOR_GONE_ROWS_H
#define SUPERVISOR_GONE_ROWS_H

#include "supervisor/status/gone.h"
#include "supervisor/status/stuck.h"

constexpr int64_t GONE_NEVER = INT64_MIN;	/* a time before the boot is negative */

struct gone_row {
	struct roster_entry entry;	/* as last seen; entry.gone is true if the last update has not seen it */
	const struct topic *topic;
	int64_t active_ns;
	int64_t seen_ns;		/* its last sign of life, which need not be an activity */
	int64_t rank_ns;		/* the last sign of life of its topic and name */
	int64_t following_ns;		/* since when it has read without an end, or GONE_NEVER */
	int64_t forgotten_ns;		/* or GONE_NEVER; only a later activity keeps the row */
	struct stuck_progress progress;
	bool is_follower;
	bool is_listed;			/* of a gone row: its topic and name have a lag */
	uint32_t next;			/* an index plus one; 0 ends the bucket's list */
};

/* Returns the row with the entry's name and partition, or NULL. `gone` may be NULL. */
struct gone_row *gone_rows_find(const struct gone *gone, const struct roster_entry *entry);

/* Returns NULL if there is no room. The other rows may move. */
struct gone_row *gone_rows_add(const struct pages_view *view, const struct roster_entry *entry);

/* Call the first before rows are removed, and the second after rows have moved. Together, they rebuild the hash table. */
void gone_rows_unlink(struct gone *gone);
void gone_rows_link(struct gone *gone);

/* Do both have the same topic and name? */
bool gone_rows_match(const struct gone_row *a, const struct gone_row *b);

/* Returns the number of rows that have the topic and name of the first one. */
size_t gone_rows_count_consumer(const struct gone_row *rows, size_t limit);

int64_t gone_rows_measure_lag(const struct pages_view *view, const struct gone_row *row);
int64_t gone_rows_measure_absence_s(const struct pages_view *view, const struct gone_row *row);

/* Has the reader left, and not returned within GONE_RETURN_S? */
bool gone_rows_is_overdue(const struct pages_view *view, const struct gone_row *row);

/* Returns a follower with the row's topic, and with its name if the pages may show that. */
struct gone_follower gone_rows_name_follower(const struct pages_view *view, const struct gone_row *row);

/* For qsort of struct gone_follower: the largest lag first. */
int gone_rows_compare_followers(const void *left, const void *right);

#endif
