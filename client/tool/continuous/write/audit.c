/* See audit.h. */
#include "client/tool/continuous/write/audit.h"

#include <stdlib.h>
#include <sys/param.h>

#include "client/shared/tool.h"
#include "client/tool/continuous/trouble.h"
#include "common/clock.h"

enum { RECENT_PIECES = 100, LISTING_DELAY_S = 30, PAUSE_MAX_S = 8 };

/* The audit of one folder. */
struct inquiry {
	const struct series *series;
	const struct remote *remote;
	struct series_mark from;	/* all zero for the whole folder */
	struct labels pieces;
};

static bool
is_own_folder(const struct state *state, const struct label *folder)
{
	for (size_t i = 0; i < state->retired_count; i++)
		if (label_compare(folder, &state->retired[i].folder) == 0)
			return true;
	return label_compare(folder, &state->current.folder) == 0 || label_compare(folder, &state->next.folder) == 0;
}

/* An unknown folder with a lower number is harmless: some stores still list a deleted one. */
static void
compare_folders(struct audit *audit, const struct state *state, const struct labels *folders)
{
	audit->other = folders->other;
	for (size_t i = 0; i < folders->count; i++) {
		const struct label *folder = &folders->items[i];

		if (is_own_folder(state, folder)) {
			audit->has_own = true;
			continue;
		}
		audit->other = label_format(folder);
		if (folder->number >= state->current.folder.number)
			audit->foreign = *folder;
		if (folder->number > state->current.folder.number)
			audit->is_ahead = true;
	}
}

int
audit_compare_folders(struct audit *audit, const struct state *state, const struct remote *remote)
{
	struct labels folders = { 0 };
	int result = remote_list(remote, NULL, &folders);

	compare_folders(audit, state, &folders);
	free(folders.items);
	return result;
}

/* Returns true if the confirmed pieces are all there. The pending piece may be missing or torn. */
static bool
compare_pieces(struct audit *audit, const struct inquiry *q)
{
	const struct series *series = q->series;
	const struct labels *pieces = &q->pieces;
	uint32_t digest = q->from.digest + (series->is_pending ? state_digest_piece(&series->last) : 0);

	for (size_t i = 0; i < pieces->count; i++) {
		const struct label *piece = &pieces->items[i];
		bool is_last = label_compare(piece, &series->last) == 0;

		if (!is_last && (piece->number >= series->last.number || (i > 0 && piece->number == piece[-1].number)))
			audit->foreign = *piece;
		if (piece->number > series->last.number)
			audit->is_ahead = true;
		if (!is_last || !series->is_pending)
			digest += state_digest_piece(piece);
	}
	return digest == series->digest;
}

static int
list_pieces(struct inquiry *q)
{
	const struct series *series = q->series;

	if (q->from.number == 0)
		return remote_list(q->remote, &series->folder, &q->pieces);
	return remote_list_groups(q->remote, &series->folder, q->from.number, series->last.number, &q->pieces);
}

/*
 * Lists until the pieces fit. A loss needs two listings that lack a piece, with the store's delay between them. Beside another
 * writer's pieces, the digest proves nothing.
 */
static int
confirm_loss(struct audit *audit, struct inquiry *q, bool *is_lost)
{
	int64_t delay_ns = q->remote->rclone == NULL ? 0 : (int64_t)LISTING_DELAY_S * CLOCK_NS_PER_S, sure_ns = INT64_MAX;

	for (int pause_s = 1;; pause_s = MIN(2 * pause_s, PAUSE_MAX_S)) {
		int64_t began_ns = clock_now_ns();
		int result = list_pieces(q);

		if (result != TOOL_DONE || compare_pieces(audit, q) || audit->foreign.number > 0)
			return result;
		if (q->series->is_broken || began_ns >= sure_ns) {
			*is_lost = true;
			return TOOL_DONE;
		}
		sure_ns = MIN(sure_ns, clock_now_ns() + delay_ns);
		trouble_pause((int)MIN(pause_s, howmany(sure_ns - clock_now_ns(), CLOCK_NS_PER_S)));
	}
}

/* The mark stays at the start of a group, because a listing returns a whole one. */
static struct series_mark
advance_mark(const struct inquiry *q)
{
	int64_t first = MAX(q->series->last.number - RECENT_PIECES, q->from.number);
	struct series_mark mark = { first - first % LABEL_GROUP_PIECES, q->from.digest };

	for (size_t i = 0; i < q->pieces.count && q->pieces.items[i].number < mark.number; i++)
		mark.digest += state_digest_piece(&q->pieces.items[i]);
	return mark;
}

/* Reads the start of the listed piece `i`, unless its upload is not confirmed. */
static enum download_access
probe_piece(const struct inquiry *q, const struct state *state, size_t i)
{
	if (i >= q->pieces.count || (q->series->is_pending && label_compare(&q->pieces.items[i], &q->series->last) == 0))
		return DOWNLOAD_READABLE;
	return download_probe(q->remote, &q->series->folder, &q->pieces.items[i], &state->directory);
}

static bool
is_undecryptable(const struct inquiry *q, const struct state *state, size_t i)
{
	return probe_piece(q, state, i) == DOWNLOAD_UNDECRYPTABLE;
}

/* Names and sizes do not show a changed password. No restore could read a folder that has pieces with two. */
static void
check_password(const struct audit *audit, const struct state *state, const struct inquiry *q, struct audit_verdict *verdict)
{
	size_t confirmed = q->pieces.count;

	if (q->series->is_pending && verdict->has_last_piece)
		confirmed--;
	/* A short piece is undecryptable with any password, so one piece proves nothing after a loss. */
	if (verdict->has_lost_piece) {
		if (is_undecryptable(q, state, 1) && is_undecryptable(q, state, 0))
			verdict->access = DOWNLOAD_UNDECRYPTABLE;
		return;
	}
	verdict->access = probe_piece(q, state, 0);
	/* The password is right. But the last uploads may have had a wrong one, before the writer noticed it. */
	if (verdict->access == DOWNLOAD_READABLE && audit->checks_last_piece && confirmed > 1)
		verdict->has_lost_piece = is_undecryptable(q, state, confirmed - 1);
}

static int
audit_series(struct audit *audit, const struct state *state, struct inquiry q, enum audit_scope scope)
{
	struct audit_verdict *verdict = q.series == &state->current ? &audit->current : &audit->next;
	int result;

	if (q.series->last.number == 0)
		return TOOL_DONE;
	if (scope == AUDIT_RECENT)
		q.from = q.series->recent;
	result = confirm_loss(audit, &q, &verdict->has_lost_piece);
	audit->has_own |= q.pieces.count > 0;
	verdict->has_last_piece = label_find(&q.pieces, &q.series->last) != NULL;
	verdict->recent = advance_mark(&q);
	if (result == TOOL_DONE && scope == AUDIT_ALL)
		check_password(audit, state, &q, verdict);
	free(q.pieces.items);
	return result;
}

int
audit_compare_pieces(struct audit *audit, const struct state *state, const struct remote *remote, enum audit_scope scope)
{
	int result = audit_series(audit, state, (struct inquiry){ .series = &state->current, .remote = remote }, scope);

	if (result != TOOL_DONE)
		return result;
	return audit_series(audit, state, (struct inquiry){ .series = &state->next, .remote = remote }, scope);
}
