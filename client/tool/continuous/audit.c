/* See audit.h. */
#include "client/tool/continuous/audit.h"

#include <stdlib.h>

#include "client/shared/tool.h"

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
	audit->has_others = folders->other_count > 0;
	for (size_t i = 0; i < folders->count; i++) {
		const struct label *folder = &folders->items[i];

		if (is_own_folder(state, folder)) {
			audit->has_own = true;
			continue;
		}
		audit->has_others = true;
		if (folder->number >= state->current.folder.number)
			audit->foreign = *folder;
		if (folder->number > state->current.folder.number)
			audit->is_ahead = true;
	}
}

/* Returns true if the confirmed pieces are all there. The pending piece may be missing or torn. */
static bool
compare_pieces(struct audit *audit, const struct series *series, const struct labels *pieces)
{
	uint32_t digest = series->is_pending ? state_digest_piece(&series->last) : 0;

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

/* Names and sizes do not show a changed password. No restore could read a folder that has pieces with two. */
static bool
has_other_password(const struct series *series, const struct remote *remote, const struct labels *pieces)
{
	bool is_first_confirmed = series->last.number > 1 || !series->is_pending;

	return pieces->count > 0 && is_first_confirmed && remote_cannot_decrypt(remote, &series->folder, &pieces->items[0]);
}

/* Beside another writer's pieces, the digest proves nothing. */
static int
audit_series(struct audit *audit, const struct series *series, const struct remote *remote, bool *is_broken)
{
	struct labels pieces = { 0 };
	int result = series->last.number == 0 ? TOOL_DONE : remote_list(remote, &series->folder, &pieces);

	if (result == TOOL_DONE && !compare_pieces(audit, series, &pieces))
		*is_broken = audit->foreign.number == 0;
	else if (result == TOOL_DONE && has_other_password(series, remote, &pieces))
		*is_broken = audit->has_other_password = true;
	free(pieces.items);
	return result;
}

int
audit_run(struct audit *audit, const struct state *state, const struct remote *remote)
{
	struct labels folders = { 0 };
	int result = remote_list(remote, NULL, &folders);

	*audit = (struct audit){ 0 };
	compare_folders(audit, state, &folders);
	free(folders.items);
	if (result == TOOL_DONE)
		result = audit_series(audit, &state->current, remote, &audit->current_is_broken);
	return result == TOOL_DONE ? audit_series(audit, &state->next, remote, &audit->next_is_broken) : result;
}
