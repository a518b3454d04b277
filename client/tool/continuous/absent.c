/* The verbs of the continuous backup in a build without libzstd. */
#include "client/tool/cli/verb.h"

int
verb_backup_continuous(const struct options *options)
{
	tool_say("%s: this build has no continuous backup; install libzstd (Debian: libzstd-dev; Fedora, RHEL: libzstd-devel), "
	    "then configure and build again", options->operands[0]);
	return TOOL_USAGE;
}

int
verb_restore_continuous(const struct options *options)
{
	return verb_backup_continuous(options);
}
