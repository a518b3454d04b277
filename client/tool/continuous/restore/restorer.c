/* `logbroker restore` for a continuous backup: chooses a point, and applies the pieces of its folder in batches. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "client/shared/moment.h"
#include "client/tool/backup/inventory.h"
#include "client/tool/backup/summary.h"
#include "client/tool/continuous/download.h"
#include "client/tool/continuous/restore/guard.h"
#include "client/tool/continuous/restore/placing.h"
#include "client/tool/continuous/restore/points.h"
#include "client/tool/continuous/format/positions.h"
#include "client/tool/continuous/restore/rebuild.h"
#include "client/tool/continuous/restore/successor.h"
#include "client/tool/continuous/trouble.h"
#include "client/tool/cli/verb.h"
#include "common/clock.h"

#define SCRATCH_NAME "pieces"

enum { BATCH_BYTES = 256 << 20, PROGRESS_LINE_S = 10 };

struct restorer {
	const struct options *options;
	struct remote remote;
	struct download download;
	struct labels folders;
	struct points_wish wish;
	struct points_plan plan;
	struct label torn;	/* the last piece, if it was left out */
	struct successors successors;
	struct staging staging;
	struct folder positions, batch;
	struct pack_reader reader;
	struct rebuild rebuild;
	struct catalog catalog;
	double done_bytes, total_bytes;
	int64_t progress_ns;	/* of the last line in a log */
};

static const struct label *
get_last_piece(const struct restorer *r)
{
	return &r->plan.pieces.items[r->plan.pieces.count - 1];
}

/* ---- choosing ---- */

static int
parse_wish(const struct options *options, struct points_wish *wish)
{
	struct label piece;

	*wish = (struct points_wish){ .at_ms = -1 };
	if (options->at == NULL)
		return TOOL_DONE;
	if (label_parse(basename(options->at), &piece) && piece.kind != LABEL_FOLDER) {
		wish->piece = piece;
		return TOOL_DONE;
	}
	wish->at_ms = moment_parse(options->at, options->now_ms, MOMENT_EARLIER);
	if (wish->at_ms < 0) {
		tool_say("--at '%s': %s", options->at, moment_explain(wish->at_ms));
		return TOOL_USAGE;
	}
	if (wish->at_ms > options->now_ms)
		tool_say("--at '%s' means %s, which is in the future", options->at, label_format_time(wish->at_ms).text);
	return TOOL_DONE;
}

static int
list_folders(struct restorer *r)
{
	int result;

	r->remote.retries = true;
	result = remote_list(&r->remote, NULL, &r->folders);
	if (result != TOOL_DONE || r->folders.count > 0)
		return result;
	if (remote_is_single_copy(&r->remote))
		tool_say("%s is not a continuous backup; leave out --at, --checkpoint, --list and --positions", r->remote.name);
	else
		tool_say("%s holds no continuous backup; check the path%s", r->remote.name,
		    r->remote.rclone != NULL ? ", and the password and filename_encryption of an encrypted remote" : "");
	return TOOL_USAGE;
}

/* Finds the time of the last point before the piece `number` of the plan's folder, or -1. Replaces the plan. */
static int
find_fallback(struct restorer *r, int64_t number, int64_t *time_ms, struct tool_reason *reason)
{
	const struct remote remote = remote_borrow(&r->remote, reason);
	struct points_wish earlier = { .at_ms = -1 };
	int result;

	do {
		earlier.limit_folder = r->plan.folder.number;
		earlier.limit_piece = number;
		result = points_choose(&remote, &r->folders, &earlier, &r->plan);
		number = r->plan.missing;
	} while (result == TOOL_DONE && number > 0);
	*time_ms = -1;
	if (result == TOOL_DONE && r->plan.pieces.count > 0 && label_is_point(get_last_piece(r)))
		*time_ms = get_last_piece(r)->time_ms;
	return result;
}

