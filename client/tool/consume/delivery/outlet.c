/* See outlet.h. */
#include "client/tool/consume/delivery/outlet.h"

#include <sys/stat.h>

#include <dirent.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "client/shared/tool.h"

bool
outlet_is_log(void)
{
	struct stat output, errors;

	return fstat(STDOUT_FILENO, &output) == 0 && fstat(STDERR_FILENO, &errors) == 0 &&
	    output.st_dev == errors.st_dev && output.st_ino == errors.st_ino;
}

bool
outlet_is_closed(void)
{
	struct pollfd output = { .fd = STDOUT_FILENO };

	return poll(&output, 1, 0) == 1 && (output.revents & (POLLERR | POLLHUP)) != 0;
}

/*
 * Cron, a container's runtime and $(...) read our pipe too, but not as their standard input. This compares the texts of the links,
 * because stat would wait for any process's input on a hung mount.
 */
static bool
is_input_of_a_process(void)
{
	char output[PATH_MAX], input[PATH_MAX], path[NAME_MAX + sizeof("/fd/0")];
	ssize_t bytes = readlink("/proc/self/fd/1", output, sizeof(output));
	bool is_found = false;
	struct stat file;
	DIR *processes;

	if (bytes <= 0 || fstat(STDOUT_FILENO, &file) != 0 || !S_ISFIFO(file.st_mode))
		return false;
	processes = opendir("/proc");
	if (processes == nullptr)
		return false;
	for (const struct dirent *entry; !is_found && (entry = readdir(processes)) != nullptr;) {
		snprintf(path, sizeof(path), "%s/fd/0", entry->d_name);
		is_found = readlinkat(dirfd(processes), path, input, sizeof(input)) == bytes &&
		    memcmp(input, output, (size_t)bytes) == 0;
	}
	closedir(processes);
	return is_found;
}

int
outlet_check(const struct options *options, const char *option)
{
	if (options->checkpoint == nullptr || options->allow_pipe || outlet_is_log() || !is_input_of_a_process())
		return TOOL_DONE;
	tool_say("the command's output is piped to another program, so --checkpoint would skip records if that program fails");
	tool_say("move that program into the command, which starts it anew each time: "
	    "%s 'set -o pipefail; COMMAND | PROGRAM' >>OUTPUT", option);
	tool_say("for a viewer or a log that may miss output, such as tee or logger, add --allow-pipe");
	return TOOL_USAGE;
}
