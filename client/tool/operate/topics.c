/*
 * `logbroker topics` and `logbroker ping`: what METADATA reports, and the times that ages.h asks for.
 *
 *   text    a table, a line for each partition
 *   json    {"topics":[{"topic":..., "record_format":..., "partitions":[{...}, ...]}, ...]}
 *   jsonl   a line for each partition: {"topic":..., "record_format":..., "partition":..., ...}
 *
 * -o prometheus lists only the checkpoints; see textfile.h.
 * A topic with several checkpoints is listed once for each.
 */
#include <sys/param.h>

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/shared/moment.h"
#include "client/shared/output.h"
#include "client/shared/text.h"
#include "client/tool/operate/ages.h"
#include "client/tool/positions/checkpoint.h"
#include "client/tool/positions/follower.h"
#include "client/tool/positions/mismatch.h"
#include "client/tool/positions/shares.h"
#include "client/tool/operate/textfile.h"
#include "client/tool/cli/verb.h"
#include "common/clock.h"

struct topics {
	const struct options *options;
	struct lb_connection *connection;
	struct checkpoint checkpoints[OPTIONS_CHECKPOINTS_MAX];	/* of --checkpoint */
	int checkpoint_count;		/* to be closed */
	const char *checkpoint_topics[OPTIONS_CHECKPOINTS_MAX];
	const struct checkpoint *shown;	/* beside the topic that is being printed; NULL: none */
	const char *const *names;	/* NULL: all */
	int32_t count;			/* of them; 0: all */
	struct lb_metadata **answers;	/* one for all names, or one for each, of which some may be NULL */
	int32_t answer_count;
	struct ages ages;
	struct output output;
	int64_t printed;		/* partitions, or topics in JSON */
};

/* All of it is put: the exit code. */
static int
close_output(struct output *output)
{
	int result;

	output_flush(output);
	result = output->failed ? TOOL_INTERNAL : TOOL_DONE;
	output_free(output);
	return result;
}

/* A partition that the broker has never opened has no offsets. */
static bool
has_offsets(const struct lb_partition_metadata *partition)
{
	return partition->high_watermark >= 0;
}

static const char *
status_name(enum lb_partition_status status)
{
	return status == LB_PARTITION_OPEN ? "open" : status == LB_PARTITION_READ_ONLY ? "read-only" : "closed";
}

/* Names each partition that is not open on stderr. Returns LB_STORAGE_FAILURE if one has no offsets, as version 2 does. */
static enum lb_code
report_unhealthy(const struct lb_metadata *metadata)
{
	enum lb_code code = LB_OK;

	for (int32_t i = 0; i < metadata->topic_count; i++) {
		const struct lb_topic_metadata *topic = &metadata->topics[i];

		for (int32_t p = 0; p < topic->partition_count; p++) {
			if (lb_metadata_status(topic, p) != LB_PARTITION_OPEN)
				tool_say("METADATA of %s: partition %d is %s; the broker's log names it and says why",
				    topic->name, p, status_name(lb_metadata_status(topic, p)));
			if (!has_offsets(&topic->partitions[p]))
				code = LB_STORAGE_FAILURE;
		}
	}
	return code;
}

/* ---- what is printed of a partition ---- */

/* Does the shown checkpoint's job read it? */
static bool
position_of(const struct topics *topics, const struct lb_partition_metadata *partition, int64_t *position)
{
	*position = topics->shown != NULL ? checkpoint_resume_offset(topics->shown, partition) : -1;
	return *position >= 0;
}

/* Puts a column of the table, or with a name a member of JSON. */
static void
print_time(struct topics *topics, const char *name, const struct lb_partition_metadata *partition, int64_t offset)
{
	char text[MOMENT_MARK_BYTES];
	bool known = moment_format_mark(text, ages_get(&topics->ages, partition, offset).time_ms);

	if (name == NULL)
		output_print(&topics->output, " %20s", text);
	else if (known)
		output_print(&topics->output, ",\"%s\":\"%s\"", name, text);
	else
		output_print(&topics->output, ",\"%s\":null", name);
}

