/* See ending.h. */
#include "worker/recovery/ending.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/topics.h"
#include "worker/recovery/hole.h"
#include "worker/recovery/journal_set.h"
#include "worker/recovery/missing.h"
#include "worker/recovery/refuse.h"
#include "worker/storage/direct.h"

#define RESTORE_OR_REPAIR "Nothing was changed. " REFUSE_ADVICE

static int
check_survey(struct recovery *r)
{
	const struct survey *survey = r->survey;
	const char *found = record_format_name(survey->manifest.format);

	if (survey->manifest.format != r->settings->record_format)
		return refuse_log(r, "its records are %s, but record_format = %s is configured for this topic; nothing was "
		    "changed. Set record_format = %s for it again, or move the directory away and remove its file in "
		    TOPICS_KNOWN_NAME "/ to begin a new log",
		    found, record_format_name(r->settings->record_format), found);
	if (survey->verdict == SURVEY_ACTIVE_MISSING)
		return refuse_log(r, "%s/%020" PRId64 ".log is missing, the log's active segment. " RESTORE_OR_REPAIR, r->name,
		    survey->manifest.active_base);
	if (survey->verdict == SURVEY_BEYOND_END)
		return refuse_log(r, "%s/%020" PRId64 ".log begins beyond the log end, and the manifest does not list it. Nothing "
		    "was changed. Move the file away, or restore the segments before it; then restart the broker", r->name,
		    survey->beyond_base);
	return 0;
}

/* By which descriptor is the segment `base`, open as `fd`, to be read? Returns it, or -1 with the reason in `why`. */
static int
open_to_read(struct recovery *r, int64_t base, int fd)
{
	char file[SEGMENT_NAME_BYTES];
	int direct_fd;

	if (!start_rules[r->start].reads_disk)
		return fd;
	segment_name(file, base);
	direct_fd = direct_open(r->dir_fd, file);
	if (direct_fd != -1)
		return direct_fd;
	if (errno != EOPNOTSUPP)
		return refuse_disk(r, base, "open");
	/* Then what the cache shows is all there is; or all that anybody can see, and no force is known to have failed. */
	if (!start_follows_failure(r->start) || !direct_has_disk(fd))
		return fd;
	r->failed = true;
	return refuse_log(r, "%s/%020" PRId64 ".log: cannot check what reached the disk, because the file system lacks "
	    "O_DIRECT. Stop the broker, unmount the file system and mount it again, or restart the machine", r->name, base);
}

void
ending_close(struct ending *tail)
{
	if (tail->segment == NULL)
		return;
	if (tail->read_fd != tail->segment->fd && tail->read_fd != -1)
		close(tail->read_fd);
	segment_drop(tail->segment);
}

/* Does it end where the clean stop says that the log does? */
static bool
was_left(const struct recovery *r, const struct segment *segment)
{
	const struct stop_state *stopped = r->stopped;

	return stopped != NULL && stopped->base == segment->base && stopped->end == segment->end
	    && stopped->position == segment->bytes;
}

/* From the recovery point on, or from the beginning. */
static int
scan_tail(struct recovery *r, struct ending *tail, bool indexed)
{
	struct segment *segment = tail->segment;

	if (tail->file_bytes == -1
	    || (indexed && index_file_take(&tail->index, r->dir_fd, segment, tail->read_fd, tail->file_bytes, INT64_MAX) == -1))
		return -1;
	/* Without the recovery point, damage in flushed records would be cut like a torn write. */
	if (tail->index.segment_error != 0) {
		errno = tail->index.segment_error;
		return -1;
	}
	tail->scan = (struct scan){ .records = segment->end - segment->base, .position = segment->bytes,
		.verdict = RECORD_END };
	tail->as_left = was_left(r, segment);
	if (tail->as_left)
		return 0;
	if (scan_records_on(tail->read_fd, segment->format, segment->base, tail->file_bytes, &segment->index,
	    &tail->scan) == -1)
		return -1;
	segment->end = segment->base + tail->scan.records;
	segment->bytes = tail->scan.position;
	/* What was not forced when a living process released the log is not in its index, and was read just now. */
	tail->as_left = start_rules[r->start].leaves_unflushed && was_left(r, segment);
	return 0;
}

/* On success, and only then, ending_close must follow. */
static int
read_tail(struct recovery *r, struct ending *tail, const struct listing_segment *listed)
{
	const struct partition_settings *settings = r->settings;
	int64_t base = listed->base;
	int fd = segment_open_file(r->dir_fd, base, O_RDWR);
	struct segment *segment;

	if (fd == -1)
		return refuse_errno(r, base, "open");
	segment = segment_new(fd, base, settings->record_format, settings->index_interval_bytes);
	if (segment == NULL) {
		close(fd);
		errno = ENOMEM;
		return refuse_errno(r, base, "open");
	}
	*tail = (struct ending){ .segment = segment, .file_bytes = segment_file_bytes(fd) };
	tail->read_fd = open_to_read(r, base, fd);
	if (tail->read_fd == -1)
		goto fail;
	if (scan_tail(r, tail, listed->indexed) == 0)
		return 0;
	refuse_disk(r, base, "read");
fail:
	ending_close(tail);
	tail->segment = NULL;
	return -1;
}

