/* See progress.h. */
#include "client/tool/consume/delivery/progress.h"

#include <sys/param.h>

#include <errno.h>
#include <string.h>

#include "client/shared/tool.h"
#include "common/clock.h"
#include "common/durable.h"

enum { SAVE_INTERVAL_NS = CLOCK_NS_PER_S };

void
progress_init(struct progress *progress, struct output *standard)
{
	*progress = (struct progress){ .checkpoint.fd = -1, .held.fd = -1, .standard = standard, .due_ns = INT64_MAX };
}

int
progress_open(struct progress *progress, const char *path, const char *topic)
{
	return path == NULL ? TOOL_DONE : checkpoint_open(&progress->checkpoint, path, topic);
}

void
progress_close(struct progress *progress)
{
	checkpoint_close(&progress->checkpoint);
	checkpoint_close(&progress->held);
	reporter_finish(progress->reporter);
}

int
progress_start(struct progress *progress, int32_t partition, int64_t offset)
{
	if (progress->checkpoint.path == NULL)
		return 0;
	progress->due_ns = 0;
	return checkpoint_set(&progress->checkpoint, partition, offset);
}

static int
set_after(struct checkpoint *positions, int32_t partition, const struct lb_record *record)
{
	struct lb_fingerprint last = lb_record_fingerprint(record);

	return checkpoint_set_after(positions, partition, &last);
}

int
progress_add(struct progress *progress, int32_t partition, const struct lb_record *record)
{
	if (progress->checkpoint.path == NULL)
		return 0;
	if (progress->due_ns == INT64_MAX)
		progress->due_ns = clock_now_ns() + SAVE_INTERVAL_NS;
	return set_after(&progress->checkpoint, partition, record) == 0 ? progress_update(progress, false) : -1;
}

int
progress_hold(struct progress *progress, int32_t partition, const struct lb_record *record)
{
	return progress->checkpoint.path == NULL ? 0 : set_after(&progress->held, partition, record);
}

bool
progress_is_held(const struct progress *progress, int32_t partition)
{
	return checkpoint_get(&progress->held, partition) >= 0;
}

int
progress_release(struct progress *progress)
{
	for (int32_t i = 0; i < progress->held.count; i++) {
		if (!progress_is_held(progress, i))
			continue;
		if (checkpoint_set_after(&progress->checkpoint, i, &progress->held.positions[i].last) != 0)
			return -1;
		progress->due_ns = 0;
	}
	return progress_update(progress, true);
}

/* After a power cut, the checkpoint must not count records that the file has lost. A pipe or terminal gives EINVAL. */
static int
flush_results(struct progress *progress)
{
	if (durable_fdatasync(progress->standard->fd) != 0 && errno != EINVAL) {
		tool_say("cannot flush standard output: %s; %s keeps its positions", strerror(errno), progress->checkpoint.path);
		progress->flush_failed = true;
	}
	/* The file may have been removed since the last write checked it. */
	return output_check_name(progress->standard) != 0 || progress->flush_failed ? -1 : 0;
}

int
progress_update(struct progress *progress, bool at_once)
{
	if (progress->due_ns == INT64_MAX || (!at_once && clock_now_ns() < progress->due_ns))
		return 0;
	if (progress->flush_failed || (progress->needs_flush && flush_results(progress) != 0))
		return -1;
	if (checkpoint_save(&progress->checkpoint) != 0)
		return -1;
	reporter_note_save(progress->reporter, &progress->checkpoint);
	progress->needs_flush = false;
	progress->due_ns = INT64_MAX;
	return 0;
}

int
progress_timeout_ms(const struct progress *progress)
{
	if (progress->due_ns == INT64_MAX)
		return -1;
	return (int)(MAX(progress->due_ns - clock_now_ns(), 0) / CLOCK_NS_PER_MS) + 1;
}
