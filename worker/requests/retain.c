#include "worker/requests/retain.h"

#include <errno.h>
#include <inttypes.h>
#include <stddef.h>

#include "worker/requests/fetch.h"
#include "worker/storage/retention.h"
#include "worker/storage/steps.h"

enum {
	JOBS_AT_ONCE_MAX = 2,
	/* Files that readers have open are looked at so often; what could not be removed is tried again no sooner. */
	LOOK_AGAIN_NS = CLOCK_NS_PER_S,
	REPORT_INTERVAL_S = 10,
	CLOCK_SAVE_INTERVAL_S = 3600,	/* after a crash, the stop looks longer by up to this time */
};

static bool
keeps_all(const struct lane *lane)
{
	return lane->topic->log.retention_bytes == 0 && lane->topic->log.retention_age_ms == 0;
}

/* ---- Raising the log start ---- */

/* One line for all that was taken out of the log since the last one. */
static void
tell_removed(struct lane *lane)
{
	if (lane->removed_segments == 0)
		return;
	if (lane->removed_told_ns > lane->worker->now_ns) {
		lane_wake_at(lane, lane->removed_told_ns);
		return;
	}
	log_info("partition %s: retention removes %" PRId64 " segment%s with %" PRId64 " bytes: the log begins at offset %" PRId64
	    " now", lane->name, lane->removed_segments, lane->removed_segments == 1 ? "" : "s", lane->removed_bytes,
	    partition_log_start(lane->log));
	lane->removed_segments = lane->removed_bytes = 0;
	lane->removed_told_ns = lane->worker->now_ns + (int64_t)REPORT_INTERVAL_S * CLOCK_NS_PER_S;
}

static void
raised(struct lane *lane, int64_t segments, int64_t bytes)
{
	/* Before any file goes: a restarted worker must know. */
	lane_publish(lane);
	fetch_wake_below(lane, partition_log_start(lane->log));
	lane->removed_segments += segments;
	lane->removed_bytes += bytes;
	tell_removed(lane);
}

/* Once per process. A segment that is spared only until the waiting batches are written is not worth a line. */
static void
report_sparing(struct lane *lane)
{
	if (!lane->sparing || lane->sparing_reported || lane->to_write.first != NULL)
		return;
	log_info("partition %s: exceeds retention_bytes, but its oldest segment stays until newer records replace it; "
	    "logbroker trim removes it sooner", lane->name);
	lane->sparing_reported = true;
}

static void
check(struct lane *lane)
{
	int64_t interval_ns = lane->topic->log.retention_check_interval_ms * CLOCK_NS_PER_MS;
	int64_t bytes = partition_size_bytes(lane->log);
	int64_t segments = partition_retire(lane->log, lane->worker->now_ns);

	lane->sparing = partition_excess(lane->log) == PARTITION_SPARED;
	/* On the same beat as all others of that interval: one wake-up for all. */
	lane->check_ns = (lane->worker->now_ns / interval_ns + 1) * interval_ns;
	if (segments == -1)
		lane_report(lane, BOARD_RETENTION, errno, "cannot look for segments to remove", "retention will retry");
	else if (segments > 0)
		raised(lane, segments, bytes - partition_size_bytes(lane->log));
	report_sparing(lane);
}

/* ---- Removing files ---- */

static void
run_retire(struct job *job)
{
	partition_retire_run(LANE_OF(job, retire_job)->retire);
}

static void
retire_done(struct job *job)
{
	struct lane *lane = LANE_OF(job, retire_job);
	struct worker *worker = lane->worker;
	int64_t again_ns = worker->now_ns + LOOK_AGAIN_NS;
	struct lane *next;
	bool force_failed;

	worker->retiring--;
	if (partition_retire_finish(lane->log, lane->retire, &force_failed) != 0) {
		lane->trim.remove_error = errno;
		lane->remove_ns = lane->check_ns > again_ns ? lane->check_ns : again_ns;
		lane_report(lane, BOARD_RETENTION, errno,
		    force_failed ? "cannot flush its directory" : "cannot remove the oldest segment file",
		    force_failed ? "retention is suspended: check the disk, then restart the broker" : "retention will retry");
	}
	lane->retire = NULL;
	lane_wake(lane, JOB(SWAP) | JOB(RETIRE));
	while (worker->retiring < JOBS_AT_ONCE_MAX && (next = STAILQ_FIRST(&worker->retire_queue)) != NULL) {
		STAILQ_REMOVE_HEAD(&worker->retire_queue, retire_turn);
		next->retire_queued = false;
		retain_start_due(next);
	}
}