static void
print_age(struct topics *topics, const struct lb_partition_metadata *partition, int64_t position)
{
	int64_t age_s = position >= 0 ? ages_get_lag(&topics->ages, topics->shown, partition) : -1;
	char text[24] = "";

	if (age_s >= 0)
		snprintf(text, sizeof(text), "%" PRId64, age_s);
	if (topics->options->output == OPTIONS_OUTPUT_TEXT)
		output_print(&topics->output, " %12s", age_s >= 0 ? text : "-");
	else
		output_print(&topics->output, ",\"lag_seconds\":%s", age_s >= 0 ? text : "null");
}

static void
print_position(struct topics *topics, const struct lb_partition_metadata *partition)
{
	const char *path = topics->shown != NULL ? topics->shown->path : "-";
	int64_t position;

	if (topics->checkpoint_count == 0)
		return;
	if (!position_of(topics, partition, &position))
		output_print(&topics->output, " %12s %12s", "-", "-");
	else if (has_offsets(partition))
		output_print(&topics->output, " %12" PRId64 " %12" PRId64, position, partition->high_watermark - position);
	else
		output_print(&topics->output, " %12" PRId64 " %12s", position, "-");
	if (topics->options->times)
		print_age(topics, partition, position);
	if (topics->checkpoint_count > 1) {
		output_put(&topics->output, " ", 1);
		text_put_escaped(&topics->output, path, strlen(path));
	}
}

static void
print_row(struct topics *topics, const struct lb_topic_metadata *topic, const struct lb_partition_metadata *partition,
    int width)
{
	struct output *output = &topics->output;

	output_print(output, "%-*s %9d ", width, topic->name, partition->partition);
	if (has_offsets(partition))
		output_print(output, "%12" PRId64 " %12" PRId64 " %12" PRId64 " ", partition->log_start_offset,
		    partition->high_watermark, partition->high_watermark - partition->log_start_offset);
	else
		output_print(output, "%12s %12s %12s ", "-", "-", "-");
	if (partition->group >= 0)
		output_print(output, "%5d", partition->group);
	else
		output_print(output, "    -");
	if (topics->options->times) {
		print_time(topics, NULL, partition, partition->log_start_offset);
		print_time(topics, NULL, partition, partition->high_watermark - 1);
	}
	print_position(topics, partition);
	output_put(output, "\n", 1);
}

/* The members of a partition's object. */
static void
print_members(struct topics *topics, const struct lb_topic_metadata *topic,
    const struct lb_partition_metadata *partition)
{
	struct output *output = &topics->output;
	enum lb_partition_status status = lb_metadata_status(topic, partition->partition);
	int64_t position, durable_end = lb_metadata_durable_end(topic, partition->partition);

	output_print(output, "\"partition\":%d", partition->partition);
	if (has_offsets(partition))
		output_print(output, ",\"start\":%" PRId64 ",\"watermark\":%" PRId64 ",\"records\":%" PRId64,
		    partition->log_start_offset, partition->high_watermark,
		    partition->high_watermark - partition->log_start_offset);
	if (partition->group >= 0)
		output_print(output, ",\"group\":%d", partition->group);
	/* A broker without METADATA 3 reports neither. */
	if (durable_end >= 0 || status != LB_PARTITION_OPEN)
		output_print(output, ",\"status\":\"%s\"", status_name(status));
	if (durable_end >= 0)
		output_print(output, ",\"durable_end\":%" PRId64, durable_end);
	if (topics->options->times) {
		print_time(topics, "oldest_time", partition, partition->log_start_offset);
		print_time(topics, "newest_time", partition, partition->high_watermark - 1);
	}
	if (!position_of(topics, partition, &position))
		return;
	output_print(output, ",\"position\":%" PRId64, position);
	if (has_offsets(partition))
		output_print(output, ",\"lag\":%" PRId64, partition->high_watermark - position);
	if (topics->options->times)
		print_age(topics, partition, position);
	if (position < partition->log_start_offset)
		output_print(output, ",\"gone\":%" PRId64, partition->log_start_offset - position);
}

/* ---- topics ---- */

