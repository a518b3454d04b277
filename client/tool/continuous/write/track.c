/* See track.h. */
#include "client/tool/continuous/write/track.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/clock.h"
#include "worker/recovery/replay.h"
#include "worker/storage/index_file.h"
#include "worker/storage/segment.h"

enum {
	PAGE_BYTES = 4096,
	BLOCK_BYTES = 256 * 1024,
	COMPRESSION_MAX = 16,	/* bounds the time for one piece of very repetitive records */
	INDEX_PATIENCE_MS = 60000,
};

static uint8_t *block;	/* holds the largest record; as an array, it would add 8 MiB to each verb */

/* One log while it is read. */
struct visit {
	struct track *track;
	const struct source_log *log;
	const struct track_job *job;	/* NULL: only compare */
	int dir_fd;
	struct manifest manifest;
	bool is_named;			/* the piece has its PACK_LOG */
	char problem[256];
};

static enum track_result
note_problem(struct visit *v, enum track_result result, const char *problem)
{
	snprintf(v->problem, sizeof(v->problem), "%s", problem);
	return result;
}

static enum track_result
note_unreadable(struct visit *v, const char *what)
{
	snprintf(v->problem, sizeof(v->problem), "cannot read %s: %s; see logbroker status and logbroker verify", what,
	    strerror(errno));
	return TRACK_UNAVAILABLE;
}

static enum track_result
note_damage(struct visit *v)
{
	snprintf(v->problem, sizeof(v->problem), "the record at offset %" PRId64 " is damaged or missing; run logbroker verify",
	    v->track->at.end);
	return TRACK_DAMAGED;
}

static enum track_result
note_other_log(struct visit *v)
{
	return note_problem(v, TRACK_OTHER_LOG, "the log does not continue its copy; it was repaired, restored or replaced");
}

/* Returns NULL for the active segment. */
static const struct manifest_entry *
find_sealed(const struct manifest *manifest, int64_t base)
{
	size_t at = manifest_seek(manifest, base);

	return at < manifest->count ? &manifest->sealed[at] : NULL;
}

static int64_t
find_next_base(const struct manifest *manifest, int64_t base)
{
	return manifest_base_at(manifest, manifest_seek(manifest, base + 1));
}

/* ---- comparing ---- */

/* A header with a checksum identifies its record. */
static size_t
count_summed_bytes(const struct track_place *at)
{
	return (size_t)MIN(at->bytes - at->last_position, at->format == RECORD_CRC32C ? RECORD_HEADER_MAX_BYTES : PAGE_BYTES);
}

/* Reading ahead of a mapped log's end would make the broker write more; see worker/storage/mapping.h. */
static int
open_segment(const struct visit *v)
{
	int fd = segment_open_file(v->dir_fd, v->track->at.base, O_RDONLY);

	if (fd != -1 && v->track->at.base == v->manifest.active_base)
		posix_fadvise(fd, 0, 0, POSIX_FADV_RANDOM);
	return fd;
}

static enum track_result
compare_last_record(struct visit *v)
{
	const struct track_place *at = &v->track->at;
	int fd = open_segment(v), n;

	n = fd == -1 ? -1 : file_close(fd, (int)segment_read(fd, block, count_summed_bytes(at), at->last_position));
	if (n == -1)
		return note_unreadable(v, "a segment");
	return crc32c(block, (size_t)n) == at->last_sum ? TRACK_GOOD : note_other_log(v);
}

/* A log changes its record format only while it is empty. */
static bool
must_begin(const struct visit *v)
{
	const struct track_place *at = &v->track->at;

	return at->start == -1 || at->base < v->manifest.log_start || at->format != v->manifest.format;
}

static enum track_result
compare_log(struct visit *v)
{
	const struct track_place *at = &v->track->at;
	const struct manifest *manifest = &v->manifest;

	if (at->start == -1)
		return TRACK_GOOD;
	if (memcmp(v->track->identity, manifest->identity, MANIFEST_IDENTITY_BYTES) != 0 || manifest->log_start < at->start)
		return note_other_log(v);
	if (must_begin(v))
		return at->end <= manifest->log_start ? TRACK_GOOD : note_other_log(v);
	if (manifest_base_at(manifest, manifest_seek(manifest, at->base)) != at->base)
		return note_other_log(v);
	return at->bytes == 0 ? TRACK_GOOD : compare_last_record(v);
}

/* ---- records ---- */

