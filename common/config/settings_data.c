/*
 * The settings against what lies in data_dir: which partitions are there that the configuration would lose or does
 * not know, and what retention would remove. Reads directories and the headers of manifests, and changes nothing.
 */
#include "common/config/settings.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/bytes.h"
#include "common/clock.h"
#include "common/config/defaults.h"
#include "common/config/placement.h"
#include "common/crc32c.h"
#include "common/record.h"

enum { BASE_OFFSET_DIGITS = 20 };
enum { REMOVAL_MS = 10000 };	/* a worker may take this long to remove an expired segment */
enum { MANIFEST_FORMAT_AT = 12, MANIFEST_SUM_AT = 40 };	/* see worker/storage/manifest.h */

/* A directory with a segment in it that no configured partition owns. */
struct stray {
	char topic[CODEC_TOPIC_NAME_MAX + 1];
	int32_t partition;
	int line;		/* the topic's, or 0 when nobody names it */
	int unreadable;		/* errno, or 0 */
};

struct strays {
	const struct settings *running;	/* NULL except in a reload */
	struct stray *list;
	size_t count;
	size_t room;
};

/* Takes "<topic>-<partition>" apart. Returns false when it is not the name of a partition's directory. */
static bool
parse_directory(const char *name, struct stray *found)
{
	*found = (struct stray){ .partition = topics_parse_directory(name) };
	if (found->partition < 0)
		return false;
	memcpy(found->topic, name, (size_t)(strrchr(name, '-') - name));
	return true;
}

static bool
is_segment(const char *name)
{
	return strspn(name, "0123456789") == BASE_OFFSET_DIGITS && strcmp(name + BASE_OFFSET_DIGITS, ".log") == 0;
}

