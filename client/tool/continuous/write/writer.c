/*
 * `logbroker backup --continuous`: schedules the rounds, and decides when a new folder begins.
 *
 * The functions return an enum tool_exit. TOOL_USAGE and TOOL_RANGE end the program; after any other error, the next round tries
 * again. TOOL_PARTLY means that the backup is late.
 */
#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/param.h>

#include "client/tool/continuous/write/bulletin.h"
#include "client/tool/continuous/write/expiry.h"
#include "client/tool/continuous/rclone.h"
#include "client/tool/continuous/write/round.h"
#include "client/tool/continuous/write/upload.h"
#include "client/tool/cli/verb.h"
#include "common/clock.h"

#define NO_EVENT BACKUP_PROBLEM_COUNT

enum { PATIENCE_MS = 60000, WEEK_MS = 7 * STATE_DAY_MS, DAMAGE_PAUSE_ROUNDS = 60, LAST_ROUNDS = 3 };
/* A broker that starts at the same time gets this long, before its absence is logged. */
enum { QUIET_MS = 30000 };
/* The writer looks for a new broker this often, and for the end of its start or stop. */
enum { LOOK_MS = 1000, NAP_MS = 50 };
/* After --timeout, the last upload and the audit get this long. With the default, that fits the 120 s of the unit. */
enum { STOP_GRACE_MS = 50000 };

/* See find_stage. */
enum stage { STARTING, AFTER_STOP, ENDING, RUNNING };

/* Each action first sends a pending piece. */
enum action {
	COPY,	/* make a round, which reports a missing broker */
	SKIP,	/* the broker's absence is no fault, and there is nothing new to copy */
	AUDIT,	/* only check that the destination has all pieces */
};

/*
 * What a round does in each state of the broker. While RUNNING, the writer copies without a look at the broker. It exits with 0
 * only if the last round succeeds, and the broker is in the same `is_final` state before and after it.
 */
static const struct {
	enum action actions[RUNNING];
	bool is_final;
} states[WATCH_STATES] = {
	/*                         STARTING AFTER_STOP ENDING */
	[WATCH_READY]        = { { COPY,    COPY,      COPY  }, true },
	[WATCH_CHANGING]     = { { SKIP,    COPY,      COPY  }, false },
	[WATCH_FAILING]      = { { COPY,    COPY,      COPY  }, false },
	[WATCH_UNMET]        = { { SKIP,    COPY,      COPY  }, false },
	[WATCH_CRASHED]      = { { COPY,    COPY,      COPY  }, false },
	[WATCH_STOPPED]      = { { COPY,    COPY,      COPY  }, true },
	[WATCH_COPIED]       = { { SKIP,    SKIP,      AUDIT }, true },
	[WATCH_COPIED_LATE]  = { { SKIP,    SKIP,      SKIP  }, false },
	[WATCH_ALTERED]      = { { COPY,    COPY,      COPY  }, false },
	[WATCH_MOVED]        = { { COPY,    COPY,      COPY  }, false },
	[WATCH_COPIED_MOVED] = { { SKIP,    SKIP,      SKIP  }, false },
};

/* Times are those of state_now_ms. */
struct writer {
	const struct options *options;
	struct state state;
	struct upload upload;
	struct round round;
	struct expiry expiry;
	struct trouble broker, disk;
	int64_t log_bytes;
	int64_t good_ms;		/* the same moment as state.good_wall_ms */
	int64_t point_due_ms;		/* from then on, a round without a change sends a point */
	int64_t patience_end_ms;	/* INT64_MAX: no log holds the points back */
	int64_t next_pause_end_ms;
	int64_t quiet_end_ms;
	int64_t stop_ms;		/* the last round begins no piece after this; 0: it is not the last round */
	int64_t announced_folder;	/* the number of the last one that was logged as up to date; 0: it was late since */
	int64_t gone_folder;		/* the number of the last one that was logged for a log that is gone */
	int64_t shrunk_folder;		/* the number of the last one that had too many partitions of a topic */
	char *lacks, *next_lacks, *notices;	/* the lines that were logged last */
	size_t late_logs;		/* in the leading folder's last round */
	bool is_next_late;		/* the next folder lacks records or files */
	bool cannot_read_data;		/* the broker answers, but the writer cannot open its directory */
	bool next_has_waited;
};

static int64_t
read_clock(const struct writer *w)
{
	return state_now_ms(&w->state);
}

