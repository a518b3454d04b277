/*
 * Which records count as read: see progress.h.
 */
#include "client/tool/progress.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/shared/tool.h"
#include "common/clock.h"
#include "common/durable.h"

enum { SAVE_INTERVAL_NS = CLOCK_NS_PER_S, PIPE_CHECK_MS = 10 };

struct pending_record {
	int64_t end_bytes;	/* the output position after the record */
	int32_t partition;
	struct lb_fingerprint fingerprint;
};

int
progress_open(struct progress *progress, const char *path, const char *topic, struct output *output)
{
	*progress = (struct progress){ .checkpoint.fd = -1, .output = output, .due_ns = INT64_MAX };
	return path == NULL ? TOOL_DONE : checkpoint_open(&progress->checkpoint, path, topic);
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
	if (progress->due_ns == INT64_MAX)
		progress->due_ns = clock_now_ns() + SAVE_INTERVAL_NS;
	return 0;
}

/* Counts the written records as read, except for those in the last unread_bytes. */
static int
move_positions(struct progress *progress, int unread_bytes)
{
	int64_t read_bytes = progress->output->written_bytes - unread_bytes;
	struct pending_record *pending = progress->pending;
	size_t n;

	for (n = 0; n < progress->count && pending[n].end_bytes <= read_bytes; n++)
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

	if (output->fd < 0 || output->written_bytes == 0)
		return checkpoint_save(&progress->checkpoint);
	if (durable_fdatasync(output->fd) != 0 && errno != EINVAL) {
		tool_say("cannot flush standard output: %s; %s keeps its positions", strerror(errno), progress->checkpoint.path);
		progress->flush_failed = true;
	}
	/* The file may have been removed since the last write checked it. */
	if (output_check_name(output) != 0 || progress->flush_failed)
		return -1;
	return checkpoint_save(&progress->checkpoint);
}

int
progress_update(struct progress *progress, bool at_once)
{
	if (progress->count > 0 && move_positions(progress, output_unread_bytes(progress->output)) != 0)
		return -1;
	if (!at_once && clock_now_ns() < progress->due_ns)
		return 0;
	if (progress->unsaved && save_positions(progress) != 0)
		return -1;
	progress->unsaved = false;
	progress->due_ns = progress->count > 0 ? clock_now_ns() + SAVE_INTERVAL_NS : INT64_MAX;
	return 0;
}

int
progress_finish(struct progress *progress)
{
	struct pollfd reader_gone = { .fd = progress->output->fd };
	int unread_bytes, before_bytes = 0, stalled_ms = 0;

	while (progress->count > 0 && (unread_bytes = output_unread_bytes(progress->output)) > 0 &&
	    poll(&reader_gone, 1, PIPE_CHECK_MS) <= 0) {
		stalled_ms = unread_bytes == before_bytes ? stalled_ms + PIPE_CHECK_MS : 0;
		before_bytes = unread_bytes;
		if (stalled_ms >= OUTPUT_PATIENCE_MS) {	/* the reader may be waiting for our exit */
			tool_say("%d bytes are still in the pipe and now count as read; --exec saves only what was processed",
			    unread_bytes);
			return move_positions(progress, 0) == 0 ? progress_update(progress, true) : -1;
		}
		if (progress_update(progress, false) != 0)
			return -1;
	}
	return progress_update(progress, true);
}
