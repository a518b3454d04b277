/* See capacity.h. Sizes are doubles, because the sum of the limits can overflow 64 bits. */
#include "common/config/capacity.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include "common/config/values.h"
#include "common/journal_size.h"

enum {
	MIB = 1024 * 1024,
	MARK_BYTES = 16,		/* the size of an index entry */
	PROPOSAL_MIN_BYTES = 64 * 1024,
	/* A proposed limit leaves 1/8 of the room free, for new batches and for segments that await removal. */
	SPARE_SHARE = 8,
	TEXT_BYTES = 96,
};

/* A partition with retention_bytes. */
struct place {
	dev_t device;	/* 0: unknown, so the partition is not checked */
	const struct settings_topic *topic;
	int32_t partition;
};

struct disk {
	const struct settings *settings;
	const struct place *places, *end;
	size_t others;	/* the number of partitions that are not among the places */
	bool may_wait, has_journals;
	double block;
	double room;	/* the free bytes, and those that the journals and these partitions hold now */
};

static size_t
count_partitions(const struct settings *settings)
{
	size_t count = 0;

	for (int32_t i = 0; i < settings->topic_count; i++)
		count += (size_t)settings->topics[i].partition_count;
	return count;
}

static void
name_place(const struct settings *settings, const struct place *place, char path[PATH_MAX])
{
	snprintf(path, PATH_MAX, "%s/%s-%d", settings->data_dir, place->topic->name, (int)place->partition);
}

/* Returns the device of `path`, or 0 if it is unknown. A path that does not exist yet is cut to its nearest parent. */
static dev_t
find_device(char *path)
{
	struct stat st;

	while (stat(path, &st) != 0) {
		char *slash = strrchr(path, '/');

		if (errno != ENOENT || strcmp(path, ".") == 0 || strcmp(path, "/") == 0)
			return 0;
		if (slash == NULL)
			memcpy(path, ".", sizeof("."));
		else
			slash[slash == path ? 1 : 0] = '\0';
	}
	return st.st_dev;
}

/* Returns INFINITY if the directory exists but cannot be read. */
static double
measure_files(const char *path)
{
	DIR *dir = opendir(path);
	double bytes = 0;
	struct stat st;

	if (dir == NULL)
		return errno == ENOENT ? 0 : INFINITY;
	for (struct dirent *entry; (entry = readdir(dir)) != NULL;)
		if (fstatat(dirfd(dir), entry->d_name, &st, AT_SYMLINK_NOFOLLOW) == 0 && S_ISREG(st.st_mode))
			bytes += (double)st.st_blocks * S_BLKSIZE;
	closedir(dir);
	return bytes;
}

/*
 * Returns the most bytes that the partitions can take if no limit is above `cap`. Each exceeds its limit by one segment, which also
 * covers preallocation. A segment and its index each end with a partial block. A journal is no larger than its active segments.
 */
static double
sum_limits(const struct disk *disk, int64_t cap, bool auto_segments)
{
	double workers = disk->settings->workers, partitions = (double)(disk->end - disk->places) + (double)disk->others;
	double wanted = MAX(partitions * JOURNAL_PARTITION_BYTES, workers * JOURNAL_USUAL_BYTES);
	double journals = MIN(wanted, workers * JOURNAL_MAX_BYTES);
	double sum = 0, active = 0;

	for (const struct place *place = disk->places; place < disk->end; place++) {
		const struct log_settings *own = &place->topic->log;
		struct log_settings log = { .retention_bytes = MIN(own->retention_bytes, cap),
			.segment_bytes = auto_segments ? 0 : own->segment_bytes };
		double segment = (double)topics_segment_bytes(&log), records = (double)log.retention_bytes + segment;

		sum += records + records / (double)own->index_interval_bytes * MARK_BYTES +
		    (records / segment + 2) * 2 * disk->block;
		active += segment;
	}
	return disk->has_journals ? sum + 2 * MIN(active + (double)disk->others * JOURNAL_USUAL_BYTES, journals) : sum;
}

/* Returns the largest round limit that fits: 4 to 7 times a power of two. Returns 0 if there is none. */
static int64_t
propose_limit(const struct disk *disk, bool auto_segments)
{
	for (int64_t unit = INT64_C(1) << 50; 4 * unit >= PROPOSAL_MIN_BYTES; unit /= 2)
		for (int64_t cap = 7 * unit; cap >= 4 * unit; cap -= unit)
			if (sum_limits(disk, cap, auto_segments) <= disk->room - disk->room / SPARE_SHARE)
				return cap;
	return 0;
}