static int
report_fallback(struct restorer *r, int64_t number)
{
	int64_t time_ms;
	int result = find_fallback(r, number, &time_ms, nullptr);

	if (time_ms != -1)
		tool_say("nothing was restored; for --at, the latest time that works is %s", label_format_time(time_ms).text);
	else if (result == TOOL_DONE)
		tool_say("nothing was restored, and no earlier time works");
	return TOOL_CORRUPTION;
}

/* In an outage the listing fails too, so no earlier time is offered. */
static void
report_failed_piece(struct restorer *r, const struct label *piece)
{
	struct tool_reason ignored = {};
	int64_t time_ms;

	tool_say("nothing was restored, because the piece %s/%s has not arrived; check the destination, and try again",
	    label_format_group(&r->plan.folder, piece).text, label_format(piece).text);
	find_fallback(r, piece->number, &time_ms, &ignored);
	if (time_ms != -1)
		tool_say("if it never arrives, --at %s is the latest time that does not need it; later records are then lost",
		    label_format_time(time_ms).text);
}

static int
choose_point(struct restorer *r)
{
	int result = points_choose(&r->remote, &r->folders, &r->wish, &r->plan);

	if (result == TOOL_DONE && r->plan.pieces.count == 0 && r->options->at != NULL) {
		tool_say("%s has no point that fits --at; logbroker restore --list shows its times", r->remote.name);
		return TOOL_RANGE;
	}
	if (result == TOOL_DONE && r->plan.pieces.count == 0) {
		tool_say("%s has no whole piece, so nothing was restored; if it is encrypted, name the crypt remote with the "
		    "right password", r->remote.name);
		return TOOL_CORRUPTION;
	}
	if (result != TOOL_DONE || r->plan.missing == 0)
		return result;
	tool_say("piece %" PRId64 " of the folder %s in %s is missing", r->plan.missing, label_format(&r->plan.folder).text,
	    r->remote.name);
	return report_fallback(r, r->plan.missing);
}

/* ---- reading ---- */

static int
drop_batch(struct restorer *r)
{
	folder_close(&r->batch);
	if (folder_remove_tree(r->staging.stage.fd, SCRATCH_NAME) == -1)
		return folder_fail(&r->staging.stage, "remove", SCRATCH_NAME);
	return TOOL_DONE;
}

static int
fetch_batch(struct restorer *r, const struct label *pieces, size_t count)
{
	struct folder scratch = { .fd = -1 };
	int result = drop_batch(r);

	if (result == TOOL_DONE)
		result = folder_open(&scratch, &r->staging.stage, SCRATCH_NAME, O_CREAT);
	if (result == TOOL_DONE)
		result = download_pieces(&r->download, &r->remote, &r->plan.folder, pieces, count, &scratch, &r->batch);
	folder_close(&scratch);
	if (r->download.failed.number > 0)
		report_failed_piece(r, &r->download.failed);
	return result;
}

static bool
is_damage(int error)
{
	return error == EBADMSG || error == ENOENT;
}

/* A writer may have died during its last upload. That piece is read twice, so that no part of it is applied. */
static int
skip_torn_piece(struct restorer *r)
{
	const struct label *last = get_last_piece(r);
	int result;

	if (!r->plan.ends_folder || r->wish.piece.number > 0)
		return TOOL_DONE;
	result = fetch_batch(r, last, 1);
	if (result != TOOL_DONE)
		return result;
	if (pack_read(&r->reader, r->batch.fd, label_format(last).text, NULL, NULL) == 0 || !is_damage(errno))
		return TOOL_DONE;
	tool_say("the last piece, %s, is torn or damaged, and is left out", label_format(last).text);
	r->torn = *last;
	r->wish.limit_folder = r->plan.folder.number;
	r->wish.limit_piece = last->number;
	return choose_point(r);
}