static void
put_entry(struct visit *v, const struct pack_entry *entry)
{
	if (!v->is_named)
		pack_put(v->job->pack, &(struct pack_entry){ PACK_LOG, v->track->name, strlen(v->track->name), { 0 } });
	v->is_named = true;
	pack_put(v->job->pack, entry);
}

static bool
is_piece_full(const struct track_job *job)
{
	return job->pack->error != 0 || MAX(job->pack->bytes, job->pack->raw_bytes / COMPRESSION_MAX) >= job->limit_bytes;
}

/* The copy starts again without records, at the log's start. */
static void
begin_copy(struct visit *v)
{
	struct track *track = v->track;
	int64_t start = v->manifest.log_start;

	memcpy(track->identity, v->manifest.identity, MANIFEST_IDENTITY_BYTES);
	track->at = (struct track_place){ .format = v->manifest.format, .start = start, .base = start, .end = start,
		.index_base = start };
	put_entry(v, &(struct pack_entry){ PACK_BEGIN, track->identity, MANIFEST_IDENTITY_BYTES, { start, track->at.format } });
}

/* Follows the log start as it was at the round's time, so that a point shows no later trim. */
static void
trim_copy(struct visit *v)
{
	int64_t start = MIN(v->log->wanted_start, v->manifest.log_start);

	if (start <= v->track->at.start)
		return;
	v->track->at.start = start;
	put_entry(v, &(struct pack_entry){ .kind = PACK_TRIM, .numbers = { start } });
}

/* Guesses from the records so far, because a mapped file is much longer than its log. */
static size_t
estimate_bytes(const struct track_place *at, int64_t end)
{
	int64_t mean = at->bytes == 0 ? 0 : at->bytes / (at->end - at->base) + 1;

	return (size_t)MIN(BLOCK_BYTES, MIN(end - at->end, BLOCK_BYTES) * mean + PAGE_BYTES);
}

/* Reads into `block`, and includes the whole first record. Returns the bytes, or -1 with errno. */
static ssize_t
read_block(const struct track_place *at, int fd, int64_t end)
{
	ssize_t n = segment_read(fd, block, estimate_bytes(at, end), at->bytes);
	size_t first = n < (ssize_t)sizeof(uint32_t) ? 0 : segment_record_bytes((enum record_format)at->format, block);

	return n == -1 || first <= (size_t)n ? n : segment_read(fd, block, first, at->bytes);
}

static enum track_result
pack_block(struct visit *v, int fd, int64_t end)
{
	struct track_place *at = &v->track->at;
	ssize_t n = read_block(at, fd, end);
	size_t used = 0, last = 0, bytes;
	int64_t count = 0;
	struct stat st;

	if (n == -1 || fstat(fd, &st) == -1)
		return note_unreadable(v, "a segment");
	while (at->end + count < end && record_check(v->manifest.format, block + used, (size_t)n - used, &bytes) == RECORD_VALID) {
		last = used;
		used += bytes;
		count++;
	}
	if (count == 0)
		return note_damage(v);
	put_entry(v, &(struct pack_entry){ PACK_RECORDS, block, used, { at->end, MAX(file_modified_ns(&st), 0) } });
	at->last_position = at->bytes + (int64_t)last;
	at->bytes += (int64_t)used;
	at->end += count;
	at->last_sum = crc32c(block + last, count_summed_bytes(at));
	return TRACK_GOOD;
}

static enum track_result
pack_records(struct visit *v, int64_t end)
{
	enum track_result result = TRACK_GOOD;
	int fd = open_segment(v);

	if (fd == -1)
		return note_unreadable(v, "a segment");
	while (result == TRACK_GOOD && v->track->at.end < end)
		result = is_piece_full(v->job) ? TRACK_PIECE_FULL : pack_block(v, fd, end);
	close(fd);
	return result;
}

static void
seal_segment(struct visit *v, const struct manifest_entry *sealed)
{
	struct track_place *at = &v->track->at;

	at->base = at->end = find_next_base(&v->manifest, at->base);
	at->bytes = 0;
	put_entry(v, &(struct pack_entry){ .kind = PACK_SEAL, .numbers = { at->base, sealed->last_append_ms, sealed->span_ms } });
}

