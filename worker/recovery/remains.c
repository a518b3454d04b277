/* See remains.h. */
#include "worker/recovery/remains.h"

#include <inttypes.h>
#include <string.h>

#include "common/log.h"
#include "worker/recovery/cut.h"
#include "worker/recovery/refuse.h"
#include "worker/storage/syscalls.h"
#include "worker/storage/unwritten.h"

static void
report_index(const struct recovery *r)
{
	char file[SEGMENT_NAME_BYTES];

	index_file_name(file, r->active->base);
	if (r->index.wrong != NULL)
		(r->index.torn ? log_info : log_warning)("%s/%s: %s; the whole segment was read instead, and the index is "
		    "rebuilt", r->name, file, r->index.wrong);
	else if (r->index.stray_bytes > 0)
		log_info("%s/%s: its last %" PRId64 " bytes are incomplete: the segment was read from offset %" PRId64 " on "
		    "instead", r->name, file, r->index.stray_bytes, r->index.file.point.end);
}

int
remains_forget_index(struct recovery *r)
{
	report_index(r);
	if (r->index.wrong == NULL)
		return 0;
	if (index_file_remove(r->dir_fd, r->active->base) == -1)
		return refuse_disk(r, r->active->base, "remove its invalid index");
	if (syscalls.fsync(r->dir_fd) == -1)
		return refuse_flush(r, r->active->base, "the directory");
	return 0;
}

void
remains_report_unwritten(const struct recovery *r)
{
	int64_t position = start_rules[r->start].reads_disk ? unwritten_find(r->active->fd, r->active->bytes, INT64_MAX) : -1;

	if (position != -1)
		log_warning("%s/%020" PRId64 ".log: the data at position %" PRId64 " never reached the disk, so the log ends at "
		    "offset %" PRId64 ". Check the disk", r->name, r->active->base, position, r->active->end);
}

/*
 * Is what stands behind the end one write that was interrupted, in which nobody can miss anything? A record that was not
 * written to its end; or one that was stored through a mapping but for its length, which comes last. When nothing but the
 * process has died since the board was written, that is true of everything behind a length of zero.
 */
static int
is_interrupted(const struct recovery *r, const struct ending *tail, int64_t content_end, bool *is)
{
	enum record_verdict verdict = tail->scan.verdict;
	bool summed = r->settings->record_format == RECORD_CRC32C, holds = false;
	bool process_died = start_rules[r->start].reaches == START_REACH_WATERMARK;

	/* That is not what a log looks like that is too short to tell: there a length has been written. */
	*is = verdict == RECORD_END && process_died;
	if (*is || r->survey->format_ambiguous || (verdict != RECORD_INCOMPLETE && !(verdict == RECORD_END && summed)))
		return 0;
	/* A damaged length can hide good records. Only their sums can tell, so in plain they are not found. */
	if (summed && scan_holds_record(tail->read_fd, tail->scan.position, content_end, &holds) == -1)
		return -1;
	*is = !holds;
	return 0;
}

/* A mapped append stores its first length last. A new broker cannot tell a kill before that from a power cut. */
static const char *
describe_harmless_cut(const struct recovery *r, const struct ending *tail)
{
	if (!r->settings->mapped || tail->scan.verdict != RECORD_END || start_follows_failure(r->start))
		return "";
	return "This is harmless if the broker was killed during an append, the machine kept running, and no flush failed. "
	    "Otherwise: ";
}

/* Copies what is worth it and reports; nothing has been cut yet. */
static int
save_and_report(struct recovery *r, const struct ending *tail, int64_t content_end)
{
	int64_t base = tail->segment->base, position = tail->scan.position;
	char file[SEGMENT_NAME_BYTES], name[SEGMENT_NAME_BYTES];
	bool interrupted;

	segment_name(file, base);
	if (is_interrupted(r, tail, content_end, &interrupted) == -1)
		return refuse_disk(r, base, "read");
	r->truncated_bytes = content_end - position;
	if (interrupted) {
		log_info("%s/%s: cutting %" PRId64 " bytes of an interrupted write at position %" PRId64 ", offset %" PRId64,
		    r->name, file, r->truncated_bytes, position, tail->segment->end);
		return 0;
	}
	if (cut_copy_aside(r->dir_fd, tail->read_fd, base, position, content_end, name) == -1)
		return refuse_disk(r, base, "save a copy of its damaged end");
	log_warning("%s/%s: cutting %" PRId64 " bytes from position %" PRId64 ", offset %" PRId64 " on: found %s. "
	    "%sRecords may be lost; the cut bytes were copied to %s/%s", r->name, file, r->truncated_bytes, position,
	    tail->segment->end, record_verdict_text(tail->scan.verdict), describe_harmless_cut(r, tail), r->name, name);
	return 0;
}

void
remains_report_unread(const struct recovery *r)
{
	char file[SEGMENT_NAME_BYTES];

	if (r->index.unread == 0)
		return;
	index_file_name(file, r->active->base);
	log_warning("%s/%s: cannot be read: %s; the whole segment was read instead, and the index is rebuilt", r->name,
	    file, strerror(r->index.unread));
}

/* What is to be cut may have been forced: the index that could tell is there, and must not be passed over. */
static int
keep_unread(struct recovery *r, const struct ending *tail)
{
	char file[SEGMENT_NAME_BYTES];

	index_file_name(file, tail->segment->base);
	return refuse_log(r, "%s/%s: cannot be read: %s; recovery needs it to judge the damage from position %" PRId64 " on. "
	    "Nothing was changed. Make it readable, or remove it to cut the log there; then restart the broker", r->name,
	    file, strerror(r->index.unread), tail->scan.position);
}

int
remains_cut(struct recovery *r, const struct ending *tail)
{
	int64_t base = tail->segment->base, position = tail->scan.position;
	int64_t content_end;

	if (position == tail->file_bytes || tail->as_left)
		return 0;
	content_end = scan_content_end(tail->read_fd, position, tail->file_bytes);
	if (content_end == -1)
		return refuse_disk(r, base, "read");
	/* Zeros within a record belong to it. */
	if (content_end < tail->scan.verdict_end)
		content_end = tail->scan.verdict_end;
	if (content_end == position && !start_rules[r->start].reads_disk)
		return 0;
	if (content_end > position && r->index.unread != 0)
		return keep_unread(r, tail);
	if (content_end > position && save_and_report(r, tail, content_end) == -1)
		return -1;
	if (segment_truncate(tail->segment->fd, position) == -1)
		return refuse_disk(r, base, "cut");
	if (syscalls.fdatasync(tail->segment->fd) == -1)
		return refuse_flush(r, base, "the cut log");
	return 0;
}
