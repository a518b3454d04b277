/* Decides which kind of backup a restore reads. */
#include <stdlib.h>
#include <unistd.h>

#include "client/tool/continuous/remote.h"
#include "client/tool/verb.h"

/* A single copy may be in a local directory whose name looks remote. Its restore also reports an unreadable directory. */
bool
verb_restores_continuous(const struct options *options)
{
	const struct remote local = { .name = options->operands[0] };
	struct labels folders = { 0 };

	if (options->list || options->at != NULL || options->positions != NULL)
		return true;
	if (remote_is_single_copy(&local))
		return false;
	if (remote_has_host(local.name))
		return true;
	tool_mute(true);
	remote_list(&local, NULL, &folders);
	tool_mute(false);
	free(folders.items);
	return folders.count > 0;
}
