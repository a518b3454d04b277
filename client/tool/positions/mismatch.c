/* See mismatch.h. */
#include "client/tool/positions/mismatch.h"

#include <inttypes.h>
#include <string.h>

#include "client/shared/tool.h"
#include "client/tool/positions/fingerprint.h"
#include "client/tool/cli/selection.h"
#include "common/clock.h"

#define REWIND_ADVICE "check the broker's address and data; " \
	"after a restore, see \"Rewind consumers\" in logbroker-consumers(7) for seek --at-most"

static void
report_no_position(const struct checkpoint *checkpoint, int32_t partition)
{
	const char *path = checkpoint->path;

	if (checkpoint->http_text != NULL && position_find(&checkpoint->http, partition) == NULL)
		tool_say("%s has no position for %s/%d, so its lag counts from the log start; if the follower uses partitions=, "
		    "write that list to %s.partitions", path, checkpoint->topic, partition, checkpoint_file(checkpoint));
	else if (checkpoint->is_directory)
		tool_say("%s has no position for %s/%d, so its lag counts from the log start; check that its consumer runs", path,
		    checkpoint->topic, partition);
	else
		tool_say("%s has no position for %s/%d, so its lag counts from the log start until the job's next run", path,
		    checkpoint->topic, partition);
}

/*
 * Without a selection, warns about each partition that has records but no position. With one, returns false if it names a
 * partition that does not exist.
 */
static bool
report_selection(const struct checkpoint *checkpoint, const struct lb_topic_metadata *topic)
{
	const char *rest = checkpoint->selection;

	for (int32_t i = 0; rest == NULL && i < topic->partition_count; i++)
		if (checkpoint_get(checkpoint, i) < 0 &&
		    topic->partitions[i].high_watermark > topic->partitions[i].log_start_offset)
			report_no_position(checkpoint, i);
	for (int32_t i; rest != NULL && (i = selection_next(&rest)) >= 0;) {
		if (i >= topic->partition_count && checkpoint_get(checkpoint, i) < 0) {
			tool_say("%s: the job selects %s/%d, which does not exist; correct its %s", checkpoint->path, topic->name,
			    i, checkpoint->http_text != NULL ? ".partitions file" : "-p");
			return false;
		}
	}
	return true;
}

bool
mismatch_report_positions(const struct checkpoint *checkpoint, const struct lb_topic_metadata *topic)
{
	bool reached = report_selection(checkpoint, topic);

	for (int32_t i = 0; i < checkpoint->count; i++) {
		const struct lb_partition_metadata *partition = i < topic->partition_count ? &topic->partitions[i] : NULL;
		int64_t position = checkpoint_get(checkpoint, i);

		if (position < 0 && (partition != NULL || checkpoint->selection != NULL ||
		    position_find(&checkpoint->http, i) == NULL))
			continue;
		if (partition == NULL || position > partition->high_watermark)
			reached = false;
		if (partition == NULL)
			tool_say("%s has a position for %s/%d, which does not exist; check the broker's address and broker.ini",
			    checkpoint->path, topic->name, i);
		else if (position < partition->log_start_offset)
			tool_say("%s: %s/%d: the unread records at offsets %" PRId64 " to %" PRId64 " are gone from the log; "
			    "to continue after them, %s", checkpoint->path, topic->name, i, position,
			    partition->log_start_offset - 1, checkpoint->is_directory ? "run the consumer" :
			    checkpoint->http_text != NULL ? "read with on_gap=earliest" : "read with --on-gap earliest");
		else if (partition->high_watermark >= 0 && position > partition->high_watermark)
			tool_say("%s: %s/%d: position %" PRId64 " is beyond the log end %" PRId64 "; " REWIND_ADVICE,
			    checkpoint->path, topic->name, i, position, partition->high_watermark);
	}
	return reached;
}

void
mismatch_report_fingerprints(struct checkpoint *checkpoint, const struct lb_topic_metadata *topic, const struct options *options,
    int64_t deadline_ns)
{
	struct lb_connection_options how = lb_connection_defaults();
	struct lb_connection *connection = NULL;
	struct tool_reason ignored = {};	/* A user who reports the lag may be unable to read that file. */

	checkpoint_read_fingerprints(checkpoint, &ignored);
	for (int32_t i = 0; i < checkpoint->count && i < topic->partition_count; i++) {
		const struct checkpoint_position *position = &checkpoint->positions[i];
		bool differs;

		if (position->last.bytes == 0 || lb_metadata_status(topic, i) == LB_PARTITION_CLOSED)
			continue;
		how.timeout_ms = (int)((deadline_ns - clock_now_ns()) / CLOCK_NS_PER_MS);
		if (how.timeout_ms <= 0)
			break;
		if (connection == NULL && lb_connection_open(&connection, options->address, &how, NULL) != LB_OK)
			break;
		if (fingerprint_compare(connection, topic, i, &position->last, &differs, NULL) != LB_OK)
			break;
		if (differs)
			tool_say("%s: %s/%d: position %" PRId64 " is from another log, so its lag is wrong; " REWIND_ADVICE,
			    checkpoint->path, topic->name, i, position->next);
	}
	lb_connection_free(connection);
}

void
mismatch_report_left_out(const struct checkpoint *checkpoints, int count, const struct lb_topic_metadata *topic)
{
	for (int32_t p = 0; p < topic->partition_count; p++) {
		const struct lb_partition_metadata *partition = &topic->partitions[p];
		bool has_job = false, is_read = false;

		for (int i = 0; i < count; i++) {
			if (strcmp(checkpoints[i].topic, topic->name) != 0)
				continue;
			has_job = true;
			is_read |= checkpoint_resume_offset(&checkpoints[i], partition) >= 0;
		}
		if (has_job && !is_read && partition->high_watermark > partition->log_start_offset) {
			tool_say("%s/%d has records, but none of the given checkpoints selects it", topic->name, p);
			return;
		}
	}
}
