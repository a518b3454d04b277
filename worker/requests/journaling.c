/* The jobs of a worker's journal, see journaling.h. */
#include "worker/requests/journaling.h"

#include <errno.h>
#include <string.h>
#include <sys/statvfs.h>

#include "worker/requests/flush.h"

enum {
	CREATE_AFTER_FLUSHES = 64,	/* they cost about as much as filling the file */
	CREATE_AGAIN_S = 10,
	FREE_SPACE_FACTOR = 16,		/* the file must not take a disk's last space */
	ENTRY_AGE_S = 2,
	EMPTYING_FLUSHES = JOBS_THREADS_MAX / 2,	/* at once; producers need the other threads */
};

static struct worker *
find_worker(struct job *job)
{
	return (struct worker *)((char *)job - offsetof(struct worker, journaling.job));
}

static void
submit_job(struct worker *worker, void (*run)(struct job *), void (*done)(struct job *))
{
	worker->journaling.busy = true;
	worker->journaling.job = (struct job){ run, done, NULL };
	jobs_submit(worker->jobs, &worker->journaling.job);
}

/* ---- The file ---- */

/* While the inherited journals are unread, the next attempt would take the new file for one of them. */
static bool
is_creation_due(const struct worker *worker)
{
	const struct journaling *j = &worker->journaling;

	return j->small_flushes >= CREATE_AFTER_FLUSHES && worker->now_ns >= j->create_ns && worker->inherited.error == 0;
}

/* No larger than the active segments together. */
static int64_t
choose_size(const struct worker *worker)
{
	int64_t bytes = 0;

	for (int32_t i = 0; i < worker->lane_count && bytes < JOURNAL_MAX_BYTES; i++)
		bytes += topics_segment_bytes(&worker->lanes[i].topic->log);
	return bytes > JOURNAL_MAX_BYTES ? JOURNAL_MAX_BYTES : bytes + (-bytes & (JOURNAL_MIN_BYTES - 1));
}

static void
run_create(struct job *job)
{
	struct worker *worker = find_worker(job);
	struct journaling *j = &worker->journaling;
	int64_t bytes = choose_size(worker);
	struct statvfs fs;

	if (fstatvfs(worker->data_fd, &fs) == 0 && (uint64_t)fs.f_bavail * fs.f_frsize >= (uint64_t)bytes * FREE_SPACE_FACTOR)
		j->error = journal_create(&j->file, worker->data_fd, &j->owner, bytes) == -1 ? errno : 0;
	else
		j->error = 0;
}

static void
run_reset(struct job *job)
{
	struct journaling *j = &find_worker(job)->journaling;

	j->error = journal_reset(&j->file) == -1 ? errno : 0;
}

static void
run_remove(struct job *job)
{
	struct worker *worker = find_worker(job);

	journal_close(&worker->journaling.file);
	journal_remove(worker->data_fd, worker->journaling.file.name);
	worker->journaling.error = 0;
}

/* The journal is optional. Only an error of the disk in a file that has worked is a failed flush. */
static bool
has_disk_failed(const struct journaling *j)
{
	return j->error != 0 && j->file.frame != NULL && !file_is_shortage(j->error);
}

static void
report_error(struct worker *worker)
{
	struct journaling *j = &worker->journaling;

	if (has_disk_failed(j)) {
		board_add(&worker->counters->storage_errors[BOARD_FORCE], 1);
		log_error("cannot write the journal %s in data_dir: %s; flushing the segments instead, which is slower. Check the "
		    "disk", j->file.name, strerror(j->error));
	} else if (j->error != j->noted_error) {
		j->noted_error = j->error;
		log_info("cannot %s a journal in data_dir: %s. No record is at risk, but small forced writes are slower until a "
		    "later attempt succeeds", j->file.frame == NULL ? "create" : "write", strerror(j->error));
	}
}

static void
finish_job(struct job *job)
{
	struct worker *worker = find_worker(job);
	struct journaling *j = &worker->journaling;

	j->busy = false;
	j->state = j->error == 0 ? JOURNALING_OPEN : JOURNALING_EMPTYING;
	if (j->file.frame == NULL) {
		j->state = JOURNALING_ABSENT;
		j->small_flushes = 0;
		j->create_ns = worker->now_ns + (int64_t)CREATE_AGAIN_S * CLOCK_NS_PER_S;
	}
	if (j->error != 0)
		report_error(worker);
}