static void
print_topic_members(struct topics *topics, const struct lb_topic_metadata *topic)
{
	output_print(&topics->output, "\"topic\":\"%s\",\"record_format\":\"%s\",", topic->name,
	    topic->record_format == LB_PLAIN ? "plain" : "crc32c");
	if (topics->checkpoint_count > 1 && topics->shown != NULL) {
		output_print(&topics->output, "\"checkpoint\":");
		text_put_json(&topics->output, topics->shown->path, strlen(topics->shown->path));
		output_put(&topics->output, ",", 1);
	}
}

static void
print_topic_json(struct topics *topics, const struct lb_topic_metadata *topic, int width)
{
	struct output *output = &topics->output;

	(void)width;
	output_print(output, topics->printed++ == 0 ? "{" : ",\n{");
	print_topic_members(topics, topic);
	output_print(output, "\"partitions\":[");
	for (int32_t i = 0; i < topic->partition_count; i++) {
		output_print(output, i == 0 ? "{" : ",\n{");
		print_members(topics, topic, &topic->partitions[i]);
		output_put(output, "}", 1);
	}
	output_print(output, "]}");
}

static void
print_topic_jsonl(struct topics *topics, const struct lb_topic_metadata *topic, int width)
{
	(void)width;
	for (int32_t i = 0; i < topic->partition_count; i++) {
		output_put(&topics->output, "{", 1);
		print_topic_members(topics, topic);
		print_members(topics, topic, &topic->partitions[i]);
		output_put(&topics->output, "}\n", 2);
	}
}

static void
print_topic_text(struct topics *topics, const struct lb_topic_metadata *topic, int width)
{
	for (int32_t i = 0; i < topic->partition_count; i++)
		print_row(topics, topic, &topic->partitions[i], width);
}

/* A name that was given twice is listed once. */
static bool
is_first(const struct topics *topics, int32_t answer, const char *name)
{
	for (int32_t i = 0; i < answer; i++)
		if (topics->answers[i] != NULL && lb_metadata_find(topics->answers[i], name) != NULL)
			return false;
	return true;
}

typedef void topic_printer(struct topics *topics, const struct lb_topic_metadata *topic, int width);

static void
print_per_checkpoint(struct topics *topics, const struct lb_topic_metadata *topic, int width, topic_printer *print)
{
	mismatch_report_left_out(topics->checkpoints, topics->checkpoint_count, topic);
	topics->shown = NULL;
	for (int i = 0; i < topics->checkpoint_count; i++) {
		if (strcmp(topics->checkpoints[i].topic, topic->name) != 0)
			continue;
		topics->shown = &topics->checkpoints[i];
		mismatch_report_positions(topics->shown, topic);
		print(topics, topic, width);
	}
	if (topics->shown == NULL)
		print(topics, topic, width);
}

static void
print_topics(struct topics *topics, int width, topic_printer *print)
{
	for (int32_t i = 0; i < topics->answer_count; i++) {
		const struct lb_metadata *answer = topics->answers[i];

		for (int32_t k = 0; answer != NULL && k < answer->topic_count; k++)
			if (is_first(topics, i, answer->topics[k].name))
				print_per_checkpoint(topics, &answer->topics[k], width, print);
	}
}

static int
width_of_names(const struct topics *topics)
{
	int width = (int)strlen("TOPIC");

	for (int32_t i = 0; i < topics->answer_count; i++) {
		const struct lb_metadata *answer = topics->answers[i];

		for (int32_t k = 0; answer != NULL && k < answer->topic_count; k++) {
			int length = (int)strlen(answer->topics[k].name);

			width = length > width ? length : width;
		}
	}
	return width;
}

static void
print_heading(struct topics *topics, int width)
{
	struct output *output = &topics->output;

	output_print(output, "%-*s %9s %12s %12s %12s %5s", width, "TOPIC", "PARTITION", "START", "WATERMARK", "RECORDS", "GROUP");
	if (topics->options->times)
		output_print(output, " %20s %20s", "OLDEST", "NEWEST");
	if (topics->checkpoint_count > 0)
		output_print(output, " %12s %12s", "POSITION", "LAG");
	if (topics->checkpoint_count > 0 && topics->options->times)
		output_print(output, " %12s", "LAG_SECONDS");
	output_print(output, "%s\n", topics->checkpoint_count > 1 ? " CHECKPOINT" : "");
}

