/* Checks before a start that the records would be on the right medium. Changes nothing. `path` is that of broker.ini. */
#ifndef SUPERVISOR_MEDIUM_H
#define SUPERVISOR_MEDIUM_H

#include <stdio.h>

#include "common/config/settings.h"

/* Prints a line and returns -1 if the disk of data_dir is not mounted. */
int medium_check_mount(const struct settings *settings, const char *path, FILE *to);

/* Prints a line and returns -1 if a durable topic is on a file system in memory. */
int medium_check_memory(const struct settings *settings, const char *path, FILE *to);

#endif