static enum stage
find_stage(const struct writer *w)
{
	if (w->stop_ms != 0)
		return ENDING;
	if (watch_has_stop(&w->round.watch))
		return AFTER_STOP;
	return !watch_has_answer(&w->round.watch) && read_clock(w) < w->quiet_end_ms ? STARTING : RUNNING;
}

/* Returns the folder that gets the points. */
static struct series *
find_leader(struct writer *w)
{
	return w->state.current.is_broken ? &w->state.next : &w->state.current;
}

static bool
has_extra_partitions(const struct writer *w)
{
	return w->shrunk_folder == w->state.current.folder.number;
}

/* ---- reports for the broker ---- */

static struct bulletin
list_problems(const struct writer *w)
{
	const struct series *current = &w->state.current;
	struct bulletin bulletin = { .age_ms = -1, .problems = {
		[BACKUP_STATE_DISK] = w->disk.is_on,
		[BACKUP_DATA_DIR] = w->cannot_read_data,
		[BACKUP_PARTITION] = w->late_logs > 0 && !current->is_kept,
		[BACKUP_FILES] = round_lacks_files(&w->round),
		[BACKUP_RIVAL] = w->upload.has_rival,
		[BACKUP_NEW_COPY] = current->is_broken || current->is_kept || has_extra_partitions(w),
		[BACKUP_UNREADABLE] = w->upload.is_unreadable,
		[BACKUP_FOLDER_WAITS] = w->state.next.folder.number > 0 && w->is_next_late,
	} };

	bulletin.problems[w->upload.cause] |= w->upload.outage.is_on;
	return bulletin;
}

/*
 * `event` is one more problem, or NO_EVENT. A full copy shows its progress instead of a backlog. A writer that was refused says
 * nothing of the age, because the right one may be running.
 */
static void
send_report(struct writer *w, enum backup_problem event)
{
	const struct series *leader = find_leader(w);
	struct bulletin bulletin = list_problems(w);

	if (w->options->no_report || (w->broker.is_on && !w->cannot_read_data))
		return;
	if (event != BACKUP_MISMATCH && w->state.good_wall_ms != -1)
		bulletin.age_ms = read_clock(w) - w->good_ms;
	if (event != BACKUP_MISMATCH && leader->first_point_ms == -1) {
		bulletin.copied_bytes = MIN(leader->carried_bytes, w->log_bytes);
		bulletin.total_bytes = w->log_bytes;
	}
	if (event != NO_EVENT)
		bulletin.problems[event] = event != BACKUP_BEHIND || bulletin.total_bytes == 0;
	bulletin_send(&bulletin, w->options);
}

/* ---- pieces ---- */

/* Returns true if the points may still wait for an unavailable log. */
static bool
is_patient(const struct writer *w)
{
	return find_stage(w) == RUNNING && read_clock(w) < w->patience_end_ms;
}

static bool
is_waiting(const struct writer *w)
{
	return w->patience_end_ms != INT64_MAX;
}

static void
note_waiting(struct writer *w, bool must_wait)
{
	w->patience_end_ms = must_wait ? MIN(w->patience_end_ms, read_clock(w) + PATIENCE_MS) : INT64_MAX;
}

static int
send_piece(struct writer *w, struct series *series, struct round_piece *piece)
{
	struct tool_reason reason = {};
	int result;

	piece->limit_bytes = w->upload.piece_bytes;
	result = round_make_piece(&w->round, &w->state, series, piece, &reason);
	trouble_log_reason(&w->disk, &reason);
	if (result == TOOL_DONE)
		trouble_log_lines("", piece->missed, NULL);
	free(piece->missed);
	if (result == TOOL_DONE && !series->is_pending)
		return result;
	if (trouble_end_attempt(&w->disk, result) != TOOL_DONE)
		return result;
	if (piece->kind != LABEL_PART)
		w->point_due_ms = read_clock(w) + STATE_HOUR_MS;
	return upload_settle(&w->upload);
}

/* ---- the next folder ---- */

static void
begin_next(struct writer *w)
{
	state_begin_next(&w->state);
	w->next_pause_end_ms = 0;
	free(w->next_lacks);
	w->next_lacks = NULL;
	w->is_next_late = false;
	tool_say("beginning a full copy in the new folder %s", label_format(&w->state.next.folder).text);
}

static bool
is_next_due(const struct writer *w)
{
	const struct series *current = &w->state.current;
	int64_t age_ms = read_clock(w) - current->first_point_ms;

	if (w->state.next.folder.number > 0)
		return false;
	return age_ms >= MIN(WEEK_MS, w->options->keep_ms) || (age_ms >= STATE_DAY_MS && current->carried_bytes > 2 * w->log_bytes);
}