/* An empty segment may be padded with zeros. */
static bool
has_records(int directory, const char *segment)
{
	int fd = openat(directory, segment, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
	uint64_t head = 0;
	bool found = fd != -1 && read(fd, &head, sizeof(head)) > 0 && head != 0;

	if (fd != -1)
		close(fd);
	return found;
}

/* Is a segment in directory `name` of `parent`? 1 or 0; -1 with errno when that cannot be seen. */
static int
holds_segment(int parent, const char *name, bool with_records)
{
	int fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	struct dirent *entry;
	int found = 0;
	DIR *dir;

	if (fd < 0)
		return errno == ENOTDIR || errno == ENOENT || errno == ELOOP ? 0 : -1;
	dir = fdopendir(fd);
	if (dir == NULL) {
		close(fd);
		return -1;
	}
	errno = 0;
	while (found == 0 && (entry = readdir(dir)) != NULL)
		found = is_segment(entry->d_name) && (!with_records || has_records(fd, entry->d_name));
	if (found == 0 && errno != 0)
		found = -1;
	closedir(dir);
	return found;
}

static int
compare_name_to_topic(const void *name, const void *topic)
{
	return strcmp(name, ((const struct settings_topic *)topic)->name);
}

static const struct settings_topic *
find_topic(const struct settings *settings, const char *name)
{
	if (settings->topic_count == 0)
		return NULL;
	return bsearch(name, settings->topics, (size_t)settings->topic_count, sizeof(*settings->topics),
	    compare_name_to_topic);
}

static bool
has_partition(const struct settings *settings, const struct stray *found)
{
	const struct settings_topic *topic = find_topic(settings, found->topic);

	return topic != NULL && found->partition < topic->partition_count;
}

bool
settings_is_link_or_mount(const struct settings *settings, const char *name)
{
	const int flags = AT_STATX_DONT_SYNC | AT_NO_AUTOMOUNT;
	struct statx entry, parent;
	char path[PATH_MAX];

	snprintf(path, sizeof(path), "%s/%s", settings->data_dir, name);
	if (statx(AT_FDCWD, path, flags | AT_SYMLINK_NOFOLLOW, STATX_TYPE, &entry) != 0 ||
	    statx(AT_FDCWD, settings->data_dir, flags, STATX_TYPE, &parent) != 0)
		return false;
	return S_ISLNK(entry.stx_mode) || entry.stx_dev_major != parent.stx_dev_major ||
	    entry.stx_dev_minor != parent.stx_dev_minor;
}

static int
add_stray(struct strays *strays, const struct stray *found)
{
	size_t room = strays->room == 0 ? 16 : 2 * strays->room;
	struct stray *list = strays->list;

	if (strays->count == strays->room) {
		list = reallocarray(list, room, sizeof(*list));
		if (list == NULL)
			return -1;
		strays->list = list;
		strays->room = room;
	}
	list[strays->count++] = *found;
	return 0;
}

/* Adds what directory entry `name` is, when it is a stray. Returns 0, or -1 without memory. */
static int
look_at(const struct settings *settings, struct strays *strays, int parent, const char *name)
{
	const struct settings_topic *topic;
	struct stray found;
	int held;

	if (!parse_directory(name, &found) || has_partition(settings, &found))
		return 0;
	topic = find_topic(settings, found.topic);
	/* A partition in use has a segment. The start has checked the other links and mounts. */
	if (strays->running != NULL && settings_is_link_or_mount(settings, name))
		held = has_partition(strays->running, &found);
	else
		held = holds_segment(parent, name, false);
	if (held == 0)
		return 0;
	found.line = topic == NULL ? 0 : topic->line;
	if (held < 0)
		found.unreadable = errno;
	return add_stray(strays, &found);
}

/* Collects all strays of data_dir. Returns 0, or -1 with errno. */
static int
look_around(const struct settings *settings, struct strays *strays)
{
	DIR *dir = opendir(settings->data_dir);
	struct dirent *entry;
	int error = 0;

	if (dir == NULL)
		return errno == ENOENT ? 0 : -1;
	for (;;) {
		errno = 0;
		entry = readdir(dir);
		if (entry == NULL) {
			error = errno;
			break;
		}
		if (look_at(settings, strays, dirfd(dir), entry->d_name) < 0) {
			error = errno;
			break;
		}
	}
	closedir(dir);
	errno = error;
	return error == 0 ? 0 : -1;
}

/* In the order of lines, a topic's together and its last partition last. */
static int
compare_strays(const void *a, const void *b)
{
	const struct stray *x = a, *y = b;
	int order = x->line != y->line ? (x->line > y->line) - (x->line < y->line) : strcmp(x->topic, y->topic);

	return order != 0 ? order : (x->partition > y->partition) - (x->partition < y->partition);
}

/* `highest` is the last of a topic's `count` strays. Returns -1 when the configuration must be refused, else 0. */
static int
tell_topic(const struct settings *settings, const char *path, const struct stray *highest, size_t count, FILE *errors,
    FILE *warnings)
{
	const struct settings_topic *topic = find_topic(settings, highest->topic);
	const char *data_dir = settings->data_dir;

	if (topic == NULL) {
		fprintf(warnings, "topic '%s' is on disk (%zu partition%s, the last in %s/%s-%d) and not in [topics] of %s: "
		    "ignored (add it there to serve it)\n", highest->topic, count, count == 1 ? "" : "s", data_dir,
		    highest->topic, highest->partition, path);
		return 0;
	}
	fprintf(errors, "%s:%d: %s: fewer partitions than on disk, %d are configured and %s/%s-%d ", path, topic->line,
	    topic->name, topic->partition_count, data_dir, topic->name, highest->partition);
	if (highest->unreadable != 0)
		fprintf(errors, "cannot be read: %s ", strerror(highest->unreadable));
	else
		fprintf(errors, "exists ");
	fprintf(errors, "(set it to %d or more, or move %s-%d and higher out of data_dir)\n", highest->partition + 1,
	    topic->name, topic->partition_count);
	return -1;
}

int
settings_recheck_data(const struct settings *settings, const struct settings *running, const char *path, FILE *errors,
    FILE *warnings)
{
	struct strays strays = { .running = running };
	int error = 0;
	size_t first = 0;

	if (look_around(settings, &strays) < 0) {
		error = errno;
		fprintf(errors, "%s: data_dir: '%s' cannot be read: %s\n", path, settings->data_dir, strerror(error));
		free(strays.list);
		errno = error;
		return -1;
	}
	if (strays.count > 0)
		qsort(strays.list, strays.count, sizeof(*strays.list), compare_strays);
	for (size_t i = 0; i < strays.count; i++) {
		if (i + 1 < strays.count && strcmp(strays.list[i].topic, strays.list[i + 1].topic) == 0)
			continue;
		if (tell_topic(settings, path, &strays.list[i], i + 1 - first, errors, warnings) < 0 && error != EINVAL)
			error = strays.list[i].unreadable != 0 ? strays.list[i].unreadable : EINVAL;
		first = i + 1;
	}
	free(strays.list);
	errno = error;
	return error == 0 ? 0 : -1;
}

/* Does not follow a link to find its device, because that disk may hang. */
static bool
may_be_on_another_disk(const struct settings *settings, const struct settings_topic *topic)
{
	char name[CODEC_TOPIC_NAME_MAX + 3];

	snprintf(name, sizeof(name), "%s-0", topic->name);
	return settings_is_link_or_mount(settings, name);
}

/* `workers = auto` puts durable topics into one worker without a look at their disks. */
static void
warn_of_shared_workers(const struct settings *settings, const char *path, FILE *warnings)
{
	const struct settings_topic *topic, *end = settings->topics + settings->topic_count;
	bool uses_data_dir[TOPICS_GROUPS_MAX] = { false };

	if (settings->workers_reason == NULL || settings->workers_allowed == 1)
		return;
	for (topic = settings->topics; topic < end; topic++)
		if (topic->worker >= 0 && !may_be_on_another_disk(settings, topic))
			uses_data_dir[topic->worker] = true;
	for (topic = settings->topics; topic < end; topic++)
		if (topic->group < 0 && topic->worker >= 0 && uses_data_dir[topic->worker])
			if (may_be_on_another_disk(settings, topic))
				fprintf(warnings, "%s:%d: topic '%s' is behind a link or mount, so a stall of its disk can delay "
				    "the other topics of worker %d (set group = 1 or higher in [topic %s])\n",
				    path, topic->line, topic->name, topic->worker, topic->name);
}

int
settings_check_data(const struct settings *settings, const char *path, FILE *errors, FILE *warnings)
{
	warn_of_shared_workers(settings, path, warnings);
	return settings_recheck_data(settings, NULL, path, errors, warnings);
}

static void
add_warning(struct settings *settings, const char *path, const char *text)
{
	char *warnings;

	if (asprintf(&warnings, "%s%s: %s\n", settings->warnings != NULL ? settings->warnings : "", path, text) < 0)
		return;
	free(settings->warnings);
	settings->warnings = warnings;
}

static int
check_parent(struct settings *settings, const char *path, const char *key, const char *file)
{
	char copy[PATH_MAX], text[PATH_MAX + 128];
	const char *parent;

	snprintf(copy, sizeof(copy), "%s", file);
	parent = dirname(copy);
	if (access(parent, F_OK) == 0 || errno != ENOENT)
		return 0;
	snprintf(text, sizeof(text), "%s: the directory '%s' does not exist (create it before the next start)", key, parent);
	add_warning(settings, path, text);
	return -1;
}

static int
check_descriptors(struct settings *settings, const char *path)
{
	int64_t limit = defaults_find_descriptor_limit();
	char text[256];

	if (placement_can_start(settings, limit))
		return 0;
	snprintf(text, sizeof(text), "the descriptor limit of %lld is too low for these partitions and workers, so the next start "
	    "would fail (first raise LimitNOFILE or ulimit -n)", (long long)limit);
	add_warning(settings, path, text);
	return -1;
}

static bool
is_directly_in(const char *file, const char *directory)
{
	size_t length = strlen(directory);

	return strncmp(file, directory, length) == 0 && strchr(file + length + strspn(file + length, "/"), '/') == NULL;
}

/* The start creates data_dir, and the unit creates /run/logbroker. */
static int
check_socket(struct settings *settings, const char *path, const char *key, const char *file)
{
	if (file != NULL && !is_directly_in(file, settings->data_dir) && !is_directly_in(file, "/run/logbroker"))
		return check_parent(settings, path, key, file);
	return 0;
}

int
settings_check_start(struct settings *settings, const char *path)
{
	int result = check_descriptors(settings, path);

	result |= check_parent(settings, path, "data_dir", settings->data_dir);
	result |= check_socket(settings, path, "control", settings->control);
	for (int i = 0; i < settings->listen_count; i++)
		result |= check_socket(settings, path, "listen", settings->listen[i].path);
	for (int i = 0; i < settings->gateway_listen_count; i++)
		result |= check_socket(settings, path, "listen in [gateway]", settings->gateway_listen[i].path);
	return result;
}

/* Returns the format that the partition's manifest names, or -1. Beside sealed.list, the manifest may be outdated. */
static int
read_format(const char *directory)
{
	uint8_t header[MANIFEST_SUM_AT + 4];
	char path[PATH_MAX + 16];
	bool is_valid;
	int fd;

	snprintf(path, sizeof(path), "%s/sealed.list", directory);
	if (access(path, F_OK) == 0)
		return -1;
	snprintf(path, sizeof(path), "%s/manifest", directory);
	if ((fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC)) == -1)
		return -1;
	is_valid = read(fd, header, sizeof(header)) == sizeof(header) &&
	    crc32c(header, MANIFEST_SUM_AT) == bytes_get_u32(header + MANIFEST_SUM_AT);
	close(fd);
	return is_valid && bytes_get_u32(header + MANIFEST_FORMAT_AT) <= RECORD_CRC32C ? header[MANIFEST_FORMAT_AT + 3] : -1;
}

