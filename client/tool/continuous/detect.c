/* The verbs backup and restore: chooses between a single copy and a continuous backup. */
#include <stdlib.h>
#include <unistd.h>

#include "client/tool/continuous/remote.h"
#include "client/tool/cli/verb.h"

/* A single copy may be in a local directory whose name looks remote. Its restore also reports an unreadable directory. */
static bool
is_continuous(const struct options *options)
{
	struct tool_reason ignored = {};
	const struct remote local = { .name = options->operands[0], .reason = &ignored };
	struct labels folders = { 0 };

	if (options->list || options->at != NULL || options->positions != NULL)
		return true;
	if (options->guard || options->checkpoint_count > 0)
		return true;
	if (remote_is_single_copy(&local))
		return false;
	if (remote_has_host(local.name))
		return true;
	remote_list(&local, NULL, &folders);
	free(folders.items);
	return folders.count > 0;
}

int
verb_backup(const struct options *options)
{
	if (!options->continuous && remote_has_host(options->operands[0])) {
		tool_say("%s: only backup --continuous reaches another machine, with rclone. For a local directory of that name, "
		    "begin with ./", options->operands[0]);
		return TOOL_USAGE;
	}
	return options->continuous ? verb_backup_continuous(options) : verb_backup_single(options);
}

int
verb_restore(const struct options *options)
{
	return is_continuous(options) ? verb_restore_continuous(options) : verb_restore_single(options);
}
