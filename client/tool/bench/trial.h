/*
 * One run of a benchmark: its counters, its first error, and the event loop that drives its connections and subscriptions.
 * Times are CLOCK_MONOTONIC.
 */
#ifndef BENCH_TRIAL_H
#define BENCH_TRIAL_H

#include <sys/queue.h>

#include "client/tool/bench/plan.h"
#include "client/tool/bench/tally.h"

/* A subscription or a connection. A connection must be established, so that its descriptor does not change. */
struct trial_source {
	struct lb_source *source;
	short events;		/* as registered with epoll */
	int64_t due_ns;
	SLIST_ENTRY(trial_source) link;
};

/* Whether the topic answers ack written, and shows records, only after their flush. Not every broker reveals it. */
enum trial_visibility { TRIAL_UNKNOWN, TRIAL_WRITTEN, TRIAL_DURABLE };

struct trial {
	const struct plan *plan;
	int exit_code;		/* other than TOOL_DONE: the run ends, and later errors are not reported */
	uint32_t tag;		/* see stamp.h */
	int64_t start_ns, elapsed_ns, cpu_ns;
	int64_t progress_ns;	/* when a request was last completed or a record counted */
	int64_t sent_records, unsent_records, foreign_records;
	enum trial_visibility visibility;
	struct tally tally;

	SLIST_HEAD(, trial_source) sources;
	int epoll_fd, timer_fd;
	int64_t due_ns;		/* no source is due earlier */
	int64_t armed_ns;
};

/* All functions report a failure on stderr and in exit_code. */
void trial_open(struct trial *trial, const struct plan *plan);
void trial_close(struct trial *trial);
void trial_fail(struct trial *trial, const struct lb_error *error);
/* Like calloc. */
void *trial_allocate(struct trial *trial, size_t count, size_t bytes);
/* Returns false after a failure, SIGINT or SIGTERM. */
bool trial_may_continue(const struct trial *trial);

void trial_add_source(struct trial *trial, struct trial_source *entry, struct lb_source *source);
/* Processes a source now. Call it after submitting a request outside the source's callbacks. */
void trial_process_source(struct trial *trial, struct trial_source *entry);
/* Sleeps until a source has work, or until until_ns at the latest, and does that work. */
void trial_turn(struct trial *trial, int64_t until_ns);

#endif