/* Sends one piece of the next folder. Returns true if it has more to send in this round. */
static bool
advance_next(struct writer *w)
{
	struct round_piece piece = { .is_patient = is_patient(w), .waits_for_trim = !w->next_has_waited,
		.may_lack_files = w->state.current.is_kept };
	bool is_sent;

	if (w->state.next.folder.number == 0 || w->upload.has_rival || read_clock(w) < w->next_pause_end_ms)
		return false;
	is_sent = send_piece(w, &w->state.next, &piece) == TOOL_DONE;
	if (is_sent && piece.has_other_log && w->state.next.folder.number > 0) {
		state_retire(&w->state, &w->state.next);
	} else if (is_sent && !piece.is_full) {
		w->next_has_waited = piece.must_wait;
		w->is_next_late = piece.late_logs > 0 || round_lacks_files(&w->round);
		trouble_log_changes("the new folder waits, and the current one stays: ", piece.lacks, &w->next_lacks);
		if (piece.kind == LABEL_PART && !(piece.must_wait && piece.is_patient))
			w->next_pause_end_ms = read_clock(w) + (int64_t)DAMAGE_PAUSE_ROUNDS * w->options->every_ms;
	}
	free(piece.lacks);
	return is_sent && piece.is_full;
}

/*
 * Begins a folder or deletes one, if the current one is whole and not late. A deletion does not wait for the end of an outage,
 * because a full destination needs its room.
 */
static void
renew_folders(struct writer *w, bool was_good_round)
{
	const struct series *current = &w->state.current;
	bool only_upload_fails = w->upload.outage.is_on && current->last.kind != LABEL_LATE && !current->is_broken;
	bool must_delete = (was_good_round || only_upload_fails) && expiry_choose(&w->expiry, &w->state, w->options->keep_ms);
	bool must_begin = was_good_round && is_next_due(w);

	if ((!must_delete && !must_begin) || !upload_is_whole(&w->upload))
		return;
	if (must_delete)
		expiry_start(&w->expiry, &w->state, &w->upload.remote);
	if (must_begin)
		begin_next(w);
}

/* ---- a round ---- */

static void
keep_current(struct writer *w)
{
	tool_say("some logs do not continue their copies, as after a repair. The folder %s in %s keeps the old records, and does "
	    "not expire; delete it yourself when you no longer need them", label_format(&w->state.current.folder).text,
	    w->upload.remote.name);
	w->state.current.is_kept = true;
	w->next_pause_end_ms = 0;
}

static void
note_gone_log(struct writer *w, const struct round_census *census)
{
	const struct series *current = &w->state.current;

	if (w->gone_folder != current->folder.number && !current->is_kept)
		tool_say("%s%s was removed or excluded, so a new folder begins without it. Its last copy is in the folder %s, "
		    "which expires on %.10s at the earliest", census->has_shrunk ? "late: " : "", census->gone,
		    label_format(&current->folder).text, label_format_time(clock_wall_ms() + w->options->keep_ms).text);
	w->gone_folder = current->folder.number;
}

/* A broker has no identity of its own. It is the same one if one of its logs continues the copy. */
static int
check_logs(struct writer *w)
{
	const struct series *current = &w->state.current;
	const struct round_census census = round_compare(&w->round, current);
	bool is_unknown = census.copied > 0 && census.continued == 0;

	w->log_bytes = census.log_bytes;
	if (is_unknown && census.unavailable == 0) {
		tool_say("no log in %s continues its copy in %s: the logs are new, restored or repaired; nothing was changed. "
		    "If the records are lost, run logbroker restore first. After a restore or repair, name a new destination and "
		    "a new --state", w->round.data.path, w->upload.remote.name);
		return TOOL_RANGE;
	}
	if (is_unknown && read_clock(w) < w->patience_end_ms) {
		note_waiting(w, true);
		w->late_logs = census.unavailable;
		trouble_log_changes("late: ", "the partitions are closed or unreadable, or their last records are only in a "
		    "worker journal; see logbroker status\n", &w->lacks);
		return TOOL_BUSY;
	}
	if (census.other > 0 && !current->is_kept)
		keep_current(w);
	if (census.gone != NULL)
		note_gone_log(w, &census);
	w->shrunk_folder = census.has_shrunk ? current->folder.number : 0;
	if ((current->is_kept || current->is_broken || census.gone != NULL) && w->state.next.folder.number == 0)
		begin_next(w);
	return TOOL_DONE;
}

