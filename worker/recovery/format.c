/* Detects the record format, see format.h. */
#include "worker/recovery/format.h"

#include <fcntl.h>

#include "worker/storage/index_file.h"
#include "worker/storage/scan.h"

enum {
	TORN_BYTES = 8,			/* a power cut tears a write at a multiple of this */
	RECORDS_BEFORE_HOLE = 8,
};

/* A file, read in one format. */
struct reading {
	struct scan scan;
	bool whole;	/* only zeros follow the valid records */
	bool blank;	/* the last record ends in a zero, so it may be torn */
};

static int
read_as(int fd, enum record_format format, int64_t file_bytes, struct reading *reading)
{
	int64_t content_end, end;

	if (scan_records(fd, format, 0, file_bytes, NULL, &reading->scan) == -1)
		return -1;
	end = reading->scan.position;
	content_end = scan_content_end(fd, end > 0 ? end - 1 : 0, file_bytes);
	reading->whole = content_end <= end;
	reading->blank = content_end < end;
	return content_end == -1 ? -1 : 0;
}

/*
 * A torn crc32c record can look like one plain record. So the plain format is certain only with two records, or with an end that a
 * torn write cannot explain. Data after a length of zero indicates a power cut, which can leave any bytes in a block. In that case
 * more records are required.
 */
static enum format_found
judge_plain(const struct reading *plain, int64_t file_bytes, bool sealed)
{
	int64_t end = plain->scan.position;

	if (plain->scan.records == 0)
		return plain->whole ? FORMAT_EMPTY : FORMAT_UNKNOWN;
	if (sealed ? !plain->whole : plain->scan.verdict == RECORD_IMPOSSIBLE)
		return FORMAT_UNKNOWN;
	if (end == file_bytes || (plain->whole && !plain->blank && end % TORN_BYTES != 0))
		return FORMAT_PLAIN;
	if (plain->scan.verdict == RECORD_END && !plain->whole && plain->scan.records < RECORDS_BEFORE_HOLE)
		return FORMAT_AMBIGUOUS;
	return plain->scan.records - plain->blank > 1 ? FORMAT_PLAIN : FORMAT_AMBIGUOUS;
}

/*
 * A valid first checksum means crc32c. A plain payload can imitate a checksum, but then only the plain format parses to the end of
 * the file.
 */
int
format_detect_file(int fd, int64_t file_bytes, bool sealed, enum record_format assumed, enum format_found *found)
{
	struct reading plain, summed = { 0 };
	enum record_verdict first;

	*found = FORMAT_CRC32C;
	if (scan_first(fd, RECORD_CRC32C, file_bytes, &first) == -1)
		return -1;
	if (first == RECORD_VALID && assumed == RECORD_CRC32C)
		return 0;
	if (read_as(fd, RECORD_PLAIN, file_bytes, &plain) == -1)
		return -1;
	if (first == RECORD_VALID && !plain.whole)
		return 0;
	if (first == RECORD_VALID && read_as(fd, RECORD_CRC32C, file_bytes, &summed) == -1)
		return -1;
	*found = summed.whole ? FORMAT_UNKNOWN : judge_plain(&plain, file_bytes, sealed);
	return 0;
}

static bool
has_index_in(int dir_fd, int fd, const struct listing_segment *file, enum record_format format)
{
	struct segment segment = { .base = file->base, .format = format };
	struct index_taken taken = { 0 };

	index_init(&segment.index, 1);
	if (file->indexed)
		index_file_take(&taken, dir_fd, &segment, fd, file->bytes, INT64_MAX);
	index_free(&segment.index);
	return taken.file.bytes > 0;
}

static int
judge_file(int dir_fd, const struct listing_segment *file, bool sealed, enum record_format assumed, enum format_found *found)
{
	int fd = segment_open_file(dir_fd, file->base, O_RDONLY), done = 0;

	if (fd == -1)
		return -1;
	if (has_index_in(dir_fd, fd, file, RECORD_CRC32C))
		*found = FORMAT_CRC32C;
	else if (has_index_in(dir_fd, fd, file, RECORD_PLAIN))
		*found = FORMAT_PLAIN;
	else
		done = format_detect_file(fd, file->bytes, sealed, assumed, found);
	return file_close(fd, done);
}

/* Checks the sealed segments first, from the newest to the oldest, because only the last segment can be torn. */
int
format_detect(int dir_fd, const struct listing *listing, enum record_format assumed, enum format_found *found)
{
	*found = FORMAT_EMPTY;
	for (size_t i = listing->count; i-- > 0 && *found < FORMAT_PLAIN;) {
		bool sealed = i > 0;
		enum format_found here;

		if (judge_file(dir_fd, &listing->segments[(sealed ? i : listing->count) - 1], sealed, assumed, &here) == -1) {
			if (!sealed || file_is_shortage(errno))
				return -1;
			here = FORMAT_UNKNOWN;
		}
		if (here > *found)
			*found = here;
	}
	return 0;
}
