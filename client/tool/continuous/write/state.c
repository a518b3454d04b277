/* See state.h. */
#include "client/tool/continuous/write/state.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/file.h>
#include <sys/param.h>
#include <unistd.h>

#include "client/shared/tool.h"
#include "common/array.h"
#include "common/clock.h"

#define STATE_NAME "state"

_Static_assert(sizeof(struct track_place) <= PACK_NUMBERS * sizeof(int64_t), "a track fits into one entry");

int64_t
state_now_ms(const struct state *state)
{
	return clock_now_ns() / CLOCK_NS_PER_MS - state->origin_ms;
}

uint32_t
state_digest_piece(const struct label *piece)
{
	const struct label_text name = label_format(piece);

	return crc32c_extend((uint32_t)piece->bytes, name.text, strlen(name.text));
}

/* ---- folders and tracks ---- */

/* A track begins with its name. */
static int
compare_names(const void *a, const void *b)
{
	return strverscmp(a, b);
}

struct track *
state_find_track(const struct series *series, const char *name)
{
	return series->count == 0 ? NULL : bsearch(name, series->tracks, series->count, sizeof(struct track), compare_names);
}

struct track *
state_add_track(struct series *series, const char *name)
{
	struct track *track = state_find_track(series, name);

	if (track != NULL || array_reserve(&series->tracks, &series->capacity, series->count + 1, sizeof(*track)) == -1)
		return track;
	for (track = &series->tracks[series->count++]; track > series->tracks && compare_names(track - 1, name) > 0; track--)
		track[0] = track[-1];
	*track = (struct track){ .at.start = -1 };
	snprintf(track->name, sizeof(track->name), "%s", name);
	return track;
}

static void
begin_series(struct series *series, int64_t number)
{
	*series = (struct series){ .folder = label_create(LABEL_FOLDER, number, clock_wall_ms(), 0), .first_point_ms = -1 };
	series->last.random = series->folder.random;
}

static void
clear_series(struct series *series)
{
	free(series->tracks);
	fileset_clear(&series->sent);
	*series = (struct series){ 0 };
}

void
state_begin_next(struct state *state)
{
	int64_t highest = state->current.folder.number;

	for (size_t i = 0; i < state->retired_count; i++)
		highest = MAX(highest, state->retired[i].folder.number);
	begin_series(&state->next, highest + 1);
}

/* Returns 0, or -1 with errno. */
static int
add_retired(struct state *state, const struct label *folder, int64_t replaced_ms, bool is_kept)
{
	if (array_reserve(&state->retired, &state->retired_capacity, state->retired_count + 1, sizeof(struct retired)) == -1)
		return -1;
	state->retired[state->retired_count++] = (struct retired){ *folder, replaced_ms, is_kept, 0 };
	return 0;
}

int
state_retire(struct state *state, struct series *series)
{
	if (add_retired(state, &series->folder, -1, series->is_kept) == -1)
		return folder_fail(&state->directory, "update", STATE_NAME);
	clear_series(series);
	return TOOL_DONE;
}

/* A late point may replace a broken folder. If a repair then gives up what it lacks, only the earlier folders have that. */
static void
keep_retired(struct state *state)
{
	tool_say("the folder %s begins with a late point, so the earlier folders do not expire; delete them yourself when you no "
	    "longer need them", label_format(&state->next.folder).text);
	for (size_t i = 0; i < state->retired_count; i++)
		state->retired[i].is_kept = true;
}

int
state_promote_next(struct state *state)
{
	bool was_broken = state->current.is_broken;

	if (!label_is_point(&state->next.last) || state->next.is_pending || state->next.is_broken)
		return TOOL_DONE;
	if (state_retire(state, &state->current) != TOOL_DONE)
		return TOOL_INTERNAL;
	if (was_broken && state->next.last.kind == LABEL_LATE)
		keep_retired(state);
	state->current = state->next;
	state->next = (struct series){ 0 };
	return TOOL_DONE;
}

/* ---- saving ---- */