static int
print_all(struct topics *topics)
{
	struct output *output = &topics->output;
	int width = width_of_names(topics);

	if (output_open(output, STDOUT_FILENO) != 0)
		return TOOL_INTERNAL;
	switch (topics->options->output) {
	case OPTIONS_OUTPUT_TEXT:
		print_heading(topics, width);
		print_topics(topics, width, print_topic_text);
		break;
	case OPTIONS_OUTPUT_JSON:
		output_print(output, "{\"topics\":[");
		print_topics(topics, width, print_topic_json);
		output_print(output, "]}\n");
		break;
	default:
		print_topics(topics, width, print_topic_jsonl);
		break;
	}
	return close_output(output);
}

/* Returns NULL if the broker has not listed it. */
static const struct lb_topic_metadata *
find_topic(const struct topics *topics, const char *name)
{
	const struct lb_topic_metadata *topic = NULL;

	for (int32_t i = 0; i < topics->answer_count && topic == NULL; i++)
		topic = topics->answers[i] != NULL ? lb_metadata_find(topics->answers[i], name) : NULL;
	return topic;
}

/*
 * Prints each lag that is known. Returns the exit code; `result` is that of the earlier steps.
 * A missing lag in seconds makes the report incomplete. It is no failure, so that a script still publishes the lag in records.
 */
static int
print_metrics(struct topics *topics, int result)
{
	struct textfile_job jobs[OPTIONS_CHECKPOINTS_MAX] = { 0 };
	int closed;

	for (int i = 0; i < topics->checkpoint_count; i++) {
		const struct checkpoint *checkpoint = &topics->checkpoints[i];
		const struct lb_topic_metadata *topic = find_topic(topics, checkpoint->topic);

		jobs[i] = (struct textfile_job){ checkpoint, topic,
			.fits_log = topic != NULL && mismatch_report_positions(checkpoint, topic) };
		if (topic != NULL)
			ages_add_positions(&topics->ages, topic, checkpoint);
		else if (result == TOOL_DONE)
			tool_say("%s: the broker did not list the topic %s; check its address", checkpoint->path, checkpoint->topic);
		if (!jobs[i].fits_log && result == TOOL_DONE)
			result = TOOL_REFUSED;
	}
	ages_ask(&topics->ages, &topics->connection);
	for (int i = 0; i < topics->checkpoint_count && result == TOOL_DONE && !topics->options->times; i++)
		if (!textfile_is_complete(&jobs[i], &topics->ages))
			tool_say("%s: the report is incomplete, because the broker gave no time for a partition; --times shows why",
			    topics->checkpoints[i].path);
	if (output_open(&topics->output, STDOUT_FILENO) != 0)
		return TOOL_INTERNAL;
	textfile_put(&topics->output, jobs, topics->checkpoint_count, &topics->ages);
	closed = close_output(&topics->output);
	return closed != TOOL_DONE ? closed : result;
}

/* ---- asking ---- */

static bool
is_chosen(const struct topics *topics, const char *name)
{
	for (int32_t i = 0; i < topics->count; i++)
		if (strcmp(topics->names[i], name) == 0)
			return true;
	return false;
}

/* Reads the next file of --checkpoint. Without named topics, its topic is added to the list. */
static int
add_checkpoint(struct topics *topics, const char *path)
{
	struct checkpoint *checkpoint = &topics->checkpoints[topics->checkpoint_count++];
	int result = shares_is_directory(path) ? shares_read(checkpoint, path) : checkpoint_read(checkpoint, path, NULL);

	if (result == TOOL_DONE && checkpoint->http_text != NULL)
		return follower_decode(checkpoint, topics->options);
	if (result != TOOL_DONE || is_chosen(topics, checkpoint->topic))
		return result;
	if (topics->options->operand_count > 0) {
		tool_say("%s is a checkpoint of the topic %s, which is not on the command line", path, checkpoint->topic);
		return TOOL_USAGE;
	}
	topics->checkpoint_topics[topics->count++] = checkpoint->topic;
	return TOOL_DONE;
}