static void
show_progress(struct restorer *r, const struct label *piece)
{
	char line[64];

	snprintf(line, sizeof(line), "restoring piece %" PRId64 " of %zu, %.0f%%", piece->number, r->plan.pieces.count,
	    100 * r->done_bytes / MAX(r->total_bytes, 1));
	tool_show_progress("%s", line);
	if ((clock_now_ns() - r->progress_ns) / CLOCK_NS_PER_S >= PROGRESS_LINE_S) {
		r->progress_ns = clock_now_ns();
		if (!isatty(STDERR_FILENO))
			tool_say("%s", line);
	}
}

static int
apply_piece(struct restorer *r, const struct label *piece)
{
	const struct label_text name = label_format(piece);
	int error;

	show_progress(r, piece);
	r->done_bytes += (double)piece->bytes;
	if (rebuild_apply(&r->rebuild, &r->reader, r->batch.fd, name.text) == 0)
		return TOOL_DONE;
	error = errno;
	if (r->rebuild.write_failed)
		return folder_fail(&r->staging.data, "write to", "");
	if (error == EPROTONOSUPPORT) {
		tool_say("a newer version of logbroker wrote the piece %s; restore with that version", name.text);
		return TOOL_CORRUPTION;
	}
	if (!is_damage(error) && error != EIO)
		return folder_fail(&r->batch, "read", name.text);
	tool_say("the piece %s/%s in %s is damaged or unreadable", label_format_group(&r->plan.folder, piece).text, name.text,
	    r->remote.name);
	report_fallback(r, piece->number);
	if (error == ENOENT && r->remote.rclone != NULL)
		tool_say("first check the remote's password: with a wrong one, good pieces look damaged");
	return TOOL_CORRUPTION;
}

/* A batch ends with its group. */
static size_t
count_batch(const struct label *pieces, size_t left)
{
	double bytes = (double)pieces[0].bytes;
	size_t count = 1;

	for (; count < left && pieces[count].number % LABEL_GROUP_PIECES != 0; count++) {
		bytes += (double)pieces[count].bytes;
		if (bytes > BATCH_BYTES)
			break;
	}
	return count;
}

static int
apply_pieces(struct restorer *r)
{
	const struct labels *pieces = &r->plan.pieces;
	int result = TOOL_DONE;

	for (size_t i = 0; i < pieces->count; i++)
		r->total_bytes += (double)pieces->items[i].bytes;
	for (size_t i = 0, batch_end = 0; result == TOOL_DONE && i < pieces->count; i++) {
		if (i == batch_end) {
			batch_end += count_batch(&pieces->items[i], pieces->count - i);
			show_progress(r, &pieces->items[i]);
			result = fetch_batch(r, &pieces->items[i], batch_end - i);
		}
		if (result == TOOL_DONE)
			result = apply_piece(r, &pieces->items[i]);
	}
	return result == TOOL_DONE ? drop_batch(r) : result;
}

/* ---- writing ---- */

/* All may enter it, as they may enter the directories that it stands for. */
static int
open_positions(struct restorer *r)
{
	const char *path = r->options->positions;

	if (folder_is_inside(path, r->staging.data.path)) {
		tool_say("--positions %s is inside the data directory; choose a place outside it", path);
		return TOOL_USAGE;
	}
	mkdir(path, 0755);
	if (folder_open(&r->positions, NULL, path, O_CREAT) != TOOL_DONE)
		return TOOL_INTERNAL;
	return inventory_check(inventory_select(&r->staging.stage, &r->positions),
	    "; --positions must be a new or empty directory");
}

static int
check_consumers(const struct restorer *r)
{
	int result = TOOL_DONE;

	for (int i = 0; result == TOOL_DONE && i < r->options->checkpoint_count; i++)
		result = placing_check_directory(r->options->checkpoints[i], r->options->operands[1]);
	return result;
}