/* Stops at the durable end: later records and rolls may not survive a power cut. */
static enum track_result
pack_segments(struct visit *v)
{
	const struct track_place *at = &v->track->at;
	enum track_result result = TRACK_GOOD;
	int64_t end = v->log->durable_end;

	while (result == TRACK_GOOD && at->end < end) {
		const struct manifest_entry *sealed = find_sealed(&v->manifest, at->base);

		if (sealed == NULL || at->end < sealed->end)
			result = pack_records(v, sealed == NULL ? end : MIN(end, sealed->end));
		else if (at->end == sealed->end)
			seal_segment(v, sealed);
		else
			result = note_damage(v);
	}
	return result;
}

/* ---- indexes ---- */

/* Opens the index after the chunks that were sent, unless the broker has replaced it. Returns that byte number, or -1. */
static int64_t
open_index(const struct visit *v, struct index_reader *reader)
{
	const struct track_place *at = &v->track->at;
	const struct index_cursor sent = { .file = { .point = { .end = at->index_end, .position = at->index_position },
		.bytes = at->index_bytes, .sum = (uint32_t)at->index_sum } };
	uint8_t sum[sizeof(uint32_t)];

	if (at->index_bytes > 0 && index_file_begin(reader, v->dir_fd, at->index_base, v->manifest.format, &sent) == 0) {
		if (segment_read(reader->fd, sum, sizeof(sum), at->index_bytes - (int)sizeof(sum)) == sizeof(sum) &&
		    bytes_get_u32(sum) == at->index_sum)
			return at->index_bytes;
		index_file_finish(reader, 0);
	}
	return index_file_begin(reader, v->dir_fd, at->index_base, v->manifest.format, NULL);
}

static bool
pack_index_bytes(struct visit *v, int fd, int64_t position, int64_t end)
{
	for (ssize_t n; position < end; position += n) {
		n = segment_read(fd, block, (size_t)MIN(end - position, BLOCK_BYTES), position);
		if (n <= 0)
			return false;
		put_entry(v, &(struct pack_entry){ PACK_INDEX, block, (size_t)n, { v->track->at.index_base, position } });
	}
	return true;
}

static void
restart_index(struct track_place *at, int64_t base)
{
	at->index_base = base;
	at->index_bytes = at->index_end = 0;
}

/* Packs the valid chunks whose records are in the copy. A missing or damaged index is no error: a broker rebuilds it. */
static void
pack_index(struct visit *v)
{
	struct track_place *at = &v->track->at;
	struct index_file valid = { 0 };
	struct index_reader reader;
	struct index_run run;
	int64_t sent_bytes = open_index(v, &reader);
	int part;

	if (sent_bytes == -1)
		return;
	while ((part = index_file_next(&reader, &run)) > INDEX_END && reader.at.chunk.point.end <= at->end)
		if (part == INDEX_CHUNK)
			valid = reader.at.file;
	if (!pack_index_bytes(v, reader.fd, sent_bytes, valid.bytes)) {
		restart_index(at, at->index_base);
	} else if (valid.bytes > 0) {
		at->index_bytes = valid.bytes;
		at->index_sum = valid.sum;
		at->index_end = valid.point.end;
		at->index_position = valid.point.position;
	}
	index_file_finish(&reader, 0);
}

/* The broker completes an index shortly after it has sealed the segment. */
static bool
may_index_grow(const struct visit *v)
{
	const struct track_place *at = &v->track->at;
	const struct manifest_entry *sealed = find_sealed(&v->manifest, at->index_base);

	if (sealed == NULL || at->index_base >= at->base)
		return true;
	return at->index_end < sealed->end && llabs(clock_wall_ms() - sealed->last_append_ms) < INDEX_PATIENCE_MS;
}

static void
pack_indexes(struct visit *v)
{
	struct track_place *at = &v->track->at;

	if (at->index_base < v->manifest.log_start)
		restart_index(at, v->manifest.log_start);
	pack_index(v);
	while (!may_index_grow(v)) {
		restart_index(at, find_next_base(&v->manifest, at->index_base));
		pack_index(v);
	}
}

/* ---- a whole log ---- */

static enum track_result
pack_log(struct visit *v)
{
	enum track_result result;

	if (must_begin(v))
		begin_copy(v);
	trim_copy(v);
	result = pack_segments(v);
	pack_indexes(v);
	if (result == TRACK_GOOD && v->track->at.end < v->log->wanted_end)
		return note_problem(v, TRACK_UNAVAILABLE, "the broker has not flushed its last records; see logbroker status");
	return result;
}

