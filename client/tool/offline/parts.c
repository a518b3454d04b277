/* Numbers the good records of a damaged segment, see parts.h. */
#include "client/tool/offline/parts.h"

#include <sys/param.h>

#include "worker/recovery/walk.h"
#include "common/array.h"
#include "worker/storage/file.h"
#include "worker/storage/index_layout.h"
#include "worker/storage/scan.h"

enum { UNKNOWN = -1, SMALLEST_BYTES = RECORD_HEADER_MAX_BYTES + 1 };

/* Adjacent good records, or one damaged place. */
struct stretch {
	int64_t position, bytes;
	int64_t offset, records;	/* each may be UNKNOWN */
	bool good;
	bool by_length;			/* damage that is one record only if its length is right */
	bool spans_records;		/* that length leads over what looks like other records */
};

/* The bytes from one anchor to the next. After the last anchor, the offset of `end` is UNKNOWN. */
struct interval {
	struct index_mark begin, end;
	struct stretch *items;
	size_t count, capacity;
};

/* ---- anchors ---- */

struct index_mark
parts_get_last_anchor(const struct parts *parts)
{
	return parts->anchors.marks[parts->anchors.count - 1];
}

int
parts_add_anchor(struct parts *parts, struct index_mark anchor)
{
	struct index_mark last = parts_get_last_anchor(parts);

	if (anchor.offset <= last.offset || anchor.position <= last.position)
		return 0;
	return index_add(&parts->anchors, anchor.offset, anchor.position);
}

/* Returns 1 if a good record of the segment matches, 0 if none does, or -1 with errno. */
static int
search_records(const struct parts *parts, bool (*matches)(const struct parts *, const struct walk_step *))
{
	struct walk_step step = { .kind = WALK_BAD };
	struct walk walk;
	int found = 0;

	if (walk_open(&walk, parts->fd, RECORD_CRC32C, 0, parts->file_bytes) == -1)
		return -1;
	while (found == 0 && step.kind != WALK_END) {
		found = walk_next(&walk, &step);
		if (found == 0 && step.kind == WALK_RECORD && matches(parts, &step))
			found = 1;
	}
	walk_close(&walk);
	return found;
}

static bool
covers_last_indexed(const struct parts *parts, const struct walk_step *step)
{
	return step->position <= parts->point.last_position && parts->point.last_position < step->position + step->bytes;
}

/* The index belongs to another log if a different good record is in the place of its last one. Damage there proves nothing. */
static int
judge_index(struct parts *parts)
{
	int fits = index_point_fits(&parts->point, parts->fd, parts->file_bytes);
	int differs = fits == 0 ? search_records(parts, covers_last_indexed) : 0;

	parts->index_is_wrong = differs == 1;
	return fits == -1 || differs == -1 ? -1 : 0;
}

static int
read_times(struct times *times, int dir_fd, int64_t base, size_t count)
{
	struct index_reader reader;
	struct index_run run;

	if (index_file_begin(&reader, dir_fd, base, RECORD_CRC32C, NULL) == -1)
		return -1;
	while (times->count < count) {
		int kind = index_file_next(&reader, &run);

		if (kind <= INDEX_END)
			return index_file_finish(&reader, -1);
		for (size_t i = 0; kind == INDEX_TIMES && i < run.count; i++) {
			struct time_mark mark = index_layout_get_time_mark(run.bytes + i * MARK_BYTES);

			if (times_add(times, mark.offset, mark.ms) == -1)
				return index_file_finish(&reader, -1);
		}
	}
	return index_file_finish(&reader, 0);
}

int
parts_open(struct parts *parts, int dir_fd, int fd, int64_t base)
{
	struct index_file file;

	*parts = (struct parts){ .fd = fd, .file_bytes = segment_file_bytes(fd) };
	index_init(&parts->anchors, 1);
	if (parts->file_bytes == -1)
		return -1;
	if (index_file_read(dir_fd, base, RECORD_CRC32C, &parts->anchors, &file, NULL) == -1) {
		parts->index_is_wrong = errno == EBADMSG;
		return errno == ENOENT || errno == EBADMSG ? index_add(&parts->anchors, base, 0) : -1;
	}
	parts->point = file.point;
	if (judge_index(parts) == -1)
		return -1;
	if (parts->index_is_wrong) {
		parts->point = (struct index_point){ 0 };
		index_cut(&parts->anchors, 1);
		return 0;
	}
	if (parts_add_anchor(parts, (struct index_mark){ file.point.end - 1, file.point.last_position }) == -1 ||
	    parts_add_anchor(parts, (struct index_mark){ file.point.end, file.point.position }) == -1)
		return -1;
	return read_times(&parts->times, dir_fd, base, file.time_marks);
}

