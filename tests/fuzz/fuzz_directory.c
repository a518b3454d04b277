/*
 * libFuzzer: any files in a partition's directory, under names that mean something there, and a clean-stop marker beside it.
 * Recovery must end. What it opens has records from its start to its end, takes one more, and is the same at the next start in
 * either write mode, also without that one; what is read of it is right by its sums or told as broken.
 *
 *   bytes   byte: 1 = crc32c, 2 = mapped, 4 = in the other mode next time, 8 = read from the disk, 16 = a force has failed
 *           byte: the end that was published, when the next bit says so | byte: 1 = that, 2 = visibility durable,
 *           4 = nothing is appended, 8 = the manifests get valid checksums
 *           then for each file a byte for its name, one for its offset or kind, uint16 length, and its content
 */
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/bytes.h"
#include "common/crc32c.h"
#include "common/record.h"
#include "tests/fuzz/fuzz_files.h"
#include "tests/fuzz/fuzz_target.h"
#include "worker/recovery/open.h"
#include "worker/storage/manifest.h"
#include "worker/storage/segment.h"
#include "worker/recovery/stop_marker.h"

enum { HEAD_BYTES = 3, FILE_HEAD_BYTES = 4, FILES_MAX = 32, NAME_BYTES = 64 };
enum { CRC32C_BIT = 1, MAPPED_BIT = 2, OTHER_MODE_BIT = 4, FROM_DISK_BIT = 8, FAILED_BIT = 16, PUBLISHED_BIT = 1,
	DURABLE_BIT = 2, NO_APPEND_BIT = 4, SUMS_BIT = 8 };
enum { MODIFIED_S = 1000000000 };	/* every file, so that a marker can be right about it */

/* Beside the log's directory. */
static const char marker_name[] = "../worker-0.stopped";

static int root_fd = -1, log_fd;
static bool appends;

/* ---- files ---- */

/* Names that recovery looks for; the marker stands beside the directory. */
static int
name_file(uint8_t which, int64_t offset, char *name)
{
	static const char *const endings[] = { ".log", ".index", ".log.tmp", ".index.tmp", ".cut", ".cut.2", ".cut.tmp", ".LOG" };
	static const char *const others[] = { "sealed.list", "sealed.list.tmp", "foreign", marker_name, MANIFEST_NAME,
		MANIFEST_TEMPORARY_NAME, MANIFEST_OUTDATED_NAME };
	unsigned n = which % 15;

	if (n < 8)
		snprintf(name, NAME_BYTES, "%020lld%s", (long long)offset, endings[n]);
	else
		snprintf(name, NAME_BYTES, "%s", others[n - 8]);
	return openat(log_fd, name, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600);
}

/* The offset's two highest bits make no file of it, or one with a hole behind its content. */
static void
put_file(const uint8_t *head, const uint8_t *content, size_t size)
{
	static const struct timespec times[2] = { { MODIFIED_S, 0 }, { MODIFIED_S, 0 } };
	char name[NAME_BYTES];
	int fd = name_file(head[0], head[1] & 63, name);

	if (fd == -1)
		return;
	require(write(fd, content, size) == (ssize_t)size);
	if ((head[1] & 192) == 64)
		require(ftruncate(fd, (off_t)size + 4096) == 0);
	futimens(fd, times);
	close(fd);
	if ((head[1] & 192) == 128 && unlinkat(log_fd, name, 0) == 0)
		require(mkdirat(log_fd, name, 0700) == 0);
	if ((head[1] & 192) == 192 && unlinkat(log_fd, name, 0) == 0)
		require(symlinkat("foreign", log_fd, name) == 0);
}

static void
put_files(const uint8_t *data, size_t size)
{
	for (int i = 0; i < FILES_MAX && size >= FILE_HEAD_BYTES; i++) {
		size_t bytes = (size_t)data[2] << 8 | data[3];

		if (bytes > size - FILE_HEAD_BYTES)
			bytes = size - FILE_HEAD_BYTES;
		put_file(data, data + FILE_HEAD_BYTES, bytes);
		data += FILE_HEAD_BYTES + bytes;
		size -= FILE_HEAD_BYTES + bytes;
	}
}

/* Lets mutated numbers pass the checksums. */
static void
correct_manifest_sums(const char *name)
{
	int fd = openat(log_fd, name, O_RDWR | O_NOFOLLOW | O_CLOEXEC);
	uint8_t part[MANIFEST_ENTRY_BYTES];
	size_t size = MANIFEST_HEADER_BYTES;

	if (fd == -1)
		return;
	for (off_t at = 0; pread(fd, part, size, at) == (ssize_t)size; size = MANIFEST_ENTRY_BYTES) {
		bytes_put_u32(part + size - 4, crc32c(part, size - 4));
		require(pwrite(fd, part, size, at) == (ssize_t)size);
		at += (off_t)size;
	}
	close(fd);
}

/* ---- the log ---- */

static void
load(struct partition *p, int64_t offset)
{
	struct partition_load *job = partition_load_begin(p, offset);

	if (job == NULL)
		return;
	partition_load_run(job);
	partition_load_finish(p, job);
}

