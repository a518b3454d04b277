/* See upload.h. */
#include "client/tool/continuous/write/upload.h"

#include <sys/param.h>

#include "client/shared/tool.h"
#include "client/tool/continuous/write/audit.h"
#include "client/tool/continuous/rclone.h"
#include "common/fstab.h"

enum { PIECE_MIN_BYTES = 1 << 20, PIECE_MAX_BYTES = 32 << 20, PIECE_MS = 3000 };
/* With the time to confirm a loss, or with an idle writer's hourly point, these make five minutes and a day. */
enum { RECENT_MS = 4 * 60 * 1000, ALL_MS = 23 * STATE_HOUR_MS };

int
upload_init(struct upload *u, struct state *state, const char *destination)
{
	*u = (struct upload){ .state = state, .outage.subject = "the destination", .piece_bytes = PIECE_MIN_BYTES };
	return remote_init(&u->remote, destination);
}

static int64_t
count_confirmed(const struct series *series)
{
	return series->is_pending ? series->last.number - 1 : series->last.number;
}

static bool
has_confirmed_piece(const struct state *state)
{
	return state->current.folder.number > 1 || count_confirmed(&state->current) > 0;
}

static struct series *
find_pending(const struct upload *u)
{
	if (u->state->current.is_pending)
		return &u->state->current;
	return u->state->next.is_pending ? &u->state->next : NULL;
}

/* ---- when to audit ---- */

static bool
is_unchecked(const struct upload *u)
{
	return u->phase < UPLOAD_CHECKED;
}

static bool
claims_destination(const struct upload *u)
{
	return u->state->current.is_pending && !has_confirmed_piece(u->state);
}

/* A restore reads the newest folder that has a point. */
static bool
replaces_folder(const struct upload *u)
{
	return label_is_point(&u->state->next.last);
}

static bool
may_have_new_password(const struct upload *u)
{
	return u->config_ns != rclone_date_config();
}

static bool
are_recent_pieces_due(const struct upload *u)
{
	return find_pending(u) != NULL && !u->has_rival && state_now_ms(u->state) >= u->recent_ms;
}

/* A clone may have started at the same time, and a server may have lost pieces in its outage. */
static bool
is_first_success(const struct upload *u)
{
	return u->phase == UPLOAD_CHECKED;
}

static bool
are_all_pieces_due(const struct upload *u)
{
	return state_now_ms(u->state) >= u->all_ms;
}

enum moment { BEFORE_UPLOAD, AFTER_UPLOAD };

/*
 * The first row that applies chooses the audit. BEFORE_UPLOAD also comes in a round without a piece. Time alone starts no audit in
 * such a round, so an idle writer makes no request.
 */
static const struct {
	enum moment moment;
	enum audit_scope scope;
	bool (*applies)(const struct upload *u);
} rules[] = {
	{ BEFORE_UPLOAD, AUDIT_ALL, is_unchecked },
	{ BEFORE_UPLOAD, AUDIT_ALL, claims_destination },
	{ BEFORE_UPLOAD, AUDIT_ALL, replaces_folder },
	{ BEFORE_UPLOAD, AUDIT_ALL, may_have_new_password },
	{ BEFORE_UPLOAD, AUDIT_RECENT, are_recent_pieces_due },
	{ AFTER_UPLOAD, AUDIT_ALL, is_first_success },
	{ AFTER_UPLOAD, AUDIT_ALL, are_all_pieces_due },
};

static enum audit_scope
choose_audit(const struct upload *u, enum moment moment)
{
	for (size_t i = 0; i < sizeof(rules) / sizeof(rules[0]); i++)
		if (rules[i].moment == moment && rules[i].applies(u))
			return rules[i].scope;
	return AUDIT_NOTHING;
}

/* ---- what follows from an audit ---- */

static uint32_t
sum_destination(const struct upload *u)
{
	return crc32c(u->remote.name, strlen(u->remote.name));
}

/* Returns why the writer must not use the destination, or NULL. A disk with a backup may be mounted after a first start. */
static const char *
find_refusal(const struct upload *u, const struct audit *audit)
{
	if (!audit->has_own && !has_confirmed_piece(u->state))
		return audit->other.text[0] != '\0' ? "is not empty, and --state has no record of it" : NULL;
	if (u->phase != UPLOAD_STARTING)
		return NULL;
	if (!audit->has_own && (audit->foreign.number > 0 || u->state->destination_sum != sum_destination(u)))
		return "is not the destination that --state belongs to, so check its spelling";
	return audit->is_ahead ? "has newer pieces than --state knows, as after this machine was cloned or rolled back" : NULL;
}

static int
report_refusal(const struct upload *u, const struct audit *audit, const char *refusal)
{
	char entry[sizeof(audit->other) + 16] = "";

	if (!audit->has_own && audit->other.text[0] != '\0')
		snprintf(entry, sizeof(entry), " (it has %s)", audit->other.text);
	tool_say("%s %s%s; nothing was changed. If this machine should have its records, run logbroker restore first. "
	    "After a restore, or for a new backup, name a new destination and a new --state", u->remote.name, refusal, entry);
	return TOOL_RANGE;
}

