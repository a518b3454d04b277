/* Compares the running programs with their files on disk, which an upgrade or a reinstallation replaces. */
#ifndef SUPERVISOR_INSTALLED_H
#define SUPERVISOR_INSTALLED_H

#include <stdbool.h>
#include <sys/stat.h>
#include <sys/types.h>

/* Begins as zeros. */
struct installed {
	struct stat file;	/* the one that was read last */
	bool differs;
};

/* Returns true if the file that the process runs was replaced or removed. Looks up no path. `pid` may be 0. */
bool installed_has_replaced(pid_t pid);

/* Returns true if the supervisor's own file is now missing, or of another release. Reads only a file that has replaced it. */
bool installed_is_other_release(struct installed *installed);

#endif