/* Refuses a state or a destination inside `directory`. */
static int
check_outside(const struct writer *w, const char *directory, const char *role)
{
	const char *paths[] = { w->options->state, w->upload.remote.rclone == NULL ? w->upload.remote.name : NULL };

	for (size_t i = 0; i < sizeof(paths) / sizeof(paths[0]); i++) {
		if (paths[i] != NULL && paths[i] != directory && folder_is_inside(paths[i], directory)) {
			tool_say("%s is inside %s %s; choose a place outside it", paths[i], role, directory);
			return TOOL_USAGE;
		}
	}
	return TOOL_DONE;
}

/* run_last_round looks at the broker itself. */
static bool
must_skip_round(const struct writer *w)
{
	enum stage stage = find_stage(w);

	return stage != RUNNING && stage != ENDING && states[watch_look(&w->round.watch).state].actions[stage] == SKIP;
}

static int
begin_round(struct writer *w)
{
	struct tool_reason reason = {};
	bool is_from_markers;
	int result;

	if (must_skip_round(w))
		return TOOL_UNREACHABLE;
	result = round_begin(&w->round, &reason);
	trouble_log_reason(&w->broker, &reason);
	w->cannot_read_data = result == TOOL_INTERNAL;
	/* A round from markers does not end the broker's outage. */
	is_from_markers = result == TOOL_DONE && watch_has_stop(&w->round.watch);
	if (!is_from_markers && result != TOOL_USAGE)
		trouble_end_attempt(&w->broker, result);
	if (result != TOOL_DONE) {
		note_waiting(w, false);
		return result;
	}
	trouble_log_changes("", w->round.notices, &w->notices);
	result = check_outside(w, w->round.data.path, "the data directory");
	return result == TOOL_DONE ? check_logs(w) : result;
}

static struct label_text
format_broker_stop(const struct writer *w)
{
	return label_format_time(w->round.watch.stop.wall_ns / CLOCK_NS_PER_MS);
}

struct exception_text {
	char text[128];
};

/* Returns the words that go before "the backup has all records". */
static struct exception_text
format_exception(const struct writer *w)
{
	struct exception_text exception = { "" };
	int64_t missed = w->state.missed_records;

	if (missed > 0)
		snprintf(exception.text, sizeof(exception.text), "except for %" PRId64 " record%s that retention or trim removed "
		    "first, ", missed, tool_plural(missed));
	return exception;
}

static void
note_copied_stop(struct writer *w, bool is_whole)
{
	w->round.watch.copy = is_whole ? WATCH_WHOLE_COPY : WATCH_LATE_COPY;
	tool_say("the broker stopped at %s, and %sthe backup %s; it makes no point until a broker has run again",
	    format_broker_stop(w).text, is_whole ? format_exception(w).text : "", is_whole ? "has all its records" : "is late");
}

/*
 * Sends one piece of the leading folder. Sets *has_more if the round needs another. A very short retention can overtake each
 * round, so that never costs two points in a row.
 */
static int
advance_leader(struct writer *w, bool *has_more)
{
	struct round_piece piece = { .is_patient = is_patient(w), .waits_for_trim = !is_waiting(w), .may_lack_records = true,
		.may_lack_files = true, .needs_point = read_clock(w) >= w->point_due_ms };
	int result = send_piece(w, find_leader(w), &piece);
	bool is_restorable = !w->state.current.is_broken && !w->upload.has_rival && !has_extra_partitions(w);
	bool is_whole = piece.kind == LABEL_POINT && is_restorable;

	*has_more = result == TOOL_DONE && piece.is_full && find_leader(w)->folder.number > 0;
	if (result == TOOL_DONE && !piece.is_full) {
		note_waiting(w, piece.must_wait);
		w->late_logs = piece.late_logs;
		trouble_log_changes("late: ", piece.lacks, &w->lacks);
		/* A round whose piece an audit has dropped is repeated. */
		if (find_stage(w) == AFTER_STOP && !w->state.current.is_broken)
			note_copied_stop(w, is_whole);
	}
	free(piece.lacks);
	return result == TOOL_DONE && !is_whole ? TOOL_PARTLY : result;
}

static void
note_good_round(struct writer *w)
{
	const struct label *folder = &w->state.current.folder;

	expiry_note_replaced(&w->state);
	w->state.good_wall_ms = w->round.wall_ms;
	w->good_ms = w->round.began_ns / CLOCK_NS_PER_MS - w->state.origin_ms;
	if (w->announced_folder != folder->number)
		tool_say("the backup in %s is up to date, in the folder %s", w->upload.remote.name, label_format(folder).text);
	w->announced_folder = folder->number;
}