void
parts_free(struct parts *parts)
{
	index_free(&parts->anchors);
	times_free(&parts->times);
	free(parts->items);
}

/* ---- reading an interval ---- */

/* Returns the size at which the record at `p` fits its checksum, and a good record or the end follows; or 0. */
static size_t
measure_by_sum(const uint8_t *p, size_t size)
{
	uint32_t sum = 0;
	size_t bytes;

	for (size_t end = SMALLEST_BYTES; end <= size; end++) {
		sum = crc32c_extend(sum, p + end - 1, 1);
		if (sum == bytes_get_u32(p + 4) &&
		    (end == size || record_check(RECORD_CRC32C, p + end, size - end, &bytes) == RECORD_VALID))
			return end;
	}
	return 0;
}

/* Returns true if a length in the record's payload leads exactly to its end. */
static bool
has_inner_record(const uint8_t *record, int64_t size, bool must_be_good)
{
	size_t bytes;

	for (int64_t left = size - RECORD_HEADER_MAX_BYTES; left >= SMALLEST_BYTES; left--) {
		const uint8_t *p = record + size - left;

		if (bytes_get_u32(p) == left - RECORD_HEADER_MAX_BYTES &&
		    (!must_be_good || record_check(RECORD_CRC32C, p, (size_t)left, &bytes) == RECORD_VALID))
			return true;
	}
	return false;
}

/* After a damaged length, the walk may have stopped at a stored record inside the payload. The checksum shows the true end. */
static int
judge_damage(struct walk *walk, struct stretch *s)
{
	size_t size = (size_t)MIN(walk->file_bytes - s->position, RECORD_MAX_BYTES);
	uint8_t *bytes = malloc(size);
	ssize_t n = bytes == NULL ? -1 : segment_read(walk->piece.fd, bytes, size, s->position);
	int done = n == -1 ? -1 : 0;

	size = n == -1 ? 0 : measure_by_sum(bytes, (size_t)n);
	if (size > 0) {
		s->records = 1;
		s->bytes = (int64_t)size;
		walk->position = s->position + s->bytes;
	} else if (s->records == 1 && done == 0) {
		s->by_length = true;
		done = scan_holds_record(walk->piece.fd, s->position, s->position + s->bytes, &s->spans_records);
		s->spans_records |= has_inner_record(bytes, MIN(s->bytes, n), false);
	}
	free(bytes);
	return done;
}

static int
add_step(struct interval *in, struct walk *walk, const struct walk_step *step)
{
	bool good = step->kind == WALK_RECORD;
	struct stretch stretch = { .position = step->position, .bytes = step->bytes, .offset = UNKNOWN,
		.records = good || step->single ? 1 : UNKNOWN, .good = good };

	if (good && in->count > 0 && in->items[in->count - 1].good) {
		in->items[in->count - 1].bytes += step->bytes;
		in->items[in->count - 1].records++;
		return 0;
	}
	/* A read error may pass, so it drops nothing. */
	errno = step->error;
	if (step->error != 0 || (!good && !walk_is_padding(step) && judge_damage(walk, &stretch) == -1))
		return -1;
	if (array_reserve(&in->items, &in->capacity, in->count + 1, sizeof(stretch)) == -1)
		return -1;
	in->items[in->count++] = stretch;
	return 0;
}

static int
read_interval(struct interval *in, int fd)
{
	struct walk_step step;
	struct walk walk;
	int done;

	if (walk_open(&walk, fd, RECORD_CRC32C, in->begin.position, in->end.position) == -1)
		return -1;
	do {
		done = walk_next(&walk, &step);
		if (done == 0 && step.kind != WALK_END)
			done = add_step(in, &walk, &step);
	} while (done == 0 && step.kind != WALK_END);
	walk_close(&walk);
	return done;
}

/* ---- counting ---- */

static bool
ends_in_record(const struct parts *parts, const struct walk_step *step)
{
	(void)parts;
	return has_inner_record(step->record, step->bytes, true);
}

static void
forget_offsets(struct interval *in, size_t from)
{
	for (size_t i = from; i < in->count; i++)
		in->items[i].offset = UNKNOWN;
}

/*
 * The forward count has stopped at `lost`. Counts back, unless payloads of this segment end in stored records: the rest of a
 * damaged payload would then pass for records of the log.
 */
