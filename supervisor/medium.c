/* See medium.h. */
#include "supervisor/medium.h"

#include <errno.h>
#include <libgen.h>
#include <linux/magic.h>
#include <sys/statfs.h>

#include "common/fstab.h"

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
	return status.f_type == TMPFS_MAGIC || status.f_type == RAMFS_MAGIC;
}

/* Leaves the path of such a partition in `directory`. */
static bool
has_partition_in_memory(const struct settings *settings, const struct settings_topic *topic, char directory[PATH_MAX])
{
	char name[CODEC_TOPIC_NAME_MAX + 16];

	for (int i = 0; i < topic->partition_count; i++) {
		snprintf(name, sizeof(name), "%s-%d", topic->name, i);
		snprintf(directory, PATH_MAX, "%s/%s", settings->data_dir, name);
		if (settings_is_link_or_mount(settings, name) && is_in_memory(directory))
			return true;
	}
	return false;
}

/* A data_dir in memory counts for every topic, because it has the journals and the links. */
int
medium_check_memory(const struct settings *settings, const char *path, FILE *to)
{
	bool is_all_in_memory = is_in_memory(settings->data_dir);
	char partition[PATH_MAX];

	for (int32_t i = 0; i < settings->topic_count; i++) {
		const struct settings_topic *topic = &settings->topics[i];

		if (topic->log.visibility != LOG_VISIBLE_DURABLE)
			continue;
		if (is_all_in_memory || has_partition_in_memory(settings, topic, partition)) {
			fprintf(to, "%s:%d: topic '%s' is durable, but %s is in memory (tmpfs), so a reboot deletes its records; "
			    "a service does not start like that (use a disk, or set visibility = written)\n", path, topic->line,
			    topic->name, is_all_in_memory ? settings->data_dir : partition);
			return -1;
		}
	}
	return 0;
}