/* A record that is found has a possible length. False when it is broken. */
static bool
read_record(struct partition *p, enum record_format format, int64_t offset)
{
	struct partition_place place;
	struct slice slice;
	uint8_t header[8];
	size_t header_bytes = record_header_bytes(format), bytes;
	enum partition_found found = partition_find(p, offset, &place);

	if (found == PARTITION_COLD) {
		load(p, offset);
		found = partition_find(p, offset, &place);
	}
	if (found != PARTITION_FOUND)
		return false;
	require(place.bytes_in_segment > (int64_t)header_bytes && place.bytes_behind >= place.bytes_in_segment);
	partition_slice(&place, place.bytes_in_segment, &slice);
	require(pread(slice.segment->fd, header, header_bytes, slice.position) == (ssize_t)header_bytes);
	bytes = segment_record_bytes(format, header);
	require(bytes > header_bytes);
	slice_release(&slice);
	return true;
}

/* One more record, if there is room for it without a roll. Returns how many there are more. */
static int64_t
append_one(struct partition *p, enum record_format format)
{
	uint8_t record[9];
	size_t bytes = (size_t)(record_put(record, format, (const uint8_t *)"x", 1) - record);
	struct partition_barrier barrier;
	int64_t end = partition_log_end(p);

	if (partition_failed(p) || partition_fit(p, (int64_t)bytes) != PARTITION_FITS ||
	    partition_append(p, record, bytes, 1) == -1)
		return 0;
	require(partition_log_end(p) == end + 1);
	partition_barrier_begin(p, &barrier);
	partition_barrier_run(&barrier);
	require(partition_barrier_finish(p, &barrier) == 0 && partition_durable_end(p) == end + 1);
	require(read_record(p, format, end));
	return 1;
}

/* Returns the end that it has then, -1 when it stays closed. */
static int64_t
open_once(const struct partition_settings *settings, const struct partition_known *known, int64_t *start)
{
	struct partition_opened opened;
	int64_t end, first;

	partition_open(root_fd, "t-0", settings, known, &opened);
	if (opened.partition == NULL) {
		require(opened.why[0] != '\0' && memchr(opened.why, '\0', sizeof(opened.why)) != NULL);
		return -1;
	}
	*start = first = partition_log_start(opened.partition);
	end = partition_log_end(opened.partition);
	require(first >= 0 && end >= first && partition_durable_end(opened.partition) <= end);
	require(opened.why[0] != '\0' || end >= known->shown_end || start_rules[known->start].reads_disk);
	for (int64_t offset = first; offset < partition_visible_end(opened.partition) && offset - first < 64; offset++)
		read_record(opened.partition, settings->record_format, offset);
	if (appends)
		end += append_one(opened.partition, settings->record_format);
	partition_close(opened.partition);
	return end;
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct partition_settings settings = { .segment_bytes = 4096, .index_interval_bytes = 64 };
	struct partition_known known = {};
	struct stop_marker marker;
	int64_t first, second, start = 0, next_start = 0;

	if (size < HEAD_BYTES)
		return 0;
	if (root_fd < 0)
		fuzz_files_prepare(&root_fd, &log_fd);
	settings.record_format = (data[0] & CRC32C_BIT) ? RECORD_CRC32C : RECORD_PLAIN;
	settings.mapped = (data[0] & MAPPED_BIT) != 0;
	settings.durable_only = (data[2] & DURABLE_BIT) != 0;
	known.start = start_choose_kind(data[2] & PUBLISHED_BIT, data[0] & FROM_DISK_BIT, data[0] & FAILED_BIT);
	if (data[2] & PUBLISHED_BIT)
		known.durable_end = known.shown_end = data[1];
	else if (known.start == START_COLD && !(data[0] & FROM_DISK_BIT))
		known.start = START_STOPPED;
	appends = (data[2] & NO_APPEND_BIT) == 0;
	put_files(data + HEAD_BYTES, size - HEAD_BYTES);
	if (data[2] & SUMS_BIT) {
		correct_manifest_sums(MANIFEST_NAME);
		correct_manifest_sums(MANIFEST_OUTDATED_NAME);
	}
	stop_marker_take(&marker, root_fd, 0, 1);
	known.stopped = stop_marker_find(&marker, "t-0");
	first = open_once(&settings, &known, &start);
	/* A marker of ours is right about a file that is still so; this one may lie. */
	if (known.stopped == NULL && known.start == START_STOPPED) {
		if (data[0] & OTHER_MODE_BIT)
			settings.mapped = !settings.mapped;
		second = open_once(&settings, &known, &next_start);
		if (first != -1)
			require(second >= first && second <= first + 1 && next_start == start);
		else	/* Only a mapping can lose single words, so what was damage may be a hole in that mode. */
			require(second == -1 || ((data[0] & OTHER_MODE_BIT) != 0 && settings.mapped));
	}
	stop_marker_free(&marker);
	/* One that is no file has not been taken. */
	fuzz_files_remove(log_fd, marker_name);
	fuzz_files_empty(log_fd);
	return 0;
}