static int
check_format(const struct settings *settings, const struct settings_topic *topic, bool may_wait, const char *path, FILE *errors)
{
	char directory[PATH_MAX];
	bool skipped = false;

	for (int32_t i = 0; i < topic->partition_count; i++) {
		int found;

		snprintf(directory, sizeof(directory), "%s/%s-%d", settings->data_dir, topic->name, i);
		if (!may_wait && settings_is_link_or_mount(settings, strrchr(directory, '/') + 1)) {
			skipped = true;
			continue;
		}
		found = read_format(directory);
		if (found == -1 || found == topic->log.record_format || holds_segment(AT_FDCWD, directory, true) != 1)
			continue;
		fprintf(errors, "%s:%d: %s: record_format is %s, but the records in %s are %s (set it back, or move the topic's "
		    "partitions out of data_dir)\n", path, topic->line, topic->name,
		    record_format_name((enum record_format)topic->log.record_format), directory,
		    record_format_name((enum record_format)found));
		return -1;
	}
	if (skipped)
		fprintf(errors, "%s:%d: %s: record_format is not checked on other disks (run logsupervisor -t before a restart)\n",
		    path, topic->line, topic->name);
	return 0;
}

int
settings_check_formats(const struct settings *settings, const struct settings *running, const char *path, FILE *errors)
{
	bool same_place = running != NULL && strcmp(running->data_dir, settings->data_dir) == 0;
	int result = 0;

	for (int32_t i = 0; i < settings->topic_count; i++) {
		const struct settings_topic *topic = &settings->topics[i];
		const struct settings_topic *used = same_place ? find_topic(running, topic->name) : NULL;

		if (used == NULL || used->log.record_format != topic->log.record_format)
			result |= check_format(settings, topic, running == NULL, path, errors);
	}
	return result;
}

