/* See textfile.h. */
#include "client/tool/textfile.h"

#include <inttypes.h>
#include <string.h>
#include <time.h>

#include "common/utf8.h"

enum metric { OFFSET, LOG_START, LAG, AGE, TIMESTAMP, METRIC_COUNT };

static const struct {
	const char *name, *help;
} metrics[METRIC_COUNT] = {
	[OFFSET] = { "logbroker_checkpoint_offset", "The next offset that the job reads." },
	[LOG_START] = { "logbroker_checkpoint_log_start_offset", "Offset of the first readable record." },
	[LAG] = { "logbroker_checkpoint_lag_records", "Records left to read, including those that are gone." },
	[AGE] = { "logbroker_checkpoint_lag_seconds", "Age of the first unread record; 0 if the job has read all." },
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

/* Negative: unknown. */
static int64_t
get_value(enum metric metric, const struct lb_partition_metadata *partition, int64_t offset, const struct ages *ages)
{
	if (metric == AGE)
		return ages_get(ages, partition, offset).age_s;
	return metric == OFFSET ? offset : metric == LAG ? partition->high_watermark - offset : partition->log_start_offset;
}

static void
put_checkpoint(struct output *output, enum metric metric, const struct checkpoint *checkpoint,
    const struct lb_topic_metadata *topic, const struct ages *ages)
{
	if (metric == TIMESTAMP) {
		begin_series(output, metric, checkpoint);
		output_print(output, "} %" PRId64 "\n", (int64_t)time(NULL));
		return;
	}
	for (int32_t i = 0; i < topic->partition_count; i++) {
		const struct lb_partition_metadata *partition = &topic->partitions[i];
		int64_t offset = checkpoint_resume_offset(checkpoint, partition);
		int64_t value = offset >= 0 ? get_value(metric, partition, offset, ages) : -1;

		if (value < 0)
			continue;
		begin_series(output, metric, checkpoint);
		output_print(output, ",partition=\"%d\"} %" PRId64 "\n", i, value);
	}
}

static bool
is_repeated(const struct checkpoint *checkpoints, int index)
{
	for (int i = 0; i < index; i++)
		if (strcmp(checkpoints[i].path, checkpoints[index].path) == 0)
			return true;
	return false;
}

void
textfile_put(struct output *output, const struct checkpoint *checkpoints, const struct lb_topic_metadata *const *topics,
    int count, const struct ages *ages)
{
	for (enum metric metric = 0; metric < METRIC_COUNT; metric++) {
		output_print(output, "# HELP %s %s\n# TYPE %s gauge\n", metrics[metric].name, metrics[metric].help,
		    metrics[metric].name);
		for (int i = 0; i < count; i++)
			if (!is_repeated(checkpoints, i))
				put_checkpoint(output, metric, &checkpoints[i], topics[i], ages);
	}
}
