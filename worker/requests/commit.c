#include "worker/requests/commit.h"

#include "worker/requests/lane.h"

/* A journal costs further flushes when it is emptied. That pays only if flushes are less than this far apart. */
static const int64_t QUIET_NS = INT64_C(2) * CLOCK_NS_PER_S;

struct journaling_file *
commit_find_journal(struct lane *lane)
{
	struct journaling *j = &lane->worker->journaling;
	struct journaling_file *file = lane_needs_journal(lane) ? lane->journal.file : &j->files[j->current];

	return file->state == JOURNALING_OPEN || file->state == JOURNALING_CLOSING ? file : NULL;
}

/* Returns true if no journal has entries, and no producer of this worker has waited for a flush lately. */
static bool
is_worker_quiet(const struct worker *worker)
{
	const struct journaling *j = &worker->journaling;

	return LIST_EMPTY(&j->files[0].members) && LIST_EMPTY(&j->files[1].members) && worker->now_ns - j->awaited_ns >= QUIET_NS;
}

enum commit_way
commit_choose(struct lane *lane)
{
	int64_t flush_records = lane->topic->log.flush_records, durable_end;

	if (!lane_writable(lane) || !rules_may_start(lane, JOB_FLUSH))
		return COMMIT_NONE;

	/* A producer waits. */
	if (lane->to_force.first != NULL) {
		if (!partition_fits_journal(lane->log))
			return COMMIT_SEGMENT;
		if (is_worker_quiet(lane->worker))
			return COMMIT_SEGMENT;
		if (commit_find_journal(lane) == NULL)
			return COMMIT_SMALL;
		return COMMIT_JOURNAL;
	}

	/* No producer waits. */
	if (!rules_may_start(lane, JOB_IDLE_FLUSH))
		return COMMIT_NONE;
	durable_end = partition_durable_end(lane->log);
	if (lane->commit.wanted_end > durable_end)
		return COMMIT_IDLE;
	if (flush_records > 0 && partition_log_end(lane->log) - durable_end >= flush_records)
		return COMMIT_IDLE;
	if (lane->worker->now_ns >= commit_deadline_ns(lane))
		return COMMIT_IDLE;
	if (pace_wants_flush(lane))
		return COMMIT_IDLE;
	return COMMIT_LATER;
}

int64_t
commit_deadline_ns(const struct lane *lane)
{
	int64_t interval_us = lane->topic->log.flush_interval_us;

	if (interval_us == 0 || lane->commit.oldest_ns == 0 || lane->commit.running)
		return INT64_MAX;
	return lane->commit.oldest_ns + interval_us * CLOCK_NS_PER_US;
}

void
commit_written(struct lane *lane)
{
	struct commit *commit = &lane->commit;

	/* A roll flushes the batch that it writes. */
	if (partition_unforced_bytes(lane->log) == 0)
		return;
	if (commit->oldest_ns == 0)
		commit->oldest_ns = lane->worker->now_ns;
	if (commit->running && commit->next_oldest_ns == 0)
		commit->next_oldest_ns = lane->worker->now_ns;
}

void
commit_want_written(struct lane *lane)
{
	if (lane->log != NULL)
		lane->commit.wanted_end = partition_log_end(lane->log);
}

void
commit_begun(struct lane *lane)
{
	lane->commit.running = true;
	lane->commit.running_end = partition_log_end(lane->log);
	if (lane->to_force.first != NULL)
		lane->worker->journaling.awaited_ns = lane->worker->now_ns;
}

void
commit_ended(struct lane *lane)
{
	struct commit *commit = &lane->commit;

	commit->running = false;
	/* A roll can fail before it has forced anything: what it should have covered is as old as it was. */
	if (partition_durable_end(lane->log) >= commit->running_end)
		commit->oldest_ns = commit->next_oldest_ns;
	commit->next_oldest_ns = 0;
	if (lane->to_force.first != NULL)
		lane->worker->journaling.awaited_ns = lane->worker->now_ns;
}