/* An unfinished copy may have positions beyond its records. A consumer may have started during the download. */
static int
check_saved_positions(const struct restorer *r)
{
	static const struct fileset none;
	const struct fileset *set = label_is_point(get_last_piece(r)) ? &r->rebuild.files : &none;
	int result = TOOL_DONE;

	for (int i = 0; result == TOOL_DONE && i < r->options->checkpoint_count; i++)
		result = placing_check_saved(set, r->options->checkpoints[i]);
	return result == TOOL_DONE ? check_consumers(r) : result;
}

static int
build_logs(struct restorer *r)
{
	const struct label_text last = label_format(get_last_piece(r));
	int result = TOOL_DONE;

	if (rebuild_is_kept(&r->rebuild, last.text))
		return rebuild_resume(&r->rebuild, &r->reader, &r->catalog, last.text);
	if (rebuild_is_kept(&r->rebuild, NULL))
		result = rebuild_release(&r->rebuild) == TOOL_DONE ? staging_begin(&r->staging, NULL) : TOOL_INTERNAL;
	if (result == TOOL_DONE)
		result = apply_pieces(r);
	return result == TOOL_DONE ? rebuild_finish(&r->rebuild, &r->catalog) : result;
}

/* Any piece may add a consumer, so a wrong --checkpoint shows only after the last one. */
static void
keep_records(struct restorer *r)
{
	const struct label_text last = label_format(get_last_piece(r));

	if (rebuild_keep(&r->rebuild, &r->catalog, last.text) == TOOL_DONE)
		tool_say("the records wait in %s, so the next restore of this point (--at %s) does not fetch them again",
		    r->staging.stage.path, last.text);
}

/* A failure removes the stage unless it is kept, so that the user can try another time at once. */
static int
fill_stage(struct restorer *r)
{
	int result = TOOL_DONE;

	if (r->options->at == NULL)
		result = successor_search(&r->successors, &r->remote, &r->plan, &r->staging.stage);
	if (result == TOOL_DONE && !rebuild_is_kept(&r->rebuild, label_format(get_last_piece(r)).text))
		result = skip_torn_piece(r);
	if (result == TOOL_DONE)
		result = build_logs(r);
	if (result == TOOL_DONE)
		result = successor_check_logs(&r->successors, &r->remote, &r->rebuild);
	if (result == TOOL_DONE) {
		result = check_saved_positions(r);
		if (result != TOOL_DONE)
			keep_records(r);
	}
	if (result != TOOL_DONE && !rebuild_is_kept(&r->rebuild, NULL))
		staging_cancel(&r->staging);
	return result;
}

static int
write_positions(const struct restorer *r)
{
	const struct fileset *set = &r->rebuild.files;
	struct inventory inventory = inventory_select(&r->staging.stage, &r->positions);

	if (inventory_begin(&inventory) != TOOL_DONE)
		return TOOL_INTERNAL;
	for (size_t i = 0; i < set->count; i++)
		if (set->files[i].path[0] == '/')
			inventory_add(&inventory, "", set->files[i].path + 1);
	return inventory_end(&inventory) == TOOL_DONE ? positions_write(set, NULL, &r->positions) : TOOL_INTERNAL;
}

static void
report_positions(const struct restorer *r)
{
	const struct options *options = r->options;
	const struct fileset *files = &r->rebuild.files;
	bool has_positions = files->count > 0 && files->files[0].path[0] == '/';

	if (options->positions != NULL) {
		if (!has_positions && r->rebuild.lacks == NULL)
			tool_say("the backup has no consumers' positions; its writer needs --checkpoint DIR for each consumer");
	} else if (has_positions && options->checkpoint_count == 0) {
		tool_say("the backup also has consumers' positions, which only --positions DIR restores, or --checkpoint DIR");
	} else if (placing_report_others(files, options->checkpoints, options->checkpoint_count)) {
		tool_say("before such a consumer starts, get its position: restore into a spare directory with --at %s, and with "
		    "its --checkpoint or with --positions DIR", label_format(get_last_piece(r)).text);
	}
}

