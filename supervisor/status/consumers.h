/* The readers of the roster, summed by topic and name. logbroker(1) has the rules, under "clients". */
#ifndef SUPERVISOR_CONSUMERS_H
#define SUPERVISOR_CONSUMERS_H

#include "common/roster.h"
#include "supervisor/status/page.h"
#include "supervisor/status/pages.h"

enum { CONSUMERS_HTTP_ROWS = 500 };	/* clients choose the names, so the pages need a limit */

struct consumer {
	const struct topic *topic;
	int64_t lag, idle_ns;
	double records_per_s;
	int32_t partitions;	/* without the gone ones */
	bool overtaken;
	bool gone;		/* from at least one partition */
	bool stuck;		/* in at least one partition */
	char name[ROSTER_NAME_BYTES + 1];	/* "": the readers without a name */
};

struct consumers {
	struct consumer *rows;	/* the largest lag first */
	size_t count, omitted;
	bool incomplete;	/* see roster_is_incomplete */
};

/* Keeps the first `limit` rows, from 1 to ROSTER_ROWS. Returns 0, or -1 with errno ENOMEM. The caller frees `rows` in any case. */
int consumers_sum(struct consumers *consumers, const struct pages_view *view, size_t limit);

/* Puts one row as a JSON object. */
void consumers_put_json(struct page *page, const struct consumer *consumer);

/* Prints all rows of one topic or of all (NULL). logsupervisor(8) describes the lines. */
void consumers_put_rows(struct page *page, const struct pages_view *view, const struct topic *only);

#endif
