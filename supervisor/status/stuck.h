/*
 * Finds the followers that have unread records and do not move: one that hangs, and one that fails at the same record after each
 * restart. Connections that come and go reset nothing. The times begin at the broker's start at the earliest.
 *
 * Each share is judged alone, because the others go on when one hangs. A restart loop still moves in the partitions before the
 * bad one, so each partition is judged too. That limit is longer, because a slow reader takes its partitions in turn.
 */
#ifndef SUPERVISOR_STUCK_H
#define SUPERVISOR_STUCK_H

#include "supervisor/status/gone.h"

enum {
	STUCK_SHARE_S = 300,
	STUCK_PARTITION_S = 1800,
	STUCK_RETURN_S = 90,	/* a follower that was overdue has this time to move; a working one reports once a minute */
};

/* The progress of one name in one partition. It begins as { .position = -1 }. */
struct stuck_progress {
	int64_t position;	/* as last seen */
	int64_t base;		/* the position before the last move */
	int64_t moved_ns;
	int64_t unread_ns;	/* since when it has had unread records and no move, or GONE_NEVER */
	int64_t returned_ns;	/* its first return since then, or GONE_NEVER */
	bool repeats;		/* it has stepped back to `base` since the last move */
	bool was_overdue;
	bool is_stuck;
};

/* Notes the progress of each row, and fills view->gone->stuck. Without memory, the list is empty. */
void stuck_update(const struct pages_view *view);

/* Is the entry a reader of a partition in which its name is stuck? `gone` may be NULL. */
bool stuck_has_reader(const struct gone *gone, const struct roster_entry *entry);

#endif