/* A move loses no unflushed record, so a log that lacks one is an old copy. */
static int
check_published(struct recovery *r, int64_t end)
{
	bool is_moved = r->known->move != BOARD_NOT_MOVED && !r->only_looks;
	int64_t needed_end = is_moved ? r->known->shown_end : r->needed_end;

	if (end >= needed_end)
		return 0;
	r->is_too_short = true;
	return refuse_log(r, "the log on disk ends at offset %" PRId64 ", but %" PRId64 " had been %s: acknowledged records "
	    "are lost. Nothing was changed. Restore the directory from a backup; or stop and start the whole broker to "
	    "accept the loss", end, needed_end,
	    start_rules[r->start].reaches == START_REACH_DURABLE_END && !is_moved ? "flushed" : "published");
}

/* Returns the end of the run in which the segment's valid records end, or -1. On a full disk, a replay may stop inside its run. */
static int64_t
find_run_end(const struct recovery *r, const struct segment *segment)
{
	const struct journal_set *set = r->known->journals;
	const struct journal_run *run = NULL;
	int64_t end = -1;

	while (set != NULL && (run = journal_set_next(set, r->name, run)) != NULL)
		if (run->entry.base == segment->base && run->entry.offset <= segment->end && segment->end <= run->entry.end_offset)
			end = MAX(end, run->entry.end_offset);
	return end;
}

/* The records after damage may have been acknowledged, so they must not be cut. Only checksums can find them. */
static int
check_damage(struct recovery *r, const struct ending *tail)
{
	const struct segment *segment = tail->segment;
	int64_t run_end = find_run_end(r, segment);
	bool damaged;

	if (segment->format != RECORD_CRC32C || segment->bytes == tail->file_bytes || tail->as_left || tail->index.unread != 0)
		return 0;
	/* The journal has the invalid record, so the cause does not matter. */
	if (r->only_looks && segment->end < run_end)
		return 0;
	if (hole_judge(tail->read_fd, segment->bytes, tail->file_bytes, r->settings->mapped, run_end != -1, &damaged) == -1)
		return refuse_disk(r, segment->base, "read");
	if (!damaged)
		return 0;
	return refuse_log(r, "%s/%020" PRId64 ".log is damaged at position %" PRId64 ", offset %" PRId64 " (%s), and more records "
	    "follow. Nothing was changed. Stop the broker; then restore the file from a backup, or give up only the damaged "
	    "records with: logbroker repair --drop-damaged --apply '%s/%s'", r->name, segment->base, segment->bytes, segment->end,
	    record_verdict_text(tail->scan.verdict), recovery_name_data_dir(r), r->name);
}

static void
take_active(struct recovery *r, const struct ending *tail)
{
	segment_hold(tail->segment);
	r->active = tail->segment;
	r->index = tail->index;
	r->as_left = tail->as_left;
}

int
ending_find(struct recovery *r, struct ending *tail)
{
	if (check_survey(r) == -1)
		return -1;
	if (r->survey->verdict == SURVEY_NEW)
		return missing_check(r) == -1 ? -1 : check_published(r, 0);
	if (read_tail(r, tail, recovery_find_active_file(r)) == -1)
		return -1;
	if (tail->segment->end < tail->index.forced_end)
		return refuse_log(r, "%s/%020" PRId64 ".log ends at offset %" PRId64 ", but had been flushed up to offset %" PRId64
		    ": acknowledged records are lost. " RESTORE_OR_REPAIR, r->name, tail->segment->base, tail->segment->end,
		    tail->index.forced_end);
	if (check_damage(r, tail) == -1 || check_published(r, tail->segment->end) == -1)
		return -1;
	take_active(r, tail);
	return 0;
}

int
ending_check_released(struct recovery *r)
{
	const struct stop_state *told = r->stopped;

	if (r->start != START_RELEASED || r->as_left || r->active == NULL)
		return 0;
	return refuse_log(r, "%s/%020" PRId64 ".log: the previous worker released the log at offset %" PRId64 ", position "
	    "%" PRId64 ", but it ends at offset %" PRId64 ", position %" PRId64 ". Nothing was changed. Stop any other "
	    "process that writes to the file, then restart the partition's worker", r->name, r->active->base, told->end,
	    told->position, r->active->end, r->active->bytes);
}