/* What is to be listed: the named topics; or those of the checkpoints; or all. */
static int
choose_names(struct topics *topics)
{
	const struct options *options = topics->options;
	int result = TOOL_DONE;

	topics->count = options->operand_count;
	topics->names = topics->count > 0 ? (const char *const *)options->operands : topics->checkpoint_topics;
	for (int32_t i = 0; i < topics->count; i++)
		if (!tool_topic_valid(topics->names[i], "name the topic alone; all its partitions are listed"))
			return TOOL_USAGE;
	for (int i = 0; i < options->checkpoint_count && result == TOOL_DONE; i++)
		result = add_checkpoint(topics, options->checkpoints[i]);
	return result;
}

/*
 * One topic that cannot be listed makes the broker refuse all of them: each is asked for by itself. Why some are not listed
 * is said. Returns the exit code.
 */
static int
ask(struct topics *topics)
{
	int result = TOOL_DONE;

	topics->answers = calloc(topics->count == 0 ? 1 : (size_t)topics->count, sizeof(struct lb_metadata *));
	if (topics->answers == NULL) {
		tool_say("out of memory");
		return TOOL_INTERNAL;
	}
	do {
		struct lb_error error;
		enum lb_code code = lb_connection_describe(topics->connection, topics->names + topics->answer_count,
		    topics->count == 0 ? 0 : 1, &topics->answers[topics->answer_count], &error);

		if (code != LB_OK)
			result = verb_report_failure(topics->options, &error);
		else if (report_unhealthy(topics->answers[topics->answer_count]) != LB_OK)
			result = TOOL_REFUSED;
		topics->answer_count++;
		if ((int)code < 0)
			break;
	} while (topics->answer_count < topics->count);
	return result;
}

/* Returns the exit code. A broker that does not answer costs one timeout. */
static int
resolve_positions(struct topics *topics)
{
	int result = TOOL_DONE;

	for (int i = 0; i < topics->checkpoint_count && (result == TOOL_DONE || result == TOOL_REFUSED); i++) {
		struct checkpoint *checkpoint = &topics->checkpoints[i];
		const struct lb_topic_metadata *topic = find_topic(topics, checkpoint->topic);
		int resolved = topic != NULL ? follower_resolve(checkpoint, topic, topics->connection, topics->options) : TOOL_DONE;

		result = resolved != TOOL_DONE ? resolved : result;
	}
	return result;
}

static bool
nothing_to_list(const struct topics *topics)
{
	for (int32_t i = 0; i < topics->answer_count; i++)
		if (topics->answers[i] != NULL)
			return false;
	return true;
}

static void
add_to_ages(struct topics *topics, const struct lb_topic_metadata *topic)
{
	ages_add_ends(&topics->ages, topic);
	for (int i = 0; i < topics->checkpoint_count; i++)
		if (strcmp(topics->checkpoints[i].topic, topic->name) == 0)
			ages_add_positions(&topics->ages, topic, &topics->checkpoints[i]);
}

/* A time that the broker does not give fails the command, but the others are listed. */
static int
print_with_times(struct topics *topics)
{
	int result;

	for (int32_t i = 0; i < topics->answer_count; i++)
		for (int32_t k = 0; topics->answers[i] != NULL && k < topics->answers[i]->topic_count; k++)
			add_to_ages(topics, &topics->answers[i]->topics[k]);
	ages_ask(&topics->ages, &topics->connection);
	result = topics->ages.unsupported ? TOOL_DONE : print_all(topics);
	return result != TOOL_DONE ? result : topics->ages.result;
}

/* This check needs each partition's worker and disk. So it comes after the output, and has little time. */
static void
check_fingerprints(struct topics *topics)
{
	enum { CHECK_MS = 5000 };
	int64_t deadline_ns = clock_now_ns() + MIN(topics->options->timeout_ms, CHECK_MS) * (int64_t)CLOCK_NS_PER_MS;

	for (int i = 0; i < topics->checkpoint_count; i++) {
		const struct lb_topic_metadata *topic = find_topic(topics, topics->checkpoints[i].topic);

		if (topic != NULL)
			mismatch_report_fingerprints(&topics->checkpoints[i], topic, topics->options, deadline_ns);
	}
}

