/* See textfile.h. */
#include "client/tool/operate/textfile.h"

#include <inttypes.h>
#include <string.h>
#include <time.h>

#include "client/tool/cli/selection.h"
#include "common/utf8.h"

enum metric { OFFSET, LOG_START, LAG, AGE, INCOMPLETE, TIMESTAMP, METRIC_COUNT };

static const struct {
	const char *name, *help;
} metrics[METRIC_COUNT] = {
	[OFFSET] = { "logbroker_checkpoint_offset", "The next offset that the job reads." },
	[LOG_START] = { "logbroker_checkpoint_log_start_offset", "Offset of the first readable record." },
	[LAG] = { "logbroker_checkpoint_lag_records", "Records left to read, including those that are gone." },
	[AGE] = { "logbroker_checkpoint_lag_seconds", "Age of the first unread record; 0 if the job has read all." },
	[INCOMPLETE] = { "logbroker_checkpoint_report_incomplete", "1 if the lag of a partition is unknown; otherwise absent." },
	[TIMESTAMP] = { "logbroker_checkpoint_report_timestamp_seconds", "When the checkpoint was compared with the log." },
};

/* A backslash becomes \x5c, so that different paths never give the same label. */
static void
put_path(struct output *output, const char *path)
{
	const uint8_t *p = (const uint8_t *)path, *end = p + strlen(path);

	while (p < end) {
		size_t length = utf8_length(p, (size_t)(end - p));

		if (length == 0 || *p < ' ' || *p == 0x7F || *p == '\\' || (*p == 0xC2 && p[1] < 0xA0)) {
			output_print(output, "\\\\x%02x", *p++);
			continue;
		}
		if (*p == '"')
			output_put(output, "\\", 1);
		output_put(output, p, length);
		p += length;
	}
}

/* Leaves the list of labels open. */
static void
begin_series(struct output *output, enum metric metric, const struct checkpoint *checkpoint)
{
	output_print(output, "%s{checkpoint=\"", metrics[metric].name);
	put_path(output, checkpoint->path);
	output_print(output, "\",topic=\"%s\"", checkpoint->topic);
}

/* Returns a negative number if the value is unknown. */
static int64_t
get_value(enum metric metric, const struct checkpoint *checkpoint, const struct lb_partition_metadata *partition,
    const struct ages *ages)
{
	int64_t offset = checkpoint_resume_offset(checkpoint, partition);

	if (metric == AGE)
		return ages_get_lag(ages, checkpoint, partition);
	return metric == OFFSET ? offset : metric == LAG ? partition->high_watermark - offset : partition->log_start_offset;
}

/* An HTTP position can have a place without an offset. It is unresolved if the broker has refused to find that offset. */
static bool
has_lag(const struct checkpoint *checkpoint, const struct lb_partition_metadata *partition)
{
	int64_t offset = checkpoint_resume_offset(checkpoint, partition);
	bool is_unresolved = checkpoint_get(checkpoint, partition->partition) < 0 &&
	    position_find(&checkpoint->http, partition->partition) != NULL;

	return offset >= 0 && offset <= partition->high_watermark && !is_unresolved;
}

bool
textfile_is_complete(const struct textfile_job *job, const struct ages *ages)
{
	for (int32_t i = 0; job->fits_log && i < job->topic->partition_count; i++) {
		const struct lb_partition_metadata *partition = &job->topic->partitions[i];

		if (selection_has(job->checkpoint->selection, i) && (!has_lag(job->checkpoint, partition) ||
		    ages_is_missing(ages, partition, checkpoint_resume_offset(job->checkpoint, partition))))
			return false;
	}
	return job->fits_log;
}

static void
put_partitions(struct output *output, enum metric metric, const struct textfile_job *job, const struct ages *ages)
{
	for (int32_t i = 0; job->topic != NULL && i < job->topic->partition_count; i++) {
		const struct lb_partition_metadata *partition = &job->topic->partitions[i];
		int64_t value = has_lag(job->checkpoint, partition) ? get_value(metric, job->checkpoint, partition, ages) : -1;

		if (value < 0)
			continue;
		begin_series(output, metric, job->checkpoint);
		output_print(output, ",partition=\"%d\"} %" PRId64 "\n", i, value);
	}
}

static void
put_job(struct output *output, enum metric metric, const struct textfile_job *job, const struct ages *ages)
{
	if (metric != TIMESTAMP && metric != INCOMPLETE) {
		put_partitions(output, metric, job, ages);
	} else if (metric == TIMESTAMP || !textfile_is_complete(job, ages)) {
		begin_series(output, metric, job->checkpoint);
		output_print(output, "} %" PRId64 "\n", metric == TIMESTAMP ? (int64_t)time(NULL) : 1);
	}
}

static bool
is_repeated(const struct textfile_job *jobs, int index)
{
	for (int i = 0; i < index; i++)
		if (strcmp(jobs[i].checkpoint->path, jobs[index].checkpoint->path) == 0)
			return true;
	return false;
}

void
textfile_put(struct output *output, const struct textfile_job *jobs, int count, const struct ages *ages)
{
	for (enum metric metric = 0; metric < METRIC_COUNT; metric++) {
		output_print(output, "# HELP %s %s\n# TYPE %s gauge\n", metrics[metric].name, metrics[metric].help,
		    metrics[metric].name);
		for (int i = 0; i < count; i++)
			if (!is_repeated(jobs, i))
				put_job(output, metric, &jobs[i], ages);
	}
}