static int
count_back(struct parts *parts, struct interval *in, struct index_mark lost)
{
	struct index_mark at = in->end;
	size_t i = in->count;

	if (parts->nesting == NESTING_UNKNOWN) {
		int found = search_records(parts, ends_in_record);

		if (found == -1)
			return -1;
		parts->nesting = found == 1 ? NESTING_FOUND : NESTING_ABSENT;
	}
	for (; parts->nesting == NESTING_ABSENT && in->items[i - 1].records != UNKNOWN; i--) {
		at.offset -= in->items[i - 1].records;
		at.position = in->items[i - 1].position;
		in->items[i - 1].offset = at.offset;
	}
	if (at.offset <= lost.offset || at.offset - lost.offset > (at.position - lost.position) / SMALLEST_BYTES)
		forget_offsets(in, i);
	return 0;
}

/* A damaged record's length counts only if the next anchor confirms it. After the last anchor, it must span no other record. */
static void
settle_doubts(struct interval *in)
{
	int64_t offset = in->begin.offset;

	for (size_t i = 0; i < in->count && in->items[i].records != UNKNOWN; i++)
		offset += in->items[i].records;
	for (size_t i = 0; i < in->count && offset != in->end.offset; i++)
		if (in->end.offset == UNKNOWN ? in->items[i].spans_records : in->items[i].by_length)
			in->items[i].records = UNKNOWN;
}

static int
number_interval(struct parts *parts, struct interval *in)
{
	int64_t offset = in->begin.offset;
	size_t i = 0;

	settle_doubts(in);
	for (; i < in->count && in->items[i].records != UNKNOWN; i++) {
		in->items[i].offset = offset;
		offset += in->items[i].records;
	}
	if (in->count == 0 || in->end.offset == UNKNOWN || offset == in->end.offset)
		return 0;
	if (i < in->count && offset < in->end.offset)
		return count_back(parts, in, (struct index_mark){ offset, in->items[i].position });
	errno = EBADMSG;
	return -1;
}

/* ---- parts ---- */

struct index_mark
parts_get_end_before(const struct parts *parts, size_t at)
{
	return at == 0 ? parts->anchors.marks[0] : parts->items[at - 1].end;
}

static int
add_part(struct parts *parts, struct index_mark begin, struct index_mark end)
{
	if (parts->count > 0 && parts->items[parts->count - 1].end.position == begin.position) {
		parts->items[parts->count - 1].end = end;
		return 0;
	}
	if (array_reserve(&parts->items, &parts->capacity, parts->count + 1, sizeof(*parts->items)) == -1)
		return -1;
	parts->items[parts->count++] = (struct part){ begin, end, parts->unnumbered };
	parts->unnumbered = 0;
	return 0;
}

/* Counts the good records that a wrong length has hidden from the walk. */
static int
count_spanned(struct parts *parts, const struct stretch *s)
{
	struct interval in = { .begin.position = s->position + 1, .end.position = s->position + s->bytes };
	int done = read_interval(&in, parts->fd);

	for (size_t i = 0; i < in.count; i++)
		if (in.items[i].good)
			parts->unnumbered += in.items[i].records;
	free(in.items);
	return done;
}

static int
add_interval(struct parts *parts, struct index_mark begin, struct index_mark end)
{
	struct interval in = { .begin = begin, .end = end };
	int done;

	if (begin.position == parts->journaled.begin.position && end.position == parts->journaled.end.position)
		return add_part(parts, begin, end);
	if (begin.position >= parts->file_bytes)
		return 0;
	if (end.position > parts->file_bytes)
		in.end = (struct index_mark){ UNKNOWN, parts->file_bytes };
	done = read_interval(&in, parts->fd) == -1 ? -1 : number_interval(parts, &in);
	for (size_t i = 0; done == 0 && i < in.count; i++) {
		const struct stretch *s = &in.items[i];

		if (s->good && s->offset == UNKNOWN)
			parts->unnumbered += s->records;
		else if (s->spans_records && s->records == UNKNOWN)
			done = count_spanned(parts, s);
		else if (s->good)
			done = add_part(parts, (struct index_mark){ s->offset, s->position },
			    (struct index_mark){ s->offset + s->records, s->position + s->bytes });
	}
	free(in.items);
	return done;
}

int
parts_find(struct parts *parts, int64_t limit)
{
	const struct index_mark *anchors = parts->anchors.marks, none = { UNKNOWN, INT64_MAX };

	for (size_t i = 0; i < parts->anchors.count; i++)
		if (add_interval(parts, anchors[i], i + 1 < parts->anchors.count ? anchors[i + 1] : none) == -1)
			return -1;
	/* After an interrupted split, the file still holds the parts that are segments already. */
	while (parts->count > 0 && parts->items[parts->count - 1].begin.offset >= limit)
		parts->unnumbered = parts->items[--parts->count].unnumbered;
	errno = EBADMSG;
	return parts_get_end_before(parts, parts->count).offset > limit ? -1 : 0;
}
