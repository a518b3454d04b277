/* See trim.h. On a full disk the first roll may fail; it is tried again after the sealed segments are gone. */
#include "worker/requests/trim.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <sys/param.h>
#include <unistd.h>

#include "worker/recovery/replay.h"
#include "worker/requests/fetch.h"
#include "worker/requests/rolling.h"
#include "worker/storage/steps.h"

enum {
	REOPEN_S = 5,
	SWEEP_S = 8,	/* a log retries its recovery point after 5 s, and the sweep follows each second */
};

static void
finish_trim(struct lane *lane, enum message_trim_outcome outcome, int error)
{
	struct trim *trim = &lane->trim;
	struct channel_message message = { .type = MESSAGE_TRIMMED, .size = sizeof(trim->answer), .payload = &trim->answer };

	trim->answer.outcome = (int32_t)outcome;
	trim->answer.error = error;
	trim->phase = TRIM_IDLE;
	lane_wake(lane, JOB(APPEND));
	if (channel_queue(trim->channel, &message) != 0)
		log_fatal(1, "no memory to talk to the supervisor");
}

static enum message_trim_outcome
find_obstacle(const struct lane *lane)
{
	if (lane->worker->state != WORKER_SERVING)
		return MESSAGE_TRIM_INTERRUPTED;
	if (lane->log == NULL)
		return MESSAGE_TRIM_CLOSED;
	return lane_writable(lane) || partition_awaits_space(lane->log) ? MESSAGE_TRIM_DONE : MESSAGE_TRIM_FAILED;
}

static void
set_limit(struct lane *lane, int64_t limit)
{
	struct message_trimmed *answer = &lane->trim.answer;
	struct partition_cut cut = partition_plan_trim(lane->log, limit);

	answer->limit = limit;
	lane->trim.phase = TRIM_SEALING;
	if (lane->trim.apply)
		return;
	answer->new_start = cut.log_start;
	answer->segments = cut.segments;
	answer->bytes = cut.bytes;
	finish_trim(lane, MESSAGE_TRIM_DONE, 0);
}

static void
run_search(struct job *job)
{
	const struct trim *trim = &LANE_OF(job, trim.job)->trim;

	search_run(trim->search);
	if (trim->dated_search != NULL)
		search_run(trim->dated_search);
}

static void
finish_search(struct job *job)
{
	struct lane *lane = LANE_OF(job, trim.job);
	struct search_bounds bounds, dated;
	int error = search_finish(lane->trim.search, &bounds);

	if (lane->trim.dated_search != NULL && search_finish(lane->trim.dated_search, &dated) == 0)
		lane->trim.answer.dated_limit = dated.lower;
	if (lane->trim.answer.outcome != MESSAGE_TRIM_DONE)
		finish_trim(lane, (enum message_trim_outcome)lane->trim.answer.outcome, 0);
	else if (error != 0)
		finish_trim(lane, MESSAGE_TRIM_ERROR, error);
	else
		set_limit(lane, bounds.lower);
	lane_wake(lane, JOB(RETIRE));
}

static void
start_search(struct lane *lane, int64_t time_ms)
{
	int64_t lowest_ms = steps_find_lowest_reading(time_ms);

	lane->trim.search = search_begin(lane->log, lowest_ms);
	if (lane->trim.search == NULL) {
		finish_trim(lane, MESSAGE_TRIM_ERROR, errno);
		return;
	}
	if (lowest_ms < time_ms)
		lane->trim.dated_search = search_begin(lane->log, time_ms);
	lane->trim.phase = TRIM_SEARCHING;
	lane->trim.job = (struct job){ run_search, finish_search, NULL };
	jobs_submit_read(lane->worker->jobs, &lane->trim.job);
}

void
trim_begin(struct lane *lane, const struct message_trim *request, struct channel *channel)
{
	struct message_trimmed *answer = &lane->trim.answer;

	lane->trim = (struct trim){ .apply = request->apply != 0, .all = request->kind == MESSAGE_TRIM_ALL, .channel = channel,
		.answer.partition = lane->number };
	if (find_obstacle(lane) != MESSAGE_TRIM_DONE) {
		finish_trim(lane, find_obstacle(lane), 0);
		return;
	}
	answer->old_start = answer->new_start = partition_log_start(lane->log);
	answer->end = partition_log_end(lane->log);
	if (request->kind == MESSAGE_TRIM_TIME)
		start_search(lane, request->before);
	else if (request->kind == MESSAGE_TRIM_OFFSET && request->before > answer->end)
		finish_trim(lane, MESSAGE_TRIM_BEYOND_END, 0);
	else
		set_limit(lane, request->kind == MESSAGE_TRIM_ALL ? answer->end : request->before);
	lane_wake(lane, JOB(RETIRE));
}

static bool
needs_seal(const struct lane *lane)
{
	return partition_plan_trim(lane->log, lane->trim.answer.limit).seals;
}

static void
seal_active(struct lane *lane)
{
	/* With --all, wait for a running append and remove its records too; otherwise they would keep the active segment. */
	if (lane->trim.all && lane->append_batches > 0)
		return;
	if (lane->trim.all)
		lane->trim.answer.limit = partition_log_end(lane->log);
	if (needs_seal(lane) && lane_writable(lane)) {
		if (!rules_may_start(lane, JOB_AGE_ROLL))
			return;
		rolling_start(lane, false);
	}
	lane->trim.phase = TRIM_ROLLING;
	lane_wake(lane, JOBS_OF_WRITING);
}

