/* See points.h. It holds the names of at most two folders at a time. */
#include "client/tool/continuous/restore/points.h"

#include <inttypes.h>
#include <stdlib.h>
#include <unistd.h>

#include "client/shared/output.h"
#include "client/shared/tool.h"
#include "common/array.h"

/* Returns the lowest number that no piece has. */
static int64_t
find_gap(const struct labels *pieces)
{
	int64_t wanted = 1;

	for (size_t i = 0; i < pieces->count && pieces->items[i].number <= wanted; i++)
		wanted = pieces->items[i].number + 1;
	return wanted;
}

static const struct label *
find_predecessor(const struct labels *pieces, const struct label *piece)
{
	return label_find(pieces, &(struct label){ .number = piece->number - 1, .random = piece->previous });
}

/* ---- two writers ---- */

/* Returns the lowest number from `from` on that two labels have, or INT64_MAX. */
static int64_t
find_twins(const struct labels *labels, int64_t from)
{
	for (size_t i = 1; i < labels->count; i++)
		if (labels->items[i].number >= from && labels->items[i].number == labels->items[i - 1].number)
			return labels->items[i].number;
	return INT64_MAX;
}

static bool
has_successor(const struct labels *pieces, size_t at)
{
	const struct label *piece = &pieces->items[at];

	for (size_t i = at + 1; i < pieces->count && pieces->items[i].number <= piece->number + 1; i++)
		if (pieces->items[i].previous == piece->random)
			return true;
	return false;
}

static void
report_ends(const struct label *folder, const struct labels *pieces, struct tool_reason *reason)
{
	for (size_t i = 0; i < pieces->count; i++) {
		const struct label *end = has_successor(pieces, i) ? NULL : &pieces->items[i];

		while (end != NULL && !label_is_point(end))
			end = find_predecessor(pieces, end);
		if (end != NULL)
			tool_add_reason(reason, "one history ends at %s in the folder %s: --at %s",
			    label_format_time(end->time_ms).text, label_format(folder).text, label_format(end).text);
	}
}

static int
report_writers(const struct remote *remote, const struct labels *folders, int64_t first_folder)
{
	struct labels pieces = { 0 };

	tool_add_reason(remote->reason, "two writers have used %s, as after a machine was cloned; choose a history with --at PIECE",
	    remote->name);
	for (size_t i = 0; i < folders->count; i++)
		if (folders->items[i].number >= first_folder &&
		    remote_list_known(remote, &folders->items[i], &pieces) == TOOL_DONE)
			report_ends(&folders->items[i], &pieces, remote->reason);
	free(pieces.items);
	return TOOL_RANGE;
}

/* ---- choosing ---- */

/*
 * The search goes from the last piece to the first. The clock may have jumped, so a time is compared with every point. A folder's
 * first point may share its time with one of the previous folder. The earlier one wins then, so that this time works if the new
 * folder is damaged.
 */
static bool
is_better(const struct label *piece, const struct label *best, const struct points_wish *wish)
{
	if (wish->piece.number > 0)
		return label_compare(piece, &wish->piece) == 0;
	if (wish->at_ms == -1)
		return best->number == 0 || (label_is_point(piece) && !label_is_point(best));
	if (!label_is_point(piece) || piece->time_ms > wish->at_ms)
		return false;
	return piece->time_ms > best->time_ms || (piece->time_ms == best->time_ms && piece->kind >= best->kind);
}

/* If the folder has a better piece, the plan gets all its pieces. */
static int
search_folder(const struct remote *remote, const struct label *folder, const struct points_wish *wish, struct points_plan *plan,
    struct label *best)
{
	struct labels pieces = { 0 };
	int result = remote_list_known(remote, folder, &pieces);
	bool found = false;

	if (folder->number == wish->limit_folder)
		pieces.count = array_seek(pieces.items, pieces.count, sizeof(*best), wish->limit_piece);
	for (size_t i = pieces.count; result == TOOL_DONE && i > 0; i--) {
		if (is_better(&pieces.items[i - 1], best, wish)) {
			*best = pieces.items[i - 1];
			found = true;
		}
	}
	if (found) {
		free(plan->pieces.items);
		plan->pieces = pieces;
		plan->folder = *folder;
	} else {
		free(pieces.items);
	}
	return result;
}

/* Keeps only `last` and its predecessors. Returns the number of a missing one, or 0. */
static int64_t
keep_history(struct labels *pieces, const struct label *last)
{
	struct label wanted = *last;
	size_t first = pieces->count;

	for (size_t i = pieces->count; i > 0; i--) {
		if (label_compare(&pieces->items[i - 1], &wanted) != 0)
			continue;
		pieces->items[--first] = pieces->items[i - 1];
		wanted = (struct label){ .number = wanted.number - 1, .random = pieces->items[first].previous };
	}
	pieces->count -= first;
	memmove(pieces->items, pieces->items + first, pieces->count * sizeof(wanted));
	return wanted.number;
}

/* `gap` follows the chosen point, so its predecessor exists. */
static int64_t
get_time_before(const struct labels *pieces, int64_t gap)
{
	return pieces->items[array_seek(pieces->items, pieces->count, sizeof(struct label), gap) - 1].time_ms;
}

