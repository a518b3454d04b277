/* See start.h. */
#include "client/tool/consume/start.h"

#include <sys/param.h>

#include <inttypes.h>
#include <stdlib.h>

#include "client/shared/tool.h"
#include "client/tool/cli/selection.h"
#include "common/array.h"

enum { SURVEY_TIMEOUT_MS = 5000 };

/* A connection beside those of the subscription. */
struct survey {
	struct lb_connection *connection;
	struct lb_metadata *metadata;
};

/* Returns NULL if the broker does not answer; the subscription reports that. Close the survey in any case. */
static const struct lb_topic_metadata *
open_survey(struct survey *survey, const struct start *start)
{
	struct lb_connection_options how = lb_connection_defaults();

	*survey = (struct survey){ 0 };
	how.timeout_ms = MIN(start->options->timeout_ms, SURVEY_TIMEOUT_MS);
	if (lb_connection_open(&survey->connection, start->options->address, &how, NULL) != LB_OK ||
	    lb_connection_describe(survey->connection, &start->topic, 1, &survey->metadata, NULL) != LB_OK)
		return NULL;
	return lb_metadata_find(survey->metadata, start->topic);
}

static void
close_survey(struct survey *survey)
{
	lb_connection_free(survey->connection);
	lb_metadata_free(survey->metadata);
}

/* ---- the options ---- */

/* Where a partition without a position starts, unless --since applies. */
static enum options_from
choose_from(const struct start *start)
{
	if (start->options->from != OPTIONS_FROM_CHECKPOINT)
		return start->options->from;
	return start->resumes ? OPTIONS_FROM_EARLIEST : start->options->from_unkept;
}

static bool
starts_by_time(const struct start *start)
{
	return start->options->since_ms >= 0 && !start->resumes;
}

void
start_choose(struct start *start, struct lb_subscription_options *how)
{
	static const enum lb_start starts[] = { [OPTIONS_FROM_EARLIEST] = LB_START_EARLIEST,
		[OPTIONS_FROM_LATEST] = LB_START_LATEST, [OPTIONS_FROM_OFFSET] = LB_START_OFFSET,
		[OPTIONS_FROM_LAST] = LB_START_BEFORE_END };
	const struct checkpoint *checkpoint = &start->progress->checkpoint;

	start->resumes = start->options->from == OPTIONS_FROM_CHECKPOINT && !checkpoint_is_empty(checkpoint);
	start->has_read_all = start->resumes && checkpoint_has_read_all(checkpoint);
	how->start = starts[choose_from(start)];
	how->start_offset = start->options->from_number;
}

/* options.c has checked the times. */
void
start_attach(struct start *start, struct lb_subscription *subscription)
{
	const struct options *options = start->options;

	if (!start->resumes && options->since_ms > options->now_ms + 1000)	/* --times rounds up */
		tool_say("--since is in the future; starting at the end of %s", start->topic);
	start->subscription = subscription;
	lb_subscription_set_times(subscription, starts_by_time(start) ? options->since_ms : -1, options->until_ms, NULL);
}

/* ---- loading ---- */

/* A job that has lost its file, or runs in another directory, repeats or skips the whole topic. */
static void
say_first_run(const struct start *start, const struct lb_topic_metadata *topic)
{
	static const char *const verbs[] = { [OPTIONS_FROM_EARLIEST] = "starts before the",
		[OPTIONS_FROM_LATEST] = "leaves out the", [OPTIONS_FROM_LAST] = "starts near the end of the" };
	const struct options *options = start->options;
	int64_t count = 0;
	char *path;

	for (int32_t i = 0; i < topic->partition_count; i++)
		if (selection_has(start->selection, i))
			count += topic->partitions[i].high_watermark - topic->partitions[i].log_start_offset;
	if (count <= 0)
		return;
	path = realpath(options->checkpoint, NULL);
	tool_say("%s is a new checkpoint, so this run %s %" PRId64 " record%s of %s; if the job has run before, restore its file",
	    path != NULL ? path : options->checkpoint, starts_by_time(start) ? "starts at --since among the" :
	    verbs[options->from_unkept], count, tool_plural(count), start->topic);
	free(path);
}

/* Call it after backfill_check, which may refuse to resume. */
static void
say_ignored_start(const struct options *options)
{
	if (options->since_ms >= 0 || options->from_unkept != OPTIONS_FROM_EARLIEST)
		tool_say("resuming from %s; %s applies only to a new checkpoint, and seek moves this one", options->checkpoint,
		    options->since_ms >= 0 ? "--since" : options->from_given ? "this --from" : "tail's -n");
}

/* Notes the partitions for the lag report. A run that only moves positions leaves the note. */
static int
begin_run(struct start *start)
{
	struct checkpoint *checkpoint = &start->progress->checkpoint;
	bool moves = start->options->from != OPTIONS_FROM_CHECKPOINT;

	if (checkpoint->path == NULL || (moves && !checkpoint_is_empty(checkpoint)))
		return 0;
	if (start->resumes) {
		say_ignored_start(start->options);
	} else if (!moves) {
		struct survey survey;
		const struct lb_topic_metadata *topic = open_survey(&survey, start);

		if (topic != NULL) {
			start->first_count = topic->partition_count;
			say_first_run(start, topic);
		}
		close_survey(&survey);
	}
	return checkpoint_select(checkpoint, start->selection) == TOOL_DONE ? 0 : -1;
}