/* Returns true if a later point would have been restored, but for a faulty piece. */
static bool
report_lost_piece(const struct restorer *r)
{
	if (r->torn.number > 0)
		tool_say("the later records up to %s are missing, because their piece is torn or damaged",
		    label_format_time(r->torn.time_ms).text);
	if (r->plan.missing_later > 0)
		tool_say("later records may be missing: piece %" PRId64 " of the folder %s is gone, and may have been a point "
		    "closer to --at", r->plan.missing_later, label_format(&r->plan.folder).text);
	return r->torn.number > 0 || r->plan.missing_later > 0;
}

static int
report_result(const struct restorer *r)
{
	const struct label *last = get_last_piece(r);
	int result = summary_print(&r->catalog, r->options->output);

	if (result == TOOL_DONE)
		result = summary_print_positions(&r->catalog);
	trouble_log_lines("the writer noted: ", r->rebuild.notices, NULL);
	trouble_log_lines("late: ", r->rebuild.lacks, NULL);
	staging_report_owner(&r->staging);
	if (!label_is_point(last)) {
		tool_say("restored an unfinished copy that has no point: records are missing, and no positions were restored");
		return TOOL_PARTLY;
	}
	report_positions(r);
	tool_say("restored the point of %s", label_format_time(last->time_ms).text);
	if (report_lost_piece(r))
		result = TOOL_PARTLY;
	if (last->kind == LABEL_POINT)
		return result;
	tool_say("its late parts are older or missing, so a position may be beyond a partition's end; "
	    "logbroker restore --list shows the complete points");
	return TOOL_PARTLY;
}

static int
restore_point(struct restorer *r)
{
	int result = check_consumers(r);

	umask(022);
	if (result == TOOL_DONE)
		result = choose_point(r);
	if (result == TOOL_DONE)
		result = staging_open(&r->staging, r->options->operands[1]);
	if (result == TOOL_DONE && r->options->positions != NULL)
		result = open_positions(r);
	if (result == TOOL_DONE && !rebuild_is_kept(&r->rebuild, NULL))
		result = staging_begin(&r->staging, r->positions.fd != -1 ? &r->positions : NULL);
	if (result == TOOL_DONE)
		result = fill_stage(r);
	if (result == TOOL_DONE && r->positions.fd != -1 && label_is_point(get_last_piece(r)))
		result = write_positions(r);
	for (int i = 0; result == TOOL_DONE && i < r->options->checkpoint_count; i++)
		result = placing_restore(&r->rebuild.files, r->options->checkpoints[i]);
	if (result == TOOL_DONE)
		result = staging_publish(&r->staging, &r->catalog);
	if (result == TOOL_DONE)
		result = folder_check_path(&r->staging.data);
	return result == TOOL_DONE ? report_result(r) : result;
}

static int
run_restorer(const struct options *options)
{
	struct restorer r = { .options = options, .staging = { .data.fd = -1, .stage.fd = -1 }, .positions.fd = -1, .batch.fd = -1,
		.rebuild = { .staging = &r.staging, .directory.fd = -1 }, .progress_ns = clock_now_ns() };
	int result = parse_wish(options, &r.wish);

	if (result == TOOL_DONE)
		result = remote_init(&r.remote, options->operands[0]);
	if (result == TOOL_DONE)
		result = list_folders(&r);
	if (result == TOOL_DONE)
		result = options->list ? points_print(&r.remote, &r.folders, options->output) : restore_point(&r);
	successor_free(&r.successors);
	catalog_free(&r.catalog);
	rebuild_free(&r.rebuild);
	pack_free_reader(&r.reader);
	folder_close(&r.batch);
	folder_close(&r.positions);
	staging_close(&r.staging);
	free(r.plan.pieces.items);
	free(r.folders.items);
	return result;
}

int
verb_restore_continuous(const struct options *options)
{
	int result = options->guard ? guard_check(options->operands[0], options->operands[1]) : run_restorer(options);

	return result == TOOL_REFUSED ? TOOL_UNREACHABLE : result;
}