int
points_choose(const struct remote *remote, const struct labels *folders, const struct points_wish *wish, struct points_plan *plan)
{
	bool is_named = wish->piece.number > 0;
	struct label best = { 0 };
	int result = TOOL_DONE;
	int64_t highest, needed, gap;

	plan->pieces.count = 0;
	plan->missing = plan->missing_later = 0;
	for (size_t i = folders->count; result == TOOL_DONE && i > 0 && (wish->at_ms != -1 || !label_is_point(&best)); i--)
		if (wish->limit_folder == 0 || folders->items[i - 1].number <= wish->limit_folder)
			result = search_folder(remote, &folders->items[i - 1], wish, plan, &best);
	if (result != TOOL_DONE || plan->pieces.count == 0)
		return result;
	/* A piece that is missing after the last point may have been a later point. */
	highest = plan->pieces.items[plan->pieces.count - 1].number;
	needed = is_named || wish->at_ms != -1 ? best.number : highest;
	if (!is_named && (find_twins(&plan->pieces, 1) <= needed || find_twins(folders, plan->folder.number) != INT64_MAX))
		return report_writers(remote, folders, plan->folder.number);
	gap = find_gap(&plan->pieces);
	if (wish->at_ms > best.time_ms && gap > best.number && gap < highest && get_time_before(&plan->pieces, gap) <= wish->at_ms)
		plan->missing_later = gap;
	plan->ends_folder = best.number == highest;
	plan->missing = gap < needed ? gap : keep_history(&plan->pieces, &best);
	return TOOL_DONE;
}

int
points_find_newest(const struct remote *remote, const struct labels *folders, int64_t *time_ms)
{
	struct labels pieces = { 0 };
	int result = TOOL_DONE;

	*time_ms = -1;
	for (size_t i = folders->count; i > 0 && result == TOOL_DONE && *time_ms == -1; i--) {
		int64_t gap;

		result = remote_list_known(remote, &folders->items[i - 1], &pieces);
		gap = find_gap(&pieces);
		for (size_t k = 0; k < pieces.count && pieces.items[k].number < gap; k++)
			if (label_is_point(&pieces.items[k]))
				*time_ms = pieces.items[k].time_ms;
	}
	free(pieces.items);
	return result;
}

/* ---- listing ---- */

struct run {
	const char *condition;
	int64_t first_ms, last_ms, count;
};

struct table {
	struct output output;
	enum options_output form;
	size_t rows;
};

static void
print_run(struct table *table, const struct label *folder, const struct run *run)
{
	if (run->count == 0)
		return;
	if (table->form == OPTIONS_OUTPUT_JSON && table->rows > 0)
		output_print(&table->output, ",");
	table->rows++;
	output_print(&table->output, table->form == OPTIONS_OUTPUT_TEXT ? "%s  %s  %7" PRId64 "  %-8s  %s" :
	    "{\"first\":\"%s\",\"last\":\"%s\",\"points\":%" PRId64 ",\"state\":\"%s\",\"folder\":\"%s\"}",
	    label_format_time(run->first_ms).text, label_format_time(run->last_ms).text, run->count, run->condition,
	    label_format(folder).text);
	if (table->form != OPTIONS_OUTPUT_JSON)
		output_print(&table->output, "\n");
}

/* A writer sends a point each hour, so a longer pause or a step back in time ends a run. */
static bool
continues_run(const struct run *run, const char *condition, int64_t time_ms)
{
	enum { PAUSE_MAX_MS = 2 * 3600 * 1000 };

	return strcmp(run->condition, condition) == 0 && time_ms >= run->last_ms && time_ms - run->last_ms <= PAUSE_MAX_MS;
}

static void
print_folder(struct table *table, const struct label *folder, const struct labels *pieces)
{
	int64_t gap = find_gap(pieces);
	struct run run = { .condition = "" };

	for (size_t i = 0; i < pieces->count; i++) {
		const struct label *piece = &pieces->items[i];
		const char *condition = piece->number > gap ? "broken" : piece->kind == LABEL_LATE ? "late" : "complete";

		if (!label_is_point(piece))
			continue;
		if (!continues_run(&run, condition, piece->time_ms)) {
			print_run(table, folder, &run);
			run = (struct run){ .condition = condition, .first_ms = piece->time_ms };
		}
		run.last_ms = piece->time_ms;
		run.count++;
	}
	print_run(table, folder, &run);
	if (run.count == 0 && pieces->count > 0)
		tool_say("the folder %s has no point, because its full copy is not complete", label_format(folder).text);
}

int
points_print(const struct remote *remote, const struct labels *folders, enum options_output form)
{
	struct table table = { .form = form };
	struct labels pieces = { 0 };
	int64_t shared_folder = find_twins(folders, 1);
	int result = TOOL_DONE;

	if (output_open(&table.output, STDOUT_FILENO) != 0)
		return TOOL_INTERNAL;
	if (form == OPTIONS_OUTPUT_TEXT)
		output_print(&table.output, "%-24s  %-24s  %7s  %-8s  %s\n", "FIRST", "LAST", "POINTS", "STATE", "FOLDER");
	if (form == OPTIONS_OUTPUT_JSON)
		output_print(&table.output, "[");
	for (size_t i = 0; i < folders->count; i++) {
		result = remote_list_known(remote, &folders->items[i], &pieces);
		if (result != TOOL_DONE)
			break;
		print_folder(&table, &folders->items[i], &pieces);
		if (folders->items[i].number < shared_folder && find_twins(&pieces, 1) != INT64_MAX)
			shared_folder = folders->items[i].number;
	}
	if (form == OPTIONS_OUTPUT_JSON)
		output_print(&table.output, "]\n");
	output_flush(&table.output);
	if (table.output.failed)
		result = TOOL_INTERNAL;
	output_free(&table.output);
	free(pieces.items);
	if (shared_folder != INT64_MAX)
		report_writers(remote, folders, shared_folder);
	return result;
}