static bool
needs_job(const struct lane *lane)
{
	return partition_retiring(lane->log) || partition_lacks_manifest(lane->log);
}

/* Begins a job when there is something to remove and a place for it. */
static void
remove_files(struct lane *lane)
{
	struct worker *worker = lane->worker;

	if (!rules_may_start(lane, JOB_RETIRE) || lane->remove_ns > worker->now_ns || !needs_job(lane))
		return;
	if (worker->retiring >= JOBS_AT_ONCE_MAX) {
		if (STAILQ_EMPTY(&worker->retire_queue))
			STAILQ_INIT(&worker->retire_queue);
		if (!lane->retire_queued)
			STAILQ_INSERT_TAIL(&worker->retire_queue, lane, retire_turn);
		lane->retire_queued = true;
		return;
	}
	lane->retire = partition_retire_begin(lane->log);
	if (lane->retire == NULL) {
		lane->remove_ns = worker->now_ns + LOOK_AGAIN_NS;
		return;
	}
	worker->retiring++;
	lane->retire_job = (struct job){ run_retire, retire_done, NULL };
	jobs_submit(worker->jobs, &lane->retire_job);
}

/* ---- When ---- */

void
retain_start_due(struct lane *lane)
{
	/* The next log is built from the files and the log start as they are now. */
	if (lane->worker->state != WORKER_SERVING || lane->opening || lane->opened != NULL)
		return;
	if (!keeps_all(lane)) {
		if (lane->check_ns <= lane->worker->now_ns)
			check(lane);
		lane_wake_at(lane, lane->check_ns);
		tell_removed(lane);
	}
	remove_files(lane);
	if (needs_job(lane))
		lane_wake_at(lane, lane->remove_ns);
}

void
retain_opened(struct lane *lane)
{
	lane->check_ns = lane->remove_ns = lane->worker->now_ns;
	retain_start_due(lane);
}

void
retain_rolled(struct lane *lane)
{
	if (keeps_all(lane) || lane->worker->state != WORKER_SERVING)
		return;
	check(lane);
	retain_start_due(lane);
}

void
retain_appended(struct lane *lane)
{
	enum partition_excess excess = partition_excess(lane->log);

	/* Other logs wait for the next roll, which keeps them within one segment of the limit. */
	if (excess == PARTITION_SPARED)
		lane->sparing = true;
	else if (excess == PARTITION_REMOVABLE && lane->sparing)
		lane_check_retention(lane);
}

/* ---- Steps of the wall clock ---- */

struct saving {
	struct job job;
	const struct worker *worker;	/* NULL: the job is not running */
};

static int64_t clock_saved_ns;

void
retain_load_clock(const struct worker *worker)
{
	/* All workers use the same board: its time also identifies the supervisor's run. */
	const struct board_worker *first = worker->boards[0].worker;

	steps_load(worker->data_fd, board_get(&first->created_ns), board_get(&first->created_wall_ms));
	retain_save_clock(worker);
	clock_saved_ns = clock_now_ns();
}

void
retain_save_clock(const struct worker *worker)
{
	steps_save(worker->data_fd, worker->number);
}

static void
run_saving(struct job *job)
{
	retain_save_clock(((struct saving *)job)->worker);
}

static void
finish_saving(struct job *job)
{
	((struct saving *)job)->worker = NULL;
}

void
retain_watch_clock(struct worker *worker)
{
	static struct saving saving;
	bool is_due = steps_check() || worker->now_ns - clock_saved_ns >= CLOCK_SAVE_INTERVAL_S * (int64_t)CLOCK_NS_PER_S;

	if (!is_due || saving.worker != NULL || worker->state != WORKER_SERVING)
		return;
	clock_saved_ns = worker->now_ns;
	saving = (struct saving){ .job = { .run = run_saving, .done = finish_saving }, .worker = worker };
	jobs_submit(worker->jobs, &saving.job);
}