static int
list(struct topics *topics)
{
	int asked = ask(topics), resolved = resolve_positions(topics);
	int result = asked != TOOL_DONE ? asked : resolved, printed = TOOL_DONE;

	if (nothing_to_list(topics))
		printed = result;
	else if (topics->options->output == OPTIONS_OUTPUT_PROMETHEUS)
		printed = print_metrics(topics, result);
	else
		printed = topics->options->times ? print_with_times(topics) : print_all(topics);
	check_fingerprints(topics);
	ages_free(&topics->ages);
	for (int32_t i = 0; i < topics->answer_count; i++)
		lb_metadata_free(topics->answers[i]);
	free(topics->answers);
	return printed != TOOL_DONE ? printed : result;
}

int
verb_topics(const struct options *options)
{
	struct topics topics = { .options = options, .ages.options = options };
	int result = choose_names(&topics);

	if (result == TOOL_DONE && (topics.connection = verb_open_connection(options, &result)) != NULL)
		result = list(&topics);
	lb_connection_free(topics.connection);
	for (int i = 0; i < topics.checkpoint_count; i++)
		checkpoint_close(&topics.checkpoints[i]);
	return result;
}

/* ---- ping ---- */

static void
print_ping(struct output *output, const struct options *options, const struct lb_metadata *metadata,
    const struct lb_error *refusal, double ms)
{
	int32_t partitions = 0;

	for (int32_t i = 0; metadata != NULL && i < metadata->topic_count; i++)
		partitions += metadata->topics[i].partition_count;
	if (options->output != OPTIONS_OUTPUT_TEXT) {
		output_print(output, "{\"address\":");
		text_put_json(output, options->address, strlen(options->address));
		output_print(output, ",\"ms\":%.3f", ms);
		if (metadata != NULL)
			output_print(output, ",\"topics\":%d,\"partitions\":%d", metadata->topic_count, partitions);
		if (refusal->code != LB_OK)
			output_print(output, ",\"error\":\"%s\"", lb_code_name(refusal->code));
		output_print(output, "}\n");
		return;
	}
	output_print(output, "%s: %.3f ms", options->address, ms);
	if (metadata != NULL)
		output_print(output, ", topics=%d partitions=%d", metadata->topic_count, partitions);
	if (refusal->code != LB_OK)
		output_print(output, ", METADATA answered with %s", lb_code_name(refusal->code));
	output_print(output, "\n");
}

static bool
is_all_open(const struct lb_metadata *metadata)
{
	for (int32_t i = 0; i < metadata->topic_count; i++)
		for (int32_t p = 0; p < metadata->topics[i].partition_count; p++)
			if (lb_metadata_status(&metadata->topics[i], p) != LB_PARTITION_OPEN)
				return false;
	return true;
}

/* Without --check, an answer that refuses is a sign of life, too. */
int
verb_ping(const struct options *options)
{
	int64_t began_ns = clock_now_ns();
	struct lb_metadata *metadata = NULL;
	struct lb_error error = { .code = LB_OK };
	struct output output;
	int result;
	struct lb_connection *connection = verb_open_connection(options, &result);

	if (connection == NULL)
		return result;
	lb_connection_describe(connection, NULL, 0, &metadata, &error);
	result = metadata == NULL ? verb_report_failure(options, &error) : TOOL_DONE;
	if (metadata != NULL || error.code > 0) {
		double ms = (double)(clock_now_ns() - began_ns) / CLOCK_NS_PER_MS;

		if (metadata != NULL)
			error.code = report_unhealthy(metadata);
		result = TOOL_INTERNAL;
		if (output_open(&output, STDOUT_FILENO) == 0) {
			print_ping(&output, options, error.code == LB_OK ? metadata : NULL, &error, ms);
			result = close_output(&output);
		}
	}
	if (result == TOOL_DONE && options->check && (error.code != LB_OK || !is_all_open(metadata)))
		result = TOOL_REFUSED;
	lb_metadata_free(metadata);
	lb_connection_free(connection);
	return result;
}