/* A signal ends a long round, so that the last one can take the newest records. */
static bool
may_send_more(const struct writer *w)
{
	if (!tool_stopped() || read_clock(w) < w->stop_ms)
		return true;
	if (find_stage(w) == ENDING)
		tool_say("--timeout has ended the copy; it continues when the broker and the backup run again");
	return false;
}

/* The last round is good only after an audit. */
static int
run_round(struct writer *w)
{
	int result = upload_settle(&w->upload);
	bool has_more;

	if (result == TOOL_DONE)
		result = begin_round(w);
	if (result == TOOL_DONE && w->state.current.last.number == 0 && !w->disk.is_on) {
		tool_say("beginning the first copy in %s", w->upload.remote.name);
		send_report(w, NO_EVENT);
	}
	has_more = result == TOOL_DONE;
	while (has_more) {
		result = advance_leader(w, &has_more);
		has_more = has_more && may_send_more(w);
		if (has_more)
			send_report(w, BACKUP_BEHIND);
	}
	if (result == TOOL_DONE && find_stage(w) == ENDING && !upload_is_whole(&w->upload))
		result = TOOL_PARTLY;
	if (result == TOOL_DONE)
		note_good_round(w);
	else
		w->announced_folder = 0;
	return result;
}

/* ---- between two rounds ---- */

/* The next folder gets at least one piece, so that slow rounds cannot starve it. */
static void
use_pause(struct writer *w, int round_result, int64_t end_ms)
{
	bool may_work = !tool_stopped() && find_stage(w) != AFTER_STOP;
	bool has_more = may_work && (round_result == TOOL_DONE || round_result == TOOL_PARTLY);

	if (may_work)
		renew_folders(w, round_result == TOOL_DONE);
	while (has_more && !tool_stopped() && !w->state.current.is_broken)
		has_more = advance_next(w) && read_clock(w) < end_ms;
	folder_close(&w->round.data);
}

/* Ends early for a broker that has started. */
static void
sleep_until(struct writer *w, int64_t end_ms)
{
	struct pollfd stop = { .fd = tool_stop_fd(), .events = POLLIN };

	for (int64_t left_ms; !tool_stopped() && (left_ms = end_ms - read_clock(w)) > 0;) {
		poll(&stop, 1, (int)MIN(left_ms, LOOK_MS));
		if (watch_notice_start(&w->round.watch))
			return;
	}
}

static bool
is_fatal(int result)
{
	return result == TOOL_USAGE || result == TOOL_RANGE;
}

/* ---- the last round ---- */

/* Waits within --timeout until the broker has started or stopped. */
static struct watch_sight
await_broker(const struct writer *w)
{
	struct watch_sight sight;

	while ((sight = watch_look(&w->round.watch)).state == WATCH_CHANGING && read_clock(w) < w->stop_ms)
		poll(NULL, 0, NAP_MS);
	return sight;
}

static int
try_last_round(struct writer *w, enum action action)
{
	int result;

	if (action == COPY)
		return run_round(w);
	result = upload_settle(&w->upload);
	if (result != TOOL_DONE)
		return result;
	return action == AUDIT && upload_is_whole(&w->upload) ? TOOL_DONE : TOOL_PARTLY;
}

/* The destination gets LAST_ROUNDS tries. A broker that has changed gets one more round, even after those and after --timeout. */
static bool
may_repeat_last_round(const struct writer *w, int tries, bool has_broker_changed)
{
	if (w->upload.outage.is_on || w->state.current.is_broken)
		return tries < LAST_ROUNDS && read_clock(w) < w->stop_ms;
	return has_broker_changed && tries <= LAST_ROUNDS;
}

static int
run_last_round(struct writer *w)
{
	struct watch_sight before, after;
	bool has_changed;
	int tries = 0;

	tool_say("sending the last round; a second signal ends it");
	w->stop_ms = read_clock(w) + w->options->timeout_ms;
	after = await_broker(w);
	do {
		int result = try_last_round(w, states[after.state].actions[ENDING]);

		if (is_fatal(result))
			return result;
		before = after;
		if (before.state != WATCH_CHANGING)
			after = await_broker(w);
		has_changed = !watch_is_same_sight(&before, &after);
		if (result == TOOL_DONE && !has_changed && states[after.state].is_final)
			return TOOL_DONE;
	} while (may_repeat_last_round(w, ++tries, has_changed && after.state != WATCH_CHANGING));
	watch_explain(&w->round.watch, after.state);
	return TOOL_PARTLY;
}