/* Starts the next flushes of members. Returns how many it waits for; failed logs do not count. */
static int
flush_members(struct journaling *j)
{
	int flushes = 0;

	for (struct lane *lane = LIST_FIRST(&j->members), *next; lane != NULL && flushes < EMPTYING_FLUSHES; lane = next) {
		next = LIST_NEXT(lane, journal.members);
		if (!lane_needs_journal(lane)) {
			LIST_REMOVE(lane, journal.members);
			lane->journal.is_member = false;
		} else if (lane_writable(lane)) {
			flush_start(lane);
			flushes++;
		}
	}
	return flushes;
}

/* ---- Frames ---- */

static void
run_commit(struct job *job)
{
	struct journaling *j = &find_worker(job)->journaling;
	int64_t began_ns = clock_now_ns();

	j->error = journal_commit(&j->file) == -1 ? errno : 0;
	j->duration_ns = clock_now_ns() - began_ns;
}

/* After an error the producers keep waiting, for a flush of their segments. Those files have not failed. */
static void
finish_commit(struct job *job)
{
	struct worker *worker = find_worker(job);
	struct journaling *j = &worker->journaling;
	struct lane *lane;

	finish_job(job);
	if (j->error == 0)
		board_observe(&worker->counters->fsync_duration, j->duration_ns);
	else if (has_disk_failed(j))
		board_add(&worker->counters->fsync_failures, 1);
	while ((lane = SLIST_FIRST(&j->writing)) != NULL) {
		SLIST_REMOVE_HEAD(&j->writing, journal.writing);
		if (j->error == 0)
			partition_journal_finish(lane->log, &lane->journal.entry);
		flush_ended(lane);
	}
}

static bool
wants_flush(const struct lane *lane)
{
	return lane->to_force.first != NULL && lane_writable(lane) && rules_may_start(lane, JOB_FLUSH);
}

/* From here to finish_commit, the rules see a running flush. */
static void
join_frame(struct journaling *j, struct lane *lane, const struct journal_entry *entry)
{
	partition_keep_tail(lane->log, true);
	commit_begun(&lane->commit);
	lane->journal.entry = *entry;
	SLIST_INSERT_HEAD(&j->writing, lane, journal.writing);
	if (LIST_EMPTY(&j->members))
		j->empty_ns = lane->worker->now_ns + (int64_t)ENTRY_AGE_S * CLOCK_NS_PER_S;
	if (!lane->journal.is_member)
		LIST_INSERT_HEAD(&j->members, lane, journal.members);
	lane->journal.is_member = true;
}

/* Puts each waiting lane into the frame or lets it flush its segment, until the frame is full. */
static void
fill_frame(struct journaling *j)
{
	struct journal_entry entry;
	struct lane *lane;

	while ((lane = STAILQ_FIRST(&j->waiting)) != NULL) {
		if (j->state == JOURNALING_OPEN && wants_flush(lane) && partition_journal_begin(lane->log, &entry)) {
			if (journal_add(&j->file, &entry))
				join_frame(j, lane, &entry);
			else if (SLIST_EMPTY(&j->writing))
				j->state = JOURNALING_EMPTYING;
			else
				return;
		}
		STAILQ_REMOVE_HEAD(&j->waiting, journal.waiting);
		lane->journal.waits = false;
		flush_start_due(lane);
	}
}

void
journaling_flush_due(struct lane *lane)
{
	struct journaling *j = &lane->worker->journaling;
	struct journal_entry entry;
	bool small = wants_flush(lane) && partition_journal_begin(lane->log, &entry);

	if (!small || j->state != JOURNALING_OPEN) {
		j->small_flushes += small;
		flush_start_due(lane);
	} else if (!lane->journal.waits) {
		if (STAILQ_EMPTY(&j->waiting))
			STAILQ_INIT(&j->waiting);
		STAILQ_INSERT_TAIL(&j->waiting, lane, journal.waiting);
		lane->journal.waits = true;
	}
}

void
journaling_step(struct worker *worker)
{
	struct journaling *j = &worker->journaling;
	bool serving = worker->state == WORKER_SERVING;

	if (j->busy)
		return;
	if (j->state == JOURNALING_OPEN && (!serving || (!LIST_EMPTY(&j->members) && worker->now_ns >= j->empty_ns)))
		j->state = JOURNALING_EMPTYING;
	fill_frame(j);
	if (!SLIST_EMPTY(&j->writing))
		submit_job(worker, run_commit, finish_commit);
	else if (j->state == JOURNALING_EMPTYING && flush_members(j) == 0 && LIST_EMPTY(&j->members))
		submit_job(worker, serving && j->error == 0 ? run_reset : run_remove, finish_job);
	else if (j->state == JOURNALING_ABSENT && serving && is_creation_due(worker))
		submit_job(worker, run_create, finish_job);
}

bool
journaling_finish(struct worker *worker)
{
	journaling_step(worker);
	return !worker->journaling.busy && flush_members(&worker->journaling) == 0;
}
