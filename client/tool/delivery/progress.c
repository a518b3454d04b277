/*
 * Which records count as read: see progress.h.
 */
#include "client/tool/delivery/progress.h"

#include <sys/param.h>

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/shared/tool.h"
#include "common/clock.h"
#include "common/durable.h"

enum { SAVE_INTERVAL_NS = CLOCK_NS_PER_S };

struct pending_record {
	int64_t end_bytes;	/* the output position after the record */
	int32_t partition;
	struct lb_fingerprint fingerprint;
};

int
progress_open(struct progress *progress, const char *path, const char *topic, struct output *output)
{
	*progress = (struct progress){ .checkpoint.fd = -1, .output = output, .due_ns = INT64_MAX };
	if (path == NULL)
		return TOOL_DONE;
	drain_open(&progress->drain, output);
	return checkpoint_open(&progress->checkpoint, path, topic);
}

void
progress_close(struct progress *progress)
{
	checkpoint_close(&progress->checkpoint);
	free(progress->pending);
}

int
progress_start(struct progress *progress, int32_t partition, int64_t offset)
{
	if (progress->checkpoint.path == NULL)
		return 0;
	progress->unsaved = true;
	progress->due_ns = 0;
	return checkpoint_set(&progress->checkpoint, partition, offset);
}

int
progress_add(struct progress *progress, int32_t partition, const struct lb_record *record)
{
	int64_t end_bytes = progress->output->written_bytes + (int64_t)progress->output->used;

	if (progress->checkpoint.path == NULL || progress->output->closed || progress->output->failed)
		return 0;
	if (progress->count == progress->capacity) {
		size_t capacity = progress->capacity * 2 + 1024;
		struct pending_record *grown = reallocarray(progress->pending, capacity, sizeof(*grown));

		if (grown == NULL) {
			tool_say("out of memory");
			return -1;
		}
		progress->pending = grown;
		progress->capacity = capacity;
	}
	progress->pending[progress->count++] = (struct pending_record){ end_bytes, partition, lb_record_fingerprint(record) };
	if (progress->drain.is_pipe && end_bytes > progress->end_bytes)
		progress->output->limit_bytes = progress->end_bytes;
	progress->end_bytes = end_bytes;
	if (progress->due_ns == INT64_MAX)
		progress->due_ns = clock_now_ns() + SAVE_INTERVAL_NS;
	return 0;
}

static int
move_positions(struct progress *progress)
{
	struct pending_record *pending = progress->pending;
	size_t n;

	for (n = 0; n < progress->count && pending[n].end_bytes <= progress->drain.done_bytes; n++)
		if (checkpoint_set_after(&progress->checkpoint, pending[n].partition, &pending[n].fingerprint) != 0)
			return -1;
	if (n > 0) {
		progress->unsaved = true;
		progress->count -= n;
		memmove(pending, pending + n, progress->count * sizeof(*pending));
	}
	return 0;
}

/* Flushes an output file first: after a power cut the checkpoint must not count records that the file has lost. */
static int
save_positions(struct progress *progress)
{
	struct output *output = progress->output;

	if (progress->flush_failed)
		return -1;
	if (output->fd < 0 ? !progress->command_wrote : output->written_bytes == 0)
		return checkpoint_save(&progress->checkpoint);
	if (durable_fdatasync(STDOUT_FILENO) != 0 && errno != EINVAL) {
		tool_say("cannot flush standard output: %s; %s keeps its positions", strerror(errno), progress->checkpoint.path);
		progress->flush_failed = true;
	}
	/* The file may have been removed since the last write checked it. */
	if (output_check_name(output) != 0 || progress->flush_failed)
		return -1;
	progress->command_wrote = false;
	return checkpoint_save(&progress->checkpoint);
}

static bool
is_holding(const struct progress *progress)
{
	return progress->output->limit_bytes < progress->end_bytes && progress->output->used > 0;
}

static int
save_if_due(struct progress *progress, bool at_once)
{
	if (!at_once && clock_now_ns() < progress->due_ns)
		return 0;
	if (progress->unsaved && save_positions(progress) != 0)
		return -1;
	progress->unsaved = false;
	progress->due_ns = progress->count > 0 ? clock_now_ns() + SAVE_INTERVAL_NS : INT64_MAX;
	return 0;
}

static int
write_and_save(struct progress *progress, bool at_once)
{
	do {
		if (output_ready_bytes(progress->output) > 0)
			drain_write(&progress->drain, progress->output);
		if (progress->count > 0)
			drain_measure(&progress->drain, progress->output);
		if (move_positions(progress) != 0 || save_if_due(progress, at_once) != 0)
			return -1;
	} while (output_ready_bytes(progress->output) > 0);
	return 0;
}

void
progress_release(struct progress *progress)
{
	if (progress->drain.is_pipe)
		progress->output->limit_bytes = progress->end_bytes;
}

int
progress_flush(struct progress *progress)
{
	return write_and_save(progress, false);
}

int
progress_update(struct progress *progress, bool at_once)
{
	if (write_and_save(progress, at_once) != 0)
		return -1;
	if (!is_holding(progress) || progress->drain.taken_bytes < progress->output->written_bytes)
		return 0;
	progress_release(progress);
	return write_and_save(progress, at_once);
}

int
progress_timeout_ms(const struct progress *progress)
{
	if (is_holding(progress))
		return drain_pause_ms(&progress->drain);
	if (progress->due_ns == INT64_MAX)
		return -1;
	return (int)(MAX(progress->due_ns - clock_now_ns(), 0) / CLOCK_NS_PER_MS) + 1;
}

static bool
is_all_taken(const struct progress *progress)
{
	return progress->count == 0 || progress->drain.taken_bytes >= progress->end_bytes;
}

static int
await_reader(struct progress *progress)
{
	struct output *output = progress->output;
	int64_t began_ns = clock_now_ns();
	bool said = false, abandoned;

	while (!is_all_taken(progress) && !output->closed && !output->failed) {
		bool stalled = (clock_now_ns() - MAX(began_ns, progress->drain.taken_ns)) / CLOCK_NS_PER_MS >= OUTPUT_PATIENCE_MS;
		bool delays_stop = tool_stopped() && (clock_now_ns() - began_ns) / CLOCK_NS_PER_MS >= OUTPUT_PATIENCE_MS;

		if (stalled && tool_stopped())
			break;
		if ((stalled || delays_stop) && !said) {
			tool_say("waiting for the reader of standard output to take the last records%s",
			    delays_stop ? "; a second signal ends the wait, and the next run repeats them" : "");
			said = true;
		}
		abandoned = drain_is_abandoned(output, drain_pause_ms(&progress->drain));
		if (progress_update(progress, false) != 0)
			return -1;
		if (abandoned)
			output->closed = true;
	}
	return 0;
}

int
progress_finish(struct progress *progress, bool ended)
{
	int result = progress_update(progress, false) == 0 ? await_reader(progress) : -1;

	progress->output->limit_bytes = INT64_MAX;
	output_flush(progress->output);
	if (result != 0)
		return -1;
	/* A signal may have ended the reader too, in the middle of the last record. */
	if (ended && !tool_stopped() && is_all_taken(progress))
		progress->drain.done_bytes = progress->end_bytes;
	if (move_positions(progress) != 0 || save_if_due(progress, true) != 0)
		return -1;
	if (progress->count > 0 && !tool_stopped() && !progress->output->failed)
		tool_say("the reader of standard output has exited; "
		    "the next run repeats the records that it may not have processed");
	return 0;
}