static bool
has_other_password(const struct audit *audit)
{
	return audit->current.access == DOWNLOAD_UNDECRYPTABLE || audit->next.access == DOWNLOAD_UNDECRYPTABLE;
}

static int
report_other_password(const struct upload *u)
{
	tool_say("rclone cannot decrypt the backup in %s; nothing was changed. Put its password back into rclone.conf. For a new "
	    "password, or if a restore shows damage, name a new destination and a new --state", u->remote.name);
	return TOOL_RANGE;
}

/*
 * In a bucket, a folder goes with its last piece, so the loss of a single piece can empty a destination that has no other
 * folder. A broken folder also counts a piece that was dropped instead of sent.
 */
static bool
has_vanished(const struct upload *u, const struct audit *audit)
{
	const struct series *current = &u->state->current;

	if (audit->has_own || !has_confirmed_piece(u->state))
		return false;
	if (u->remote.rclone == NULL || u->state->retired_count > 0)
		return true;
	return count_confirmed(current) > (current->is_broken ? 2 : 1);
}

static int
give_up_series(struct upload *u, struct series *series, const struct audit_verdict *verdict)
{
	if (!series->is_broken && verdict->has_lost_piece)
		tool_say("a piece of the folder %s in %s is missing or short, or cannot be decrypted; a new folder takes its place",
		    label_format(&series->folder).text, u->remote.name);
	series->is_broken = true;
	/* Otherwise a restart would take the dropped piece for a confirmed one. */
	if (series->is_pending && state_save(u->state) != TOOL_DONE)
		return TOOL_INTERNAL;
	state_drop_piece(u->state, series);
	return series == &u->state->next ? state_retire(u->state, series) : TOOL_DONE;
}

static int
give_up_spoiled(struct upload *u, const struct audit *audit)
{
	struct state *state = u->state;
	bool is_next_spoiled = audit->next.has_lost_piece || state->next.is_broken;
	/* An upload whose answer was lost has stored the point, so a restore no longer reads the current folder. */
	bool is_current_hidden = is_next_spoiled && replaces_folder(u) && audit->next.has_last_piece;
	int result = TOOL_DONE;

	if (audit->current.has_lost_piece || is_current_hidden)
		result = give_up_series(u, &state->current, &audit->current);
	return result == TOOL_DONE && is_next_spoiled ? give_up_series(u, &state->next, &audit->next) : result;
}

/* The first failed read may be a passing one, so it is tried again soon. */
static void
note_whole_audit(struct upload *u, const struct audit *audit)
{
	bool was_unreadable = u->is_unreadable;

	if (!audit->current.has_lost_piece)
		u->is_unreadable = audit->current.access == DOWNLOAD_UNREADABLE;
	u->all_ms = state_now_ms(u->state) + (u->is_unreadable && !was_unreadable ? RECENT_MS : ALL_MS);
	if (u->is_unreadable && !was_unreadable)
		tool_say("warning: cannot read the stored pieces in %s; the backup continues, but a restore may fail. Check that "
		    "the key may read, and that no lifecycle rule archives pieces; then run a drill", u->remote.name);
	if (was_unreadable && !u->is_unreadable)
		tool_say("the stored pieces in %s can be read again", u->remote.name);
	u->state->destination_sum = sum_destination(u);
}

static int
apply_audit(struct upload *u, const struct audit *audit, enum audit_scope scope)
{
	u->has_rival = audit->foreign.number > 0;
	if (u->has_rival)
		tool_say("late: another writer uses %s, such as a clone of this machine (see %s); stop it, then name a new "
		    "destination and a new --state", u->remote.name, label_format(&audit->foreign).text);
	u->state->current.recent = audit->current.recent;
	u->state->next.recent = audit->next.recent;
	u->recent_ms = state_now_ms(u->state) + RECENT_MS;
	if (scope == AUDIT_ALL)
		note_whole_audit(u, audit);
	return give_up_spoiled(u, audit);
}

static int
note_failure(struct upload *u, int result, enum upload_phase phase)
{
	if (result == TOOL_INTERNAL)
		u->cause = BACKUP_STATE_DISK;
	else
		u->cause = result == TOOL_REFUSED ? BACKUP_DENIED : BACKUP_UNREACHABLE;
	u->phase = MIN(u->phase, phase);
	return result;
}

/* A wrong or missing destination is reported at once. One that has worked until now may only list its first folder late. */
static int
inspect_destination(struct upload *u, struct audit *audit, enum audit_scope scope, struct tool_reason *reason)
{
	const struct remote remote = remote_borrow(&u->remote, reason);
	int result;

	if (scope == AUDIT_RECENT) {
		result = audit_compare_pieces(audit, u->state, &remote, scope);
		return result == TOOL_DONE && !audit->has_own ? audit_compare_folders(audit, u->state, &remote) : result;
	}
	u->config_ns = rclone_date_config();
	result = audit_compare_folders(audit, u->state, &remote);
	if (result != TOOL_DONE || find_refusal(u, audit) != NULL || (is_unchecked(u) && has_vanished(u, audit)))
		return result;
	return audit_compare_pieces(audit, u->state, &remote, scope);
}

