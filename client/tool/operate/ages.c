/* See ages.h. */
#include "client/tool/operate/ages.h"

#include <sys/param.h>
#include <sys/stat.h>

#include <stdio.h>
#include <stdlib.h>

#include "client/tool/cli/verb.h"
#include "common/array.h"
#include "common/clock.h"

enum { UNANSWERED_MAX = 256 };

static void
add_record(struct ages *ages, const char *topic, const struct lb_partition_metadata *partition, int64_t offset)
{
	if (offset < 0 || offset > partition->high_watermark || ages->result != TOOL_DONE)
		return;
	if (array_reserve(&ages->records, &ages->capacity, ages->count + 1, sizeof(*ages->records)) == -1) {
		tool_say("out of memory");
		ages->result = TOOL_INTERNAL;
		return;
	}
	ages->records[ages->count++] = (struct ages_record){ topic, partition, offset, -1, -1, ages, false };
}

void
ages_add_ends(struct ages *ages, const struct lb_topic_metadata *topic)
{
	for (int32_t i = 0; i < topic->partition_count; i++) {
		const struct lb_partition_metadata *partition = &topic->partitions[i];

		add_record(ages, topic->name, partition, partition->log_start_offset);
		if (partition->high_watermark - 1 > partition->log_start_offset)
			add_record(ages, topic->name, partition, partition->high_watermark - 1);
	}
}

void
ages_add_positions(struct ages *ages, const struct lb_topic_metadata *topic, const struct checkpoint *checkpoint)
{
	for (int32_t i = 0; i < topic->partition_count; i++)
		if (ages->options->times || lb_metadata_status(topic, i) != LB_PARTITION_CLOSED)
			add_record(ages, topic->name, &topic->partitions[i],
			    checkpoint_resume_offset(checkpoint, &topic->partitions[i]));
}

/* Sorts by worker first, so that the connection moves to each worker once. */
static int
compare_records(const void *left, const void *right)
{
	const struct ages_record *a = left, *b = right;

	if (a->partition->group != b->partition->group)
		return a->partition->group < b->partition->group ? -1 : 1;
	if (a->partition != b->partition)
		return (uintptr_t)a->partition < (uintptr_t)b->partition ? -1 : 1;
	return a->offset < b->offset ? -1 : a->offset > b->offset ? 1 : 0;
}

/* Reports a silent worker once, and a refusal once for its topic. */
static void
note_failure(struct ages_record *record, const struct lb_error *error)
{
	struct ages *ages = record->ages;
	bool repeated = ages->reported != NULL && ages->reported->topic == record->topic && ages->reported_code == error->code;

	record->denied = error->code == LB_ACCESS_DENIED;
	if (ages->stuck || ages->unsupported || repeated)
		return;
	ages->stuck = error->code < 0;
	ages->unsupported = error->code == LB_UNSUPPORTED_VERSION;
	ages->reported = ages->stuck ? NULL : record;
	ages->reported_code = error->code;
	ages->result = tool_exit_code(error->code);
	if (ages->options->times)
		verb_report_times_failure(ages->options, error);
}

static void
take_answer(void *context, const struct lb_times *times, const struct lb_time_mark *marks, const struct lb_error *error)
{
	struct ages_record *record = context;

	record->ages->unanswered--;
	if (error != NULL) {
		note_failure(record, error);
	} else if (times->mark_count == 0 || marks[0].offset >= record->partition->high_watermark) {
		record->age_s = 0;	/* records that arrived after METADATA are not listed */
	} else {
		int64_t written_ms = marks[0].time_ms < 0 ? ~marks[0].time_ms : marks[0].time_ms;

		record->time_ms = marks[0].time_ms;
		record->age_s = (MAX(times->now_ms, written_ms) - written_ms) / 1000;
	}
}

static void
await_answers(struct ages *ages, struct lb_connection *connection, size_t unanswered_max)
{
	while (ages->unanswered > unanswered_max && !ages->stuck)
		lb_source_poll(lb_connection_source(connection), ages->options->timeout_ms);
}

/* Asks for the records of one worker, from `first` on. Returns the index after them. */
static size_t
ask_worker(struct ages *ages, struct lb_connection *connection, size_t first)
{
	size_t i;

	for (i = first; i < ages->count && ages->records[i].partition->group == ages->records[first].partition->group; i++) {
		struct ages_record *record = &ages->records[i];
		struct lb_error error;

		if (ages->stuck || ages->unsupported)
			continue;
		if (lb_connection_submit_times(connection, record->topic, record->partition->partition, record->offset, 1,
		    take_answer, record, &error) == LB_OK)
			ages->unanswered++;
		else
			note_failure(record, &error);
		await_answers(ages, connection, UNANSWERED_MAX - 1);
	}
	await_answers(ages, connection, 0);
	return i;
}

void
ages_ask(struct ages *ages, struct lb_connection **connection)
{
	if (ages->count > 0)
		qsort(ages->records, ages->count, sizeof(*ages->records), compare_records);
	for (size_t next = 0; next < ages->count;) {
		if (*connection == NULL && (*connection = verb_open_connection(ages->options, &ages->result)) == NULL)
			return;
		next = ask_worker(ages, *connection, next);
		if (ages->stuck) {
			lb_connection_free(*connection);
			*connection = NULL;
			ages->stuck = false;
		}
	}
}

struct ages_record
ages_get(const struct ages *ages, const struct lb_partition_metadata *partition, int64_t offset)
{
	const struct ages_record key = { .partition = partition, .offset = offset, .time_ms = -1, .age_s = -1 };
	const struct ages_record *found =
	    ages->count > 0 ? bsearch(&key, ages->records, ages->count, sizeof(key), compare_records) : NULL;

	return found != NULL ? *found : key;
}

int64_t
ages_get_lag(const struct ages *ages, const struct checkpoint *checkpoint, const struct lb_partition_metadata *partition)
{
	int64_t offset = checkpoint_resume_offset(checkpoint, partition), age_s = ages_get(ages, partition, offset).age_s;
	char path[PATH_MAX + 16];
	struct stat file;

	if (age_s < 0 || offset >= partition->log_start_offset)
		return age_s;
	snprintf(path, sizeof(path), "%s/%d", checkpoint->path, partition->partition);
	if (stat(checkpoint->is_directory ? path : checkpoint->path, &file) != 0)
		return age_s;
	return MAX(age_s, clock_wall_ms() / 1000 - file.st_mtime);
}

bool
ages_is_missing(const struct ages *ages, const struct lb_partition_metadata *partition, int64_t offset)
{
	struct ages_record record = ages_get(ages, partition, offset);

	return record.age_s < 0 && !record.denied && !ages->unsupported;
}

void
ages_free(struct ages *ages)
{
	free(ages->records);
}
