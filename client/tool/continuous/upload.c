/* See upload.h. */
#include "client/tool/continuous/upload.h"

#include <sys/param.h>

#include "client/shared/tool.h"
#include "client/tool/continuous/audit.h"
#include "client/tool/continuous/rclone.h"

enum { PIECE_MIN_BYTES = 1 << 20, PIECE_MAX_BYTES = 32 << 20, PIECE_MS = 3000 };

int
upload_init(struct upload *u, struct state *state, const char *destination)
{
	*u = (struct upload){ .state = state, .outage.subject = "the destination", .piece_bytes = PIECE_MIN_BYTES };
	return remote_init(&u->remote, destination);
}

static bool
has_confirmed_piece(const struct state *state)
{
	return state->current.folder.number > 1 || state->current.last.number > (state->current.is_pending ? 1 : 0);
}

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
		return audit->has_others ? "is not empty, and --state has no record of it" : NULL;
	if (u->was_accepted)
		return NULL;
	if (!audit->has_own && (audit->foreign.number > 0 || u->state->destination_sum != sum_destination(u)))
		return "is not the destination that --state belongs to, so check its spelling";
	return audit->is_ahead ? "has newer pieces than --state knows, as after this machine was cloned or rolled back" : NULL;
}

static int
give_up_series(struct upload *u, struct series *series, const struct audit *audit)
{
	if (!series->is_broken && audit->has_other_password)
		tool_say("rclone cannot decrypt the folder %s in %s, so a new folder takes its place. If the password has changed, "
		    "keep both off the machine. The old folder does not expire", label_format(&series->folder).text,
		    u->remote.name);
	else if (!series->is_broken)
		tool_say("a piece of the folder %s in %s is missing or short; a new folder takes its place",
		    label_format(&series->folder).text, u->remote.name);
	series->is_broken = true;
	series->is_kept |= audit->has_other_password;
	/* Otherwise a restart would take the dropped piece for a confirmed one. */
	if (series->is_pending && state_save(u->state) != TOOL_DONE)
		return TOOL_INTERNAL;
	state_drop_piece(u->state, series);
	return series == &u->state->next ? state_retire(u->state, series) : TOOL_DONE;
}

static int
apply_audit(struct upload *u, const struct audit *audit)
{
	u->has_rival = audit->foreign.number > 0;
	if (u->has_rival)
		tool_say("late: another writer uses %s, such as a clone of this machine (see %s); stop it, then name a new "
		    "destination and a new --state", u->remote.name, label_format(&audit->foreign).text);
	if (audit->current_is_broken && give_up_series(u, &u->state->current, audit) != TOOL_DONE)
		return TOOL_INTERNAL;
	if ((audit->next_is_broken || u->state->next.is_broken) && give_up_series(u, &u->state->next, audit) != TOOL_DONE)
		return TOOL_INTERNAL;
	u->state->destination_sum = sum_destination(u);
	u->audit_ms = state_now_ms(u->state) + STATE_DAY_MS;
	u->was_accepted = u->is_checked = true;
	return TOOL_DONE;
}

static int
audit_destination(struct upload *u)
{
	struct audit audit;
	const char *refusal;
	int result;

	u->is_checked = false;
	u->config_ns = rclone_date_config();
	trouble_begin_attempt(&u->outage);
	result = audit_run(&audit, u->state, &u->remote);
	refusal = result == TOOL_DONE ? find_refusal(u, &audit) : NULL;
	if (result == TOOL_DONE && refusal == NULL && !audit.has_own && has_confirmed_piece(u->state)) {
		tool_say("%s has no folder of this backup; mount its disk. If the backup is lost, begin again with a new --state",
		    u->remote.name);
		result = TOOL_UNREACHABLE;
	}
	tool_mute(false);
	if (refusal == NULL)
		return result == TOOL_DONE ? apply_audit(u, &audit) : result;
	tool_say("%s %s; nothing was changed. If this machine should have its records, run logbroker restore first. "
	    "After a restore, or for a new backup, name a new destination and a new --state", u->remote.name, refusal);
	return TOOL_RANGE;
}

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
	int64_t began_ms = state_now_ms(u->state);
	int result;

	trouble_begin_attempt(&u->outage);
	result = remote_put(&u->remote, &series->folder, &series->last, &u->state->directory);
	tool_mute(false);
	if (result != TOOL_DONE) {
		/* A directory also refuses a piece if its folder is lost, which only an audit finds. */
		u->is_checked = u->remote.rclone != NULL;
		return result;
	}
	if (!u->has_uploaded || u->outage.is_on)
		u->audit_ms = 0;
	u->has_uploaded = true;
	adapt_size(u, series->last.bytes, state_now_ms(u->state) - began_ms);
	state_drop_piece(u->state, series);
	return TOOL_DONE;
}

/*
 * The very first piece claims the destination, and a new folder's first point makes it the one that a restore reads. An edit of
 * rclone's file may have changed the password.
 */
static bool
must_audit_first(const struct upload *u)
{
	const struct state *state = u->state;
	bool is_decisive = (state->current.is_pending && !has_confirmed_piece(state)) || label_is_point(&state->next.last);

	return !u->is_checked || is_decisive || u->config_ns != rclone_date_config();
}

bool
upload_is_whole(struct upload *u)
{
	if (u->has_rival || audit_destination(u) != TOOL_DONE)
		return false;
	return !u->has_rival && !u->state->current.is_broken;
}

int
upload_settle(struct upload *u)
{
	struct state *state = u->state;
	int result = must_audit_first(u) ? audit_destination(u) : TOOL_DONE;

	if (result == TOOL_DONE && (state->current.is_pending || state->next.is_pending))
		result = send_piece(u, state->current.is_pending ? &state->current : &state->next);
	if (result == TOOL_DONE && state_now_ms(state) >= u->audit_ms)
		result = audit_destination(u);
	if (result == TOOL_DONE)
		result = state_promote_next(state);
	return result == TOOL_RANGE ? result : trouble_end_attempt(&u->outage, result);
}