/* ---- the program ---- */

static int
run_rounds(struct writer *w)
{
	while (!tool_stopped()) {
		int64_t began_ms = read_clock(w), end_ms = began_ms + w->options->every_ms;
		bool was_starting = find_stage(w) == STARTING;
		int result;

		/* While the destination fails, no round asks the broker for its data directory. */
		watch_notice_start(&w->round.watch);
		result = run_round(w);
		if (is_fatal(result))
			return result;
		send_report(w, NO_EVENT);
		use_pause(w, result, end_ms);
		/* A silent server would hold the last round as long again. */
		if (tool_stopped() && w->upload.outage.is_on && read_clock(w) - began_ms > w->options->timeout_ms)
			return TOOL_PARTLY;
		sleep_until(w, was_starting && !watch_has_answer(&w->round.watch) ? MIN(end_ms, w->quiet_end_ms) : end_ms);
		expiry_collect(&w->expiry, &w->state, false);
	}
	return run_last_round(w);
}

static int
run_writer(struct writer *w)
{
	int64_t age_ms = clock_wall_ms() - w->state.good_wall_ms;
	int result;

	if (age_ms < 0)
		w->state.good_wall_ms = -1;	/* the clock went back, so the age is unknown */
	w->good_ms = read_clock(w) - age_ms;
	w->quiet_end_ms = read_clock(w) + QUIET_MS;
	rclone_limit_stop((int64_t)w->options->timeout_ms + STOP_GRACE_MS);
	result = run_rounds(w);
	if (w->upload.is_refused)
		result = TOOL_RANGE;
	expiry_collect(&w->expiry, &w->state, true);
	if (result != TOOL_USAGE)
		send_report(w, result == TOOL_RANGE ? BACKUP_MISMATCH : BACKUP_STOPPED);
	if (is_fatal(result))
		return result;
	if (w->state.current.last.number > 0)
		state_save(&w->state);	/* for the running time and the age; a failure loses no progress */
	if (result == TOOL_DONE && watch_has_stop(&w->round.watch))
		tool_say("stopped; %sthe backup has all records up to %s, when the broker stopped", format_exception(w).text,
		    format_broker_stop(w).text);
	else if (result == TOOL_DONE)
		tool_say("stopped; %sthe backup has all records up to %s; the broker still runs, so later records are not in the "
		    "backup", format_exception(w).text, label_format_time(w->round.wall_ms).text);
	else
		tool_say("stopped, but the last round is incomplete, so the backup may lack records; see the lines above");
	return result;
}

static int
check_paths(const struct writer *w)
{
	const struct options *options = w->options;
	int result = check_outside(w, options->state, "--state");

	if (result == TOOL_DONE && w->upload.remote.rclone == NULL)
		result = check_outside(w, w->upload.remote.name, "the destination");
	for (int i = 0; result == TOOL_DONE && i < options->checkpoint_count; i++) {
		struct stat st;

		if (stat(options->checkpoints[i], &st) == 0 && !S_ISDIR(st.st_mode)) {
			tool_say("--checkpoint %s is not a directory; keep the file in a directory of its own, and name that",
			    options->checkpoints[i]);
			return TOOL_USAGE;
		}
		result = check_outside(w, options->checkpoints[i], "--checkpoint");
	}
	return result;
}

int
verb_backup_continuous(const struct options *options)
{
	struct writer w = { .options = options, .state.directory.fd = -1,
		.round = { .options = options, .watch.options = options, .data.fd = -1 },
		.broker.subject = "the broker", .disk.subject = "the disk of --state", .patience_end_ms = INT64_MAX };
	int result;

	if (tool_catch_stop() == -1) {
		tool_say("cannot catch signals: %s", tool_explain(errno));
		return TOOL_INTERNAL;
	}
	result = upload_init(&w.upload, &w.state, options->operands[0]);
	if (result == TOOL_DONE)
		result = check_paths(&w);
	if (result == TOOL_DONE)
		result = state_open(&w.state, options->state);
	if (result == TOOL_DONE)
		result = check_outside(&w, options->state, "--state");	/* it may be new */
	if (result == TOOL_DONE)
		result = run_writer(&w);
	round_free(&w.round);
	state_close(&w.state);
	free(w.lacks);
	free(w.next_lacks);
	free(w.notices);
	return result;
}