/* A missing disk is an outage. The mount point may hide an old copy, so neither an audit nor an upload may look there. */
static int
check_mount(struct upload *u)
{
	struct tool_reason reason = {};
	struct fstab_message message;

	if (u->remote.rclone != nullptr || !fstab_lacks_mount(u->remote.name, &message))
		return TOOL_DONE;
	tool_add_reason(&reason, "cannot back up to %s: %s", u->remote.name, message.text);
	trouble_log_reason(&u->outage, &reason);
	note_failure(u, TOOL_UNREACHABLE, UPLOAD_BLOCKED);
	u->cause = BACKUP_VANISHED;
	return TOOL_UNREACHABLE;
}

static int
audit_destination(struct upload *u, enum audit_scope scope)
{
	struct audit audit = { .checks_last_piece = u->phase == UPLOAD_STARTING || may_have_new_password(u) };
	struct tool_reason reason = {};
	const char *refusal;
	bool is_away;
	int result;

	if (scope == AUDIT_NOTHING)
		return TOOL_DONE;
	if (check_mount(u) != TOOL_DONE)
		return TOOL_UNREACHABLE;
	result = inspect_destination(u, &audit, scope, &reason);
	refusal = result == TOOL_DONE ? find_refusal(u, &audit) : NULL;
	is_away = result == TOOL_DONE && refusal == NULL && has_vanished(u, &audit);
	if (is_away)
		tool_add_reason(&reason,
		    "%s has no folder of this backup; mount its disk%s. If the backup is lost, begin again with a new --state",
		    u->remote.name, u->remote.rclone != NULL ? ", or check rclone's password" : "");
	trouble_log_reason(&u->outage, &reason);
	if (refusal != NULL)
		result = report_refusal(u, &audit, refusal);
	else if (result == TOOL_DONE && has_other_password(&audit))
		result = report_other_password(u);
	else if (result == TOOL_DONE)
		result = is_away ? TOOL_UNREACHABLE : apply_audit(u, &audit, scope);
	u->is_refused = result == TOOL_RANGE;
	if (result == TOOL_DONE)
		u->phase = MAX(u->phase, UPLOAD_CHECKED);
	else
		note_failure(u, result, UPLOAD_BLOCKED);
	if (is_away)
		u->cause = BACKUP_VANISHED;
	return result;
}

/* ---- uploading ---- */

/* A small piece shows the link's delay, not its rate. */
static void
adapt_size(struct upload *u, int64_t bytes, int64_t elapsed_ms)
{
	if (bytes >= PIECE_MIN_BYTES / 2)
		u->piece_bytes = MAX(PIECE_MIN_BYTES, MIN(PIECE_MAX_BYTES, bytes * PIECE_MS / MAX(elapsed_ms, 1)));
}

static int
send_piece(struct upload *u, struct series *series)
{
	struct tool_reason reason = {};
	const struct remote remote = remote_borrow(&u->remote, &reason);
	int64_t began_ms = state_now_ms(u->state);
	int result;

	if (check_mount(u) != TOOL_DONE)
		return TOOL_UNREACHABLE;
	result = remote_put(&remote, &series->folder, &series->last, &u->state->directory);
	trouble_log_reason(&u->outage, &reason);
	/* A directory also refuses a piece if its folder is lost, which only an audit finds. */
	if (result != TOOL_DONE)
		return note_failure(u, result, u->remote.rclone == NULL ? UPLOAD_BLOCKED : UPLOAD_CHECKED);
	adapt_size(u, series->last.bytes, state_now_ms(u->state) - began_ms);
	state_drop_piece(u->state, series);
	result = audit_destination(u, choose_audit(u, AFTER_UPLOAD));
	if (result == TOOL_DONE)
		u->phase = UPLOAD_RUNNING;
	return result;
}

bool
upload_is_whole(struct upload *u)
{
	int result;

	if (u->has_rival || u->is_refused)
		return false;
	result = audit_destination(u, AUDIT_ALL);
	if (result != TOOL_DONE && !u->is_refused)
		trouble_end_attempt(&u->outage, result);
	return result == TOOL_DONE && !u->has_rival && !u->state->current.is_broken;
}

int
upload_settle(struct upload *u)
{
	int result = u->is_refused ? TOOL_RANGE : audit_destination(u, choose_audit(u, BEFORE_UPLOAD));

	if (result == TOOL_DONE && find_pending(u) != NULL)
		result = send_piece(u, find_pending(u));
	if (result == TOOL_DONE)
		result = state_promote_next(u->state);
	return result == TOOL_RANGE ? result : trouble_end_attempt(&u->outage, result);
}