static void
print_advice(const struct disk *disk, FILE *to)
{
	int64_t limit = propose_limit(disk, false), highest = 0;
	bool auto_segments = false;
	char text[TEXT_BYTES];

	for (const struct place *place = disk->places; place < disk->end; place++) {
		highest = MAX(highest, place->topic->log.retention_bytes);
		if (place->topic->log.segment_bytes > limit || limit == 0)
			auto_segments = true;
	}
	if (auto_segments)
		limit = propose_limit(disk, true);
	value_print_size(limit, text, sizeof(text));
	if (limit == 0)
		fputs("free some space, or use a larger disk", to);
	else if (limit >= highest)
		fputs("set segment_bytes = auto", to);
	else
		fprintf(to, "set retention_bytes = %s in each section that has a higher one%s", text,
		    auto_segments ? ", and segment_bytes = auto" : "");
	for (int32_t i = 0; i < disk->settings->topic_count; i++)
		if (disk->settings->topics[i].log.retention_bytes == 0) {
			fprintf(to, "; topics without the key, such as '%s', need space too", disk->settings->topics[i].name);
			break;
		}
}

static const char *
format_bytes(double bytes, char text[TEXT_BYTES])
{
	bool is_large = bytes >= 10240.0 * MIB;

	snprintf(text, TEXT_BYTES, "%.0f%s", is_large ? bytes / MIB / 1024 : bytes / MIB, is_large ? "GiB" : "MiB");
	return text;
}

/*
 * Returns the bytes available to the broker: the free space plus its own files. Stops counting when it reaches `sum`. If it cannot
 * list the broker's files, it assumes that all files on the file system are the broker's.
 */
static double
measure_room(const struct disk *disk, const struct statvfs *fs, double sum)
{
	double room = disk->may_wait ? (double)fs->f_bavail * disk->block : INFINITY;
	char path[PATH_MAX];

	if (disk->has_journals && sum > room)
		room += measure_files(disk->settings->data_dir);
	for (const struct place *place = disk->places; place < disk->end && sum > room; place++) {
		name_place(disk->settings, place, path);
		room += measure_files(path);
	}
	return MIN(room, (double)(fs->f_blocks - fs->f_bfree + fs->f_bavail) * disk->block);
}

static void
check_disk(struct disk *disk, const char *config, FILE *to)
{
	char path[PATH_MAX], sum_text[TEXT_BYTES], size[TEXT_BYTES], room[TEXT_BYTES];
	struct statvfs fs;
	double sum;

	snprintf(path, sizeof(path), "%s", disk->settings->data_dir);
	disk->has_journals = find_device(path) == disk->places->device;
	if (!disk->has_journals)
		name_place(disk->settings, disk->places, path);
	if (disk->places->device == 0 || statvfs(path, &fs) != 0 || fs.f_blocks == 0)
		return;
	disk->block = (double)fs.f_frsize;
	sum = sum_limits(disk, INT64_MAX, false);
	disk->room = measure_room(disk, &fs, sum);
	if (sum <= disk->room)
		return;
	fprintf(to, "%s: retention_bytes applies to each partition, so %td partition%s can take %s with active segments, indexes "
	    "and journals, but the file system of '%s' has %s", config, disk->end - disk->places,
	    disk->end - disk->places == 1 ? "" : "s", format_bytes(sum, sum_text), path,
	    format_bytes((double)fs.f_blocks * disk->block, size));
	if (strcmp(format_bytes(disk->room, room), size) != 0)
		fprintf(to, ", of which the partitions can use %s", room);
	fputs(" (", to);
	print_advice(disk, to);
	fputs(")\n", to);
}

static int
compare_places(const void *a, const void *b)
{
	const struct place *x = a, *y = b;

	return x->device < y->device ? -1 : x->device > y->device;
}

/* Fills `places` with the partitions that have a limit, sorted by device. Returns their number. */
static size_t
list_places(const struct settings *settings, struct place *places, bool may_wait)
{
	char path[PATH_MAX];
	size_t count = 0;

	for (const struct settings_topic *topic = settings->topics; topic < settings->topics + settings->topic_count; topic++)
		for (int32_t p = 0; p < topic->partition_count && topic->log.retention_bytes > 0; p++) {
			struct place *place = &places[count++];

			*place = (struct place){ .topic = topic, .partition = p };
			name_place(settings, place, path);
			if (may_wait || !settings_is_link_or_mount(settings, strrchr(path, '/') + 1))
				place->device = find_device(path);
		}
	qsort(places, count, sizeof(*places), compare_places);
	return count;
}

void
capacity_check(struct settings *settings, const char *path, bool may_wait)
{
	size_t total = count_partitions(settings), length;
	struct place *places = calloc(total + 1, sizeof(*places));
	size_t count = places != NULL ? list_places(settings, places, may_wait) : 0;
	char *lines = NULL;
	FILE *to = count > 0 ? open_memstream(&lines, &length) : NULL;

	if (to != NULL) {
		fputs(settings->warnings, to);
		for (size_t first = 0, end = 1; end <= count; end++)
			if (end == count || places[end].device != places[first].device) {
				check_disk(&(struct disk){ .settings = settings, .places = places + first, .end = places + end,
					.others = total - (end - first), .may_wait = may_wait }, path, to);
				first = end;
			}
		fclose(to);
	}
	if (lines != NULL) {
		free(settings->warnings);
		settings->warnings = lines;
	}
	free(places);
}