/* The bytes of a topic that each retention limit would remove. */
struct removal {
	int64_t total, by_size, by_age;
};

/*
 * The limits in force are unknown here. So this allows for what a log holds under an unchanged limit: the active segment, one that
 * awaits removal, and those that expired since the last check.
 */
static void
measure_removal(const char *directory, const struct log_settings *log, struct removal *removal)
{
	int64_t expiry_ms = clock_wall_ms() - log->retention_age_ms - 2 * log->retention_check_interval_ms - REMOVAL_MS;
	DIR *dir = opendir(directory);
	int64_t bytes = 0;
	struct stat st;

	if (dir == NULL)
		return;
	for (struct dirent *entry; (entry = readdir(dir)) != NULL;) {
		if (!is_segment(entry->d_name) || fstatat(dirfd(dir), entry->d_name, &st, 0) != 0)
			continue;
		bytes += st.st_size;
		if (log->retention_age_ms > 0 && st.st_mtime < expiry_ms / 1000 && has_records(dirfd(dir), entry->d_name))
			removal->by_age += st.st_size;
	}
	closedir(dir);
	removal->total += bytes;
	if (log->retention_bytes > 0 && bytes > log->retention_bytes + 2 * topics_segment_bytes(log))
		removal->by_size += bytes - log->retention_bytes;
}

static void
warn_of_removal(struct settings *settings, const char *path, const char *topic, const char *key, int64_t bytes, int64_t total)
{
	bool is_large = bytes >= 10 << 20;
	char text[CODEC_TOPIC_NAME_MAX + 192];

	if (bytes == 0)
		return;
	snprintf(text, sizeof(text), "topic '%s': %s would permanently remove about %lld%s, %d%% of its data (check the value "
	    "before you reload or start)", topic, key, (long long)howmany(bytes, is_large ? 1 << 20 : 1 << 10),
	    is_large ? "MiB" : "KiB", (int)(100.0 * (double)bytes / (double)total));
	add_warning(settings, path, text);
}

void
settings_check_retention(struct settings *settings, const char *path)
{
	char directory[PATH_MAX];

	for (int32_t i = 0; i < settings->topic_count; i++) {
		const struct settings_topic *topic = &settings->topics[i];
		struct removal removal = { 0 };

		if (topic->log.retention_bytes == 0 && topic->log.retention_age_ms == 0)
			continue;
		for (int32_t p = 0; p < topic->partition_count; p++) {
			snprintf(directory, sizeof(directory), "%s/%s-%d", settings->data_dir, topic->name, p);
			measure_removal(directory, &topic->log, &removal);
		}
		warn_of_removal(settings, path, topic->name, "retention_bytes", removal.by_size, removal.total);
		warn_of_removal(settings, path, topic->name, "retention_age", removal.by_age, removal.total);
	}
}