int64_t
start_load(struct start *start, int32_t partition)
{
	const struct options *options = start->options;
	const struct checkpoint *checkpoint = &start->progress->checkpoint;

	start->loaded++;
	start->unkept++;
	if (start->loaded == 1 && begin_run(start) != 0)
		return -2;
	/* An offset usually comes from one partition, and skips unrelated records in the others. */
	if (start->loaded == 2 && options->from == OPTIONS_FROM_OFFSET && options->from_number > 0)
		tool_say("--from %" PRId64 " applies to each partition; for only one, write %s/N", options->from_number,
		    start->topic);
	if (!start->resumes)
		return -1;
	if (checkpoint_get(checkpoint, partition) >= 0)
		lb_subscription_expect(start->subscription, partition, &checkpoint->positions[partition].last, NULL);
	else if (start->has_read_all && progress_start(start->progress, partition, 0) != 0)
		return -2;
	return checkpoint_get(checkpoint, partition);
}

/* ---- keeping ---- */

static void
say_move(const struct start *start, int32_t partition, int64_t offset)
{
	int64_t saved = checkpoint_get(&start->progress->checkpoint, partition), count = imaxabs(offset - saved);

	if (saved >= 0 && count > 0)
		tool_say("%s/%d: --from moves the position in %s from %" PRId64 " to %" PRId64 " and %s %" PRId64 " record%s; "
		    "to resume, leave out --from after the first run", start->topic, partition, start->options->checkpoint, saved,
		    offset, offset > saved ? "skips" : "repeats", count, tool_plural(count));
}

/* Call it before the first position. --from removes the note, unless partitions outside the selection keep their positions. */
static int
note_since(struct start *start)
{
	const struct options *options = start->options;
	struct checkpoint *checkpoint = &start->progress->checkpoint;

	if (checkpoint->path == nullptr || start->resumes || start->has_noted_since)
		return 0;
	start->has_noted_since = true;
	for (int32_t i = 0; i < checkpoint->count; i++)
		if (checkpoint_get(checkpoint, i) >= 0 && !selection_has(start->selection, i))
			return 0;
	return checkpoint_save_since(checkpoint, options->is_since_fixed ? options->since_ms : -1) == TOOL_DONE ? 0 : -1;
}

int
start_keep(struct start *start, int32_t partition, int64_t offset)
{
	bool is_log_start = offset == 0 || (choose_from(start) == OPTIONS_FROM_EARLIEST && !starts_by_time(start));
	bool lasts = start->options->checkpoint != NULL || start->options->to != OPTIONS_TO_END;

	if (note_since(start) != 0)
		return -1;
	start->unkept--;
	say_move(start, partition, offset);
	if (!is_log_start && lasts) {
		if (array_reserve(&start->requests, &start->request_capacity, start->request_count + 1,
		    sizeof(*start->requests)) == -1) {
			tool_say("out of memory");
			return -1;
		}
		start->requests[start->request_count++] = (struct fingerprint_request){ .partition = partition, .next = offset };
	}
	return progress_start(start->progress, partition, offset);
}

/* The partition may have delivered records since its start. It has a newer fingerprint then. */
static void
note_fingerprint(struct start *start, const struct fingerprint_request *request)
{
	struct checkpoint *checkpoint = &start->progress->checkpoint;

	if (request->found.bytes == 0)
		return;
	lb_subscription_expect(start->subscription, request->partition, &request->found, NULL);
	if (checkpoint_get(checkpoint, request->partition) == request->next) {
		progress_start(start->progress, request->partition, request->next);	/* schedules a save; it cannot fail here */
		checkpoint->positions[request->partition].last = request->found;
	}
}

void
start_take_fingerprints(struct start *start)
{
	const struct lb_topic_metadata *topic;
	struct survey survey;

	if (start->request_count == 0)
		return;
	topic = open_survey(&survey, start);
	if (topic != NULL)
		fingerprint_fetch_all(survey.connection, topic, start->requests, start->request_count);
	close_survey(&survey);
	for (size_t i = 0; i < start->request_count; i++)
		note_fingerprint(start, &start->requests[i]);
	start->request_count = 0;
}

static bool
is_unplaced(const struct start *start, int32_t partition)
{
	return selection_has(start->selection, partition) && checkpoint_get(&start->progress->checkpoint, partition) < 0;
}

/* A partition for which the broker gives no offset keeps no position, so the next run skips none of its records. */
static int
place_rest(struct start *start)
{
	struct survey survey = { 0 };
	enum lb_code code = LB_OK;
	int result = 0;

	for (int32_t i = 0; i < start->first_count && code >= LB_OK && result == 0; i++) {
		struct lb_found found;

		if (!is_unplaced(start, i))
			continue;
		if (survey.connection == NULL && open_survey(&survey, start) == NULL)
			break;
		code = lb_connection_find(survey.connection, start->topic, i, start->options->since_ms, &found, NULL);
		if (code == LB_OK)
			result = start_keep(start, i, found.lower);
	}
	close_survey(&survey);
	return result;
}

int
start_finish(struct start *start)
{
	/* A period that has lost its start must fail again in the next run. */
	int result = starts_by_time(start) && start->unkept == 0 ? place_rest(start) : 0;

	if (start->options->checkpoint != NULL)
		start_take_fingerprints(start);
	free(start->requests);
	return result;
}