static void
pack_series(const struct series *s, struct pack *pack)
{
	const struct label_text name = label_format(&s->folder);

	pack_put(pack, &(struct pack_entry){ PACK_SERIES, name.text, strlen(name.text), { s->last.number, s->last.time_ms,
		s->last.bytes, s->last.previous, s->last.random, s->last.kind, s->digest, s->carried_bytes, s->first_point_ms,
		s->is_broken, s->is_kept } });
	for (size_t i = 0; i < s->count; i++) {
		const struct track *track = &s->tracks[i];
		char payload[MANIFEST_IDENTITY_BYTES + sizeof(track->name)];
		const char *end = stpcpy(mempcpy(payload, track->identity, MANIFEST_IDENTITY_BYTES), track->name);
		struct pack_entry entry = { PACK_TRACK, payload, (size_t)(end - payload), { 0 } };

		memcpy(entry.numbers, &track->at, sizeof(track->at));
		pack_put(pack, &entry);
	}
}

static int
write_state(const struct state *state, const struct folder *directory)
{
	struct pack pack = { .folder = directory, .temporary = STATE_NAME ".tmp" };

	pack_put(&pack, &(struct pack_entry){ .kind = PACK_WRITER,
		.numbers = { state_now_ms(state), state->good_wall_ms, state->destination_sum, state->missed_records } });
	pack_series(&state->current, &pack);
	if (state->next.folder.number > 0)
		pack_series(&state->next, &pack);
	for (size_t i = 0; i < state->retired_count; i++) {
		const struct retired *r = &state->retired[i];
		const struct label_text name = label_format(&r->folder);

		pack_put(&pack, &(struct pack_entry){ PACK_RETIRED, name.text, strlen(name.text), { r->replaced_ms, r->is_kept } });
	}
	if (pack_finish(&pack, STATE_NAME) == -1)
		return folder_fail(directory, "write", STATE_NAME);
	return folder_flush(directory, ".");
}

int
state_save(const struct state *state)
{
	return write_state(state, &state->directory);
}

/* The piece's name is flushed first, because a state without its piece means that the upload was confirmed. */
int
state_add_piece(struct state *state, struct series *series, struct pack *pack, enum label_kind kind, int64_t wall_ms)
{
	const struct series before = *series;
	const struct label piece = label_create(kind, series->last.number + 1, wall_ms, series->last.random);

	if (pack_finish(pack, label_format(&piece).text) == -1)
		return folder_fail(pack->folder, "write", pack->temporary);
	series->last = piece;
	series->last.bytes = pack->bytes;
	series->digest += state_digest_piece(&series->last);
	series->carried_bytes += pack->raw_bytes;
	series->is_pending = true;
	if (series->first_point_ms == -1 && label_is_point(&piece))
		series->first_point_ms = state_now_ms(state);
	if (folder_flush(pack->folder, ".") == TOOL_DONE && write_state(state, pack->folder) == TOOL_DONE)
		return TOOL_DONE;
	unlinkat(state->directory.fd, label_format(&piece).text, 0);
	*series = before;
	return TOOL_INTERNAL;
}

int
state_drop_piece(const struct state *state, struct series *series)
{
	const struct label_text name = label_format(&series->last);

	if (!series->is_pending)
		return TOOL_DONE;
	series->is_pending = false;
	if (unlinkat(state->directory.fd, name.text, 0) == -1 && errno != ENOENT)
		return folder_fail(&state->directory, "remove", name.text);
	return folder_flush(&state->directory, ".");
}

/* ---- loading ---- */

static int
take_series(struct series *s, const struct pack_entry *entry)
{
	const int64_t *n = entry->numbers;

	if (s->folder.number > 0 || n[5] < 0 || n[5] >= LABEL_KINDS)
		return pack_refuse();
	s->last = (struct label){ n[0], n[1], n[2], (uint32_t)n[3], (uint32_t)n[4], (enum label_kind)n[5] };
	s->digest = (uint32_t)n[6];
	s->carried_bytes = n[7];
	s->first_point_ms = n[8];
	s->is_broken = n[9] != 0;
	s->is_kept = n[10] != 0;
	return label_parse(entry->payload, &s->folder) ? 0 : pack_refuse();
}

