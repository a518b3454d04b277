/* See round.h. */
#include "client/tool/continuous/write/round.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "client/shared/tool.h"
#include "client/tool/continuous/format/positions.h"
#include "common/clock.h"

static int
report_no_memory(struct tool_reason *reason)
{
	tool_add_reason(reason, "out of memory");
	return TOOL_INTERNAL;
}

/* Replaces *text with what is written to the stream. Returns NULL if memory is short. */
static FILE *
open_text(char **text)
{
	static size_t unused;

	free(*text);
	*text = NULL;
	return open_memstream(text, &unused);
}

/* Returns true if the text is whole. */
static bool
close_text(FILE *stream, char *const *text)
{
	bool is_whole = stream != NULL && !ferror(stream);

	if (stream != NULL)
		fclose(stream);
	return is_whole && *text != NULL;
}

/* ---- the start of a round ---- */

static void
exclude_topic(struct source *source, const char *topic, FILE *notices)
{
	size_t kept = 0, length = strlen(topic);

	for (size_t i = 0; i < source->count; i++) {
		const char *name = source->logs[i].name;

		if (strncmp(name, topic, length) != 0 || strrchr(name, '-') != name + length)
			source->logs[kept++] = source->logs[i];
	}
	fprintf(notices, "--exclude %s: %s\n", topic,
	    kept < source->count ? "the backup leaves out this topic" : "the broker has no such topic");
	source->count = kept;
}

static bool
is_loaded_config(const struct source *source, const struct fileset_file *file)
{
	return file != NULL && (!source->has_config_sum || crc32c(file->content, file->size) == source->config_sum);
}

/* An edit counts when the broker has loaded it. Only a writer that starts in between must take the edited file. */
static void
read_config(struct round *round, const struct fileset_file *previous, FILE *lacks, FILE *notices)
{
	const struct source *source = &round->source;

	if (is_loaded_config(source, previous) && fileset_put(&round->files, previous) == 0)
		return;
	if (source->config[0] == '\0')
		fprintf(notices, "broker.ini is not copied, because the broker has no such file\n");
	else if (positions_read_file(&round->files, AT_FDCWD, source->config, FILESET_CONFIG) == -1)
		fprintf(lacks, "broker.ini is not copied: cannot read %s: %s\n", source->config, tool_explain(errno));
	else if (!is_loaded_config(source, fileset_find(&round->files, FILESET_CONFIG)))
		fprintf(notices, "the copy of %s is not what the broker has loaded; after an edit, run logbroker reload\n",
		    source->config);
}

static int
read_sources(struct round *round, const struct fileset *previous, FILE *lacks, FILE *notices, struct tool_reason *reason)
{
	const struct options *options = round->options;
	const struct fileset_file *config = fileset_find(previous, FILESET_CONFIG);
	int result;

	positions_read_trees(&round->files, options->checkpoints, options->checkpoint_count, lacks, notices);
	round->began_ns = clock_now_ns();
	round->wall_ms = clock_wall_ms();
	result = watch_find_ends(&round->watch, &round->source, &round->data, reason);
	if (result != TOOL_DONE)
		return result;
	/* Between its last answer and its stop, the broker has started workers, perhaps with another broker.ini. */
	if (!source_has_lock_time(&round->source, &round->watch.answer.lock_modified)) {
		round->source.has_config_sum = false;
		config = NULL;
	}
	for (int i = 0; i < options->excluded_count; i++)
		exclude_topic(&round->source, options->excluded[i], notices);
	read_config(round, config, lacks, notices);
	if (positions_read_file(&round->files, round->data.fd, FILESET_STEPS, FILESET_STEPS) == -1 && errno != ENOENT)
		fprintf(lacks, "cannot read %s/" FILESET_STEPS ": %s\n", round->data.path, tool_explain(errno));
	return TOOL_DONE;
}

int
round_begin(struct round *round, struct tool_reason *reason)
{
	struct fileset previous = round->files;
	FILE *lacks = open_text(&round->lacks), *notices = open_text(&round->notices);
	int result = TOOL_INTERNAL;
	bool is_whole;

	round->files = (struct fileset){ 0 };
	if (lacks != NULL && notices != NULL)
		result = read_sources(round, &previous, lacks, notices, reason);
	/* A round that fails while the broker stops keeps the loaded broker.ini for the next. */
	if (result != TOOL_DONE && round->watch.answer.has_config_sum) {
		fileset_clear(&round->files);
		round->files = previous;
	} else {
		fileset_clear(&previous);
	}
	is_whole = close_text(lacks, &round->lacks);
	is_whole &= close_text(notices, &round->notices);
	return is_whole ? result : report_no_memory(reason);
}

bool
round_lacks_files(const struct round *round)
{
	return round->lacks != NULL && round->lacks[0] != '\0';
}

void
round_free(struct round *round)
{
	folder_close(&round->data);
	watch_free(&round->watch);
	source_free(&round->source);
	fileset_clear(&round->files);
	free(round->lacks);
	free(round->notices);
}

static void
look_for_log(struct round_census *census, const struct source *source, const char *name)
{
	const char *number = strrchr(name, '-');
	char first[NAME_MAX + 3];

	census->copied++;
	if (census->has_shrunk || number == NULL || source_find_log(source, name) != NULL)
		return;
	snprintf(first, sizeof(first), "%.*s-0", (int)(number - name), name);
	census->gone = name;
	census->has_shrunk = source_find_log(source, first) != NULL;
}