static void
raise_start(struct lane *lane)
{
	struct trim *trim = &lane->trim;
	struct message_trimmed *answer = &trim->answer;
	int64_t bytes = partition_size_bytes(lane->log), segments = partition_trim(lane->log, answer->limit);

	if (segments == -1) {
		finish_trim(lane, MESSAGE_TRIM_ERROR, errno);
		return;
	}
	lane_publish(lane);
	fetch_wake_below(lane, partition_log_start(lane->log));
	/* Retention may have passed the limit meanwhile. */
	answer->new_start = MAX(answer->old_start, MIN(partition_log_start(lane->log), answer->limit));
	answer->segments += segments;
	answer->bytes += bytes - partition_size_bytes(lane->log);
	trim->freed = segments > 0;
	trim->remove_error = 0;
	trim->phase = TRIM_REMOVING;
	lane->remove_ns = lane->worker->now_ns;
	lane_wake(lane, JOB(RETIRE));
}

static void
await_removal(struct lane *lane)
{
	struct trim *trim = &lane->trim;

	if (partition_has_files_below(lane->log, trim->answer.new_start)) {
		if (trim->remove_error != 0 || !partition_may_unlink(lane->log))
			finish_trim(lane, MESSAGE_TRIM_NOT_REMOVED, trim->remove_error != 0 ? trim->remove_error : EIO);
	} else if (trim->all ? trim->answer.new_start == trim->answer.limit : !needs_seal(lane)) {
		journaling_request_wipe(lane->worker);
		trim->until_ns = lane->worker->now_ns + SWEEP_S * (int64_t)CLOCK_NS_PER_S;
		trim->phase = TRIM_WIPING;
	} else if (trim->freed) {
		trim->until_ns = lane->worker->now_ns + REOPEN_S * (int64_t)CLOCK_NS_PER_S;
		trim->phase = TRIM_REOPENING;
		lane_wake(lane, JOB(RETIRE));
	} else {
		finish_trim(lane, MESSAGE_TRIM_NOT_SEALED, lane_writable(lane) ? trim->roll_error : ENOSPC);
	}
}

/* Another worker or a person may have removed it. */
static bool
has_kept_journal(const struct worker *worker)
{
	const struct journal_set *set = &worker->inherited;

	for (size_t i = 0; i < set->file_count; i++)
		if (set->files[i].is_needed && faccessat(worker->data_fd, set->files[i].name, F_OK, 0) == 0)
			return true;
	return worker->undeleted_journal[0] != '\0' && faccessat(worker->data_fd, worker->undeleted_journal, F_OK, 0) == 0;
}

/* On a full disk that journal stays only until a trim has freed the space for its replay. */
static bool
keeps_inherited_journal(const struct worker *worker)
{
	if (!has_kept_journal(worker))
		return false;
	for (const struct lane *lane = worker->lanes; lane < worker->lanes + worker->lane_count; lane++)
		if (lane->log != NULL && partition_awaits_space(lane->log))
			return false;
	return true;
}

/* Returns true also if data_dir cannot be listed. */
static bool
find_damaged_journal(int data_fd)
{
	int fd = openat(data_fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	DIR *dir = fd == -1 ? NULL : fdopendir(fd);
	bool found = false;

	if (dir == NULL) {
		if (fd != -1)
			close(fd);
		return true;
	}
	for (const struct dirent *entry; !found && (entry = readdir(dir)) != NULL;)
		found = fnmatch("worker-*.journal" REPLAY_DAMAGED_SUFFIX, entry->d_name, 0) == 0;
	closedir(dir);
	return found;
}

/* Any earlier worker may have set one aside. The trims that end in one loop turn share a listing. */
static bool
has_damaged_journal(struct worker *worker)
{
	static int64_t listed_ns = -1;
	static bool found;

	if (listed_ns != worker->now_ns) {
		listed_ns = worker->now_ns;
		worker_begin_disk_call(worker);
		found = find_damaged_journal(worker->data_fd);
		worker_end_disk_call(worker);
	}
	return found;
}

static void
await_wipe(struct lane *lane)
{
	struct worker *worker = lane->worker;
	int error = journaling_check_wipe(worker);
	bool is_kept;

	if (error == EINPROGRESS)
		return;
	is_kept = keeps_inherited_journal(worker);
	if (error != 0 || has_damaged_journal(worker) || (is_kept && !lane_awaits_sweep(worker)))
		finish_trim(lane, MESSAGE_TRIM_NOT_WIPED, 0);
	else if (!is_kept)
		finish_trim(lane, MESSAGE_TRIM_DONE, 0);
	else if (worker->now_ns >= lane->trim.until_ns)
		finish_trim(lane, MESSAGE_TRIM_NOT_SWEPT, 0);
}

void
trim_step(struct lane *lane)
{
	struct trim *trim = &lane->trim;
	enum message_trim_outcome obstacle = find_obstacle(lane);

	if (obstacle != MESSAGE_TRIM_DONE && trim->phase == TRIM_SEARCHING)
		trim->answer.outcome = (int32_t)obstacle;
	else if (obstacle != MESSAGE_TRIM_DONE)
		finish_trim(lane, obstacle, 0);
	/* Wait while the log is reopened: the new log is built from the present files and log start. */
	if (lane->opening || lane->opened != NULL)
		return;
	if (trim->phase == TRIM_REOPENING && (lane_writable(lane) || lane->worker->now_ns >= trim->until_ns))
		trim->phase = TRIM_SEALING;
	if (trim->phase == TRIM_SEALING)
		seal_active(lane);
	if (trim->phase == TRIM_ROLLING && lane->roll == NULL)
		raise_start(lane);
	if (trim->phase == TRIM_REMOVING)
		await_removal(lane);
	if (trim->phase == TRIM_WIPING)
		await_wipe(lane);
}