static int
take_track(struct series *series, const struct pack_entry *entry)
{
	struct track *track;

	if (entry->size <= MANIFEST_IDENTITY_BYTES)
		return pack_refuse();
	track = state_add_track(series, (const char *)entry->payload + MANIFEST_IDENTITY_BYTES);
	if (track == NULL)
		return -1;
	memcpy(track->identity, entry->payload, MANIFEST_IDENTITY_BYTES);
	memcpy(&track->at, entry->numbers, sizeof(track->at));
	return 0;
}

static int
take_entry(void *context, const struct pack_entry *entry)
{
	struct state *state = context;
	const int64_t *n = entry->numbers;
	struct label folder;

	switch (entry->kind) {
	case PACK_WRITER:
		state->origin_ms = clock_now_ns() / CLOCK_NS_PER_MS - MAX(n[0], 0);
		state->good_wall_ms = n[1];
		state->destination_sum = (uint32_t)n[2];
		state->missed_records = n[3];
		return 0;
	case PACK_SERIES:
		return take_series(state->current.folder.number == 0 ? &state->current : &state->next, entry);
	case PACK_TRACK:
		return take_track(state->next.folder.number == 0 ? &state->current : &state->next, entry);
	case PACK_RETIRED:
		return label_parse(entry->payload, &folder) ? add_retired(state, &folder, n[0], n[1] != 0) : pack_refuse();
	default:
		return pack_refuse();
	}
}

/* A kill can leave a piece that the state does not count. */
static int
take_piece(int fd, const char *name, void *context)
{
	struct state *state = context;
	struct label piece;

	if (!label_parse(name, &piece) || piece.kind == LABEL_FOLDER)
		return 0;
	if (label_compare(&piece, &state->current.last) == 0)
		state->current.is_pending = true;
	else if (label_compare(&piece, &state->next.last) == 0)
		state->next.is_pending = true;
	else
		return unlinkat(fd, name, 0);
	return 0;
}

static int
load_state(struct state *state)
{
	struct pack_reader reader = { 0 };
	int done = pack_read(&reader, state->directory.fd, STATE_NAME, take_entry, state), error = errno;

	pack_free_reader(&reader);
	errno = error;
	/* A killed run may have left the state's name unflushed. */
	if (done == 0)
		return folder_flush(&state->directory, ".");
	if (error == ENOENT) {
		begin_series(&state->current, 1);
		return folder_flush(&state->directory, "..");
	}
	if (error != EBADMSG && error != EPROTONOSUPPORT)
		return folder_fail(&state->directory, "read", STATE_NAME);
	tool_say("%s/" STATE_NAME " is damaged or from a newer version; a restore does not need it. Keep the old destination, and "
	    "name a new destination and a new --state", state->directory.path);
	return TOOL_CORRUPTION;
}

int
state_open(struct state *state, const char *path)
{
	int result;

	*state = (struct state){ .origin_ms = clock_now_ns() / CLOCK_NS_PER_MS, .good_wall_ms = -1 };
	if (folder_open(&state->directory, NULL, path, O_CREAT) != TOOL_DONE)
		return TOOL_INTERNAL;
	if (flock(state->directory.fd, LOCK_EX | LOCK_NB) == -1) {
		if (errno != EWOULDBLOCK)
			return folder_fail(&state->directory, "lock", "");
		tool_say("%s is in use by another backup; each backup needs its own --state", path);
		return TOOL_BUSY;
	}
	if ((result = load_state(state)) != TOOL_DONE)
		return result;
	if (folder_visit(state->directory.fd, take_piece, state) == -1)
		return folder_fail(&state->directory, "clean", "");
	return state_promote_next(state);
}

void
state_close(struct state *state)
{
	clear_series(&state->current);
	clear_series(&state->next);
	free(state->retired);
	folder_close(&state->directory);
}