struct round_census
round_compare(const struct round *round, const struct series *series)
{
	static const struct track none = { .at.start = -1 };
	struct track_data data = { .folder = &round->data };
	struct round_census census = { 0 };

	for (size_t i = 0; i < series->count; i++)
		if (series->tracks[i].at.start != -1)
			look_for_log(&census, &round->source, series->tracks[i].name);
	for (size_t i = 0; i < round->source.count; i++) {
		const struct source_log *log = &round->source.logs[i];
		const struct track *found = state_find_track(series, log->name), *track = found != NULL ? found : &none;
		enum track_result result = track_compare(track, log, &data, &census.log_bytes);

		if (result == TRACK_OTHER_LOG)
			census.other++;
		else if (track->at.start != -1 && result == TRACK_GOOD)
			census.continued++;
		else if (track->at.start != -1)
			census.unavailable++;
	}
	journal_set_free(&data.journals);
	return census;
}

/* ---- pieces ---- */

static void
pack_logs(const struct round *round, struct series *series, const struct track_job *job, struct round_piece *piece)
{
	for (size_t i = 0; i < round->source.count; i++) {
		const struct source_log *log = &round->source.logs[i];
		struct track *track = state_find_track(series, log->name);
		enum track_result result = piece->is_full ? TRACK_PIECE_FULL : track_pack(track, log, job);

		if (result == TRACK_PIECE_FULL) {
			fprintf(job->lacks, "%s: its copy is not complete\n", log->name);
			piece->is_full = true;
		} else if (result != TRACK_GOOD) {
			piece->late_logs++;
		}
		piece->must_wait |= result == TRACK_UNAVAILABLE;
		piece->must_wait |= piece->waits_for_trim && result == TRACK_GOOD && track->at.start > log->wanted_start;
		piece->has_other_log |= result == TRACK_OTHER_LOG;
	}
}

static enum label_kind
choose_kind(const struct round *round, const struct round_piece *piece)
{
	if (piece->is_full || (piece->must_wait && piece->is_patient))
		return LABEL_PART;
	if (piece->late_logs > 0)
		return piece->may_lack_records ? LABEL_LATE : LABEL_PART;
	if (round_lacks_files(round))
		return piece->may_lack_files ? LABEL_LATE : LABEL_PART;
	return LABEL_POINT;
}

/*
 * Returns the offset up to which the backup had this log before the piece, or INT64_MAX. A first copy has missed nothing, and
 * neither has a next folder while the current one gets the records.
 */
static int64_t
find_copied_end(const struct state *state, const struct series *series, const struct track *before)
{
	const struct track *current = series == &state->current ? before : state_find_track(&state->current, before->name);

	if (series != &state->current && !state->current.is_broken)
		return INT64_MAX;
	if (current != NULL && current->at.start != -1)
		return MAX(current->at.end, before->at.end);
	return before->at.start != -1 || state->current.first_point_ms != -1 ? before->at.end : INT64_MAX;
}

/* Adds to the state the records that were removed before the backup got them. Returns lines about them, or NULL. */
static char *
count_missed(struct state *state, const struct series *series, const struct track *before)
{
	char *lines = NULL;
	FILE *stream = open_text(&lines);

	for (size_t i = 0; i < series->count; i++) {
		int64_t end = find_copied_end(state, series, &before[i]), start = series->tracks[i].at.start;

		if (end >= start)
			continue;
		state->missed_records += start - end;
		if (stream != NULL)
			fprintf(stream, "%s: the backup has missed the offsets %" PRId64 " to %" PRId64 ": retention or trim "
			    "removed them first\n", before[i].name, end, start - 1);
	}
	close_text(stream, &lines);
	return lines;
}

static int
write_piece(const struct round *round, struct state *state, struct series *series, struct round_piece *piece,
    const struct track *before, struct tool_reason *reason)
{
	const struct folder directory = folder_borrow(&state->directory, reason);
	struct pack pack = { .folder = &directory, .temporary = STATE_PIECE_TEMPORARY_NAME };
	struct track_data data = { .folder = &round->data };
	const struct track_job job = { &data, &pack, piece->limit_bytes, open_text(&piece->lacks) };
	bool is_new_point;

	if (job.lacks == NULL)
		return report_no_memory(reason);
	fputs(round->lacks, job.lacks);
	pack_logs(round, series, &job, piece);
	journal_set_free(&data.journals);
	piece->missed = count_missed(state, series, before);
	fileset_pack_changes(&series->sent, &round->files, &pack);
	if (!close_text(job.lacks, &piece->lacks))
		pack.error = ENOMEM;
	piece->kind = pack.error == 0 ? choose_kind(round, piece) : LABEL_PART;
	is_new_point = piece->kind != LABEL_PART && (piece->needs_point || piece->kind != series->last.kind);
	if (pack.raw_bytes == 0 && pack.error == 0 && !is_new_point)
		return TOOL_DONE;
	pack_put_text(&pack, PACK_LACKS, piece->lacks);
	pack_put_text(&pack, PACK_NOTICES, round->notices);
	return state_add_piece(state, series, &pack, piece->kind, round->wall_ms);
}

int
round_make_piece(const struct round *round, struct state *state, struct series *series, struct round_piece *piece,
    struct tool_reason *reason)
{
	int64_t missed_records = state->missed_records;
	struct track *before;
	int result;

	for (size_t i = 0; i < round->source.count; i++)
		if (state_add_track(series, round->source.logs[i].name) == NULL)
			return report_no_memory(reason);
	before = calloc(series->count + 1, sizeof(*before));
	if (before == NULL)
		return report_no_memory(reason);
	for (size_t i = 0; i < series->count; i++)
		before[i] = series->tracks[i];
	result = write_piece(round, state, series, piece, before, reason);
	if (result != TOOL_DONE) {
		for (size_t i = 0; i < series->count; i++)
			series->tracks[i] = before[i];
		fileset_clear(&series->sent);
		state->missed_records = missed_records;
	}
	free(before);
	return result;
}