static enum track_result
follow_log(struct visit *v)
{
	enum track_result result = compare_log(v);

	return result == TRACK_GOOD && v->job != NULL ? pack_log(v) : result;
}

/*
 * After a power cut, a broker without disk space serves records from a journal, and the segment lacks them. Returns
 * TRACK_UNAVAILABLE if that is so, or if an error hides the answer.
 */
static enum track_result
check_journals(struct visit *v, struct track_data *data)
{
	const struct journal_set *journals = &data->journals;

	if (!data->has_journals)
		journal_set_read(&data->journals, data->folder->fd, NULL);
	data->has_journals = true;
	if (journals->error != 0) {
		errno = journals->error;
		return note_unreadable(v, strcmp(journals->unread, ".") == 0 ? "the worker journals" : journals->unread);
	}
	for (const struct journal_run *run = NULL; (run = journal_set_next(journals, v->log->name, run)) != NULL;) {
		enum replay_verdict verdict;

		if (run->entry.offset > v->track->at.end)
			continue;
		verdict = replay_judge(data->folder->fd, &run->entry);
		if (verdict == REPLAY_ERROR)
			return note_unreadable(v, "its files");
		if (verdict == REPLAY_NEEDED)
			return note_problem(v, TRACK_UNAVAILABLE,
			    "its last records are only in a worker journal; see logbroker status");
	}
	return TRACK_GOOD;
}

/* The second attempt is for a replay that has ended after the first. */
static enum track_result
follow_or_wait(struct visit *v, struct track_data *data)
{
	enum track_result result = follow_log(v);

	if (result != TRACK_OTHER_LOG && result != TRACK_DAMAGED)
		return result;
	result = check_journals(v, data);
	return result == TRACK_GOOD ? follow_log(v) : result;
}

/* Retention may remove a segment after the manifest was read. So a failure counts only if the log start has stayed. */
static enum track_result
visit_log(struct visit *v, struct track_data *data)
{
	enum track_result result = TRACK_UNAVAILABLE;

	if (v->log->durable_end == -1 || v->log->wanted_end == -1)
		return note_problem(v, TRACK_UNAVAILABLE, "the partition is closed; see logbroker status and the broker's log");
	if (block == NULL && (block = malloc(RECORD_MAX_BYTES)) == NULL)
		return note_problem(v, TRACK_UNAVAILABLE, "out of memory");
	v->dir_fd = openat(data->folder->fd, v->log->name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (v->dir_fd == -1)
		return note_unreadable(v, "its directory");
	for (int64_t start = -1; result == TRACK_UNAVAILABLE; start = v->manifest.log_start) {
		manifest_free(&v->manifest);
		if (source_read_manifest(v->dir_fd, &v->manifest) == -1)
			return note_unreadable(v, "its manifest");
		if (v->manifest.log_start == start)
			break;
		result = follow_or_wait(v, data);
	}
	return result;
}

static void
end_visit(struct visit *v)
{
	manifest_free(&v->manifest);
	if (v->dir_fd != -1)
		close(v->dir_fd);
}

static int64_t
measure_log(const struct visit *v)
{
	char name[SEGMENT_NAME_BYTES];
	struct stat st;
	int64_t bytes;

	segment_name(name, v->manifest.active_base);
	bytes = fstatat(v->dir_fd, name, &st, 0) == 0 ? MIN(st.st_size, (int64_t)st.st_blocks * 512) : 0;
	for (size_t i = manifest_seek(&v->manifest, v->manifest.log_start); i < v->manifest.count; i++)
		bytes += v->manifest.sealed[i].bytes;
	return bytes;
}

enum track_result
track_compare(const struct track *track, const struct source_log *log, struct track_data *data, int64_t *log_bytes)
{
	struct track unchanged = *track;
	struct visit v = { .track = &unchanged, .log = log, .dir_fd = -1 };
	enum track_result result = visit_log(&v, data);

	if (result != TRACK_UNAVAILABLE)
		*log_bytes += measure_log(&v);
	end_visit(&v);
	return result;
}

enum track_result
track_pack(struct track *track, const struct source_log *log, const struct track_job *job)
{
	struct visit v = { .track = track, .log = log, .job = job, .dir_fd = -1 };
	enum track_result result = visit_log(&v, job->data);

	if (result != TRACK_GOOD && result != TRACK_PIECE_FULL)
		fprintf(job->lacks, "%s: %s\n", log->name, v.problem);
	end_visit(&v);
	return result;
}
