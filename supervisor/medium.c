/* See medium.h. */
#include "supervisor/medium.h"

#include <dirent.h>
#include <errno.h>
#include <libgen.h>
#include <linux/magic.h>
#include <string.h>
#include <sys/statfs.h>

#include "common/fstab.h"
#include "common/mounts.h"

int
medium_check_mount(const struct settings *settings, const char *path, FILE *to)
{
	struct fstab_message message;

	if (!fstab_lacks_mount(settings->data_dir, &message))
		return 0;
	fprintf(to, "%s: cannot use data_dir %s: %s\n", path, settings->data_dir, message.text);
	return -1;
}

/* The start creates a missing directory, so its parent decides. */
static bool
is_in_memory(const char *directory)
{
	char copy[PATH_MAX];
	struct statfs status;

	snprintf(copy, sizeof(copy), "%s", directory);
	if (statfs(directory, &status) == -1 && (errno != ENOENT || statfs(dirname(copy), &status) == -1))
		return false;
	return status.f_type == TMPFS_MAGIC || (uint32_t)status.f_type == RAMFS_MAGIC;
}

static const struct settings_topic *
find_durable_topic(const struct settings *settings)
{
	for (int32_t i = 0; i < settings->topic_count; i++)
		if (settings->topics[i].log.visibility == LOG_VISIBLE_DURABLE)
			return &settings->topics[i];
	return nullptr;
}

/* Returns the durable topic if its directory `name` is in memory; that path is then in `directory`. */
static const struct settings_topic *
check_entry(const struct settings *settings, const char *name, char directory[PATH_MAX])
{
	int32_t partition = topics_parse_directory(name);

	for (int32_t i = 0; i < settings->topic_count && partition >= 0; i++) {
		const struct settings_topic *topic = &settings->topics[i];
		char own[CODEC_TOPIC_NAME_MAX + 16];

		if (topic->log.visibility != LOG_VISIBLE_DURABLE || partition >= topic->partition_count)
			continue;
		snprintf(own, sizeof(own), "%s-%d", topic->name, partition);
		if (strcmp(name, own) == 0 && snprintf(directory, PATH_MAX, "%s/%s", settings->data_dir, name) < PATH_MAX)
			return is_in_memory(directory) ? topic : nullptr;
	}
	return nullptr;
}

/* Checks only the links and the names of mount points, because a call for each of thousands of partitions slows the start. */
static const struct settings_topic *
check_partitions(const struct settings *settings, char directory[PATH_MAX])
{
	const struct settings_topic *topic = nullptr;
	FILE *mounts = fopen(MOUNTS_TABLE, "re");
	DIR *dir = opendir(settings->data_dir);

	for (const struct dirent *entry; topic == nullptr && dir != nullptr && (entry = readdir(dir)) != nullptr;)
		if (entry->d_type != DT_DIR)
			topic = check_entry(settings, entry->d_name, directory);
	for (struct mounts_entry mount; topic == nullptr && mounts != nullptr && mounts_read_next(mounts, &mount);)
		topic = check_entry(settings, basename(mount.point), directory);
	if (dir != nullptr)
		closedir(dir);
	if (mounts != nullptr)
		fclose(mounts);
	return topic;
}

/* A data_dir in memory counts for every topic, because it has the journals and the links. */
int
medium_check_memory(const struct settings *settings, const char *path, FILE *to)
{
	bool is_all_in_memory = is_in_memory(settings->data_dir);
	char partition[PATH_MAX];
	const struct settings_topic *topic =
	    is_all_in_memory ? find_durable_topic(settings) : check_partitions(settings, partition);

	if (topic == nullptr)
		return 0;
	fprintf(to, "%s:%d: topic '%s' is durable, but %s is in memory (tmpfs), so a reboot deletes its records; a service does "
	    "not start like that (use a disk, or set visibility = written)\n", path, topic->line, topic->name,
	    is_all_in_memory ? settings->data_dir : partition);
	return -1;
}
