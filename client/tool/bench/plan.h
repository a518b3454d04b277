/*
 * What a benchmark will do: the options with their defaults, checked against the topic before anything is sent.
 */
#ifndef BENCH_PLAN_H
#define BENCH_PLAN_H

#include "client/tool/cli/options.h"

enum plan_mode { PLAN_PRODUCE, PLAN_FETCH, PLAN_E2E, PLAN_MODES };

#define PLAN_NEVER_NS (INT64_MAX / 4)	/* small enough that adding times cannot overflow */

struct plan {
	struct options options;
	enum plan_mode mode;
	const char *mode_name, *topic;
	int64_t duration_ns;		/* or PLAN_NEVER_NS */
	int32_t max_record_bytes;	/* the broker's limit */
	int32_t senders, receivers;	/* numbers of producing connections and of subscriptions */
	struct lb_partition_metadata *partitions;	/* sorted by group */
	int32_t partition_count, group_count;
};

/* A range of plan.partitions. */
struct plan_share {
	int32_t first, count;
};

/* Asks the broker about the topic. Returns an exit code and reports errors. Call plan_free in either case. */
int plan_make(struct plan *plan, const struct options *options);
void plan_free(struct plan *plan);

/* Returns the size of a full PRODUCE request, rounded up. */
int64_t plan_count_request_bytes(const struct options *options);
/* Returns the partitions of one sender. They belong to one worker, unless there are fewer senders than workers. */
struct plan_share plan_find_share(const struct plan *plan, int32_t sender);

#endif
