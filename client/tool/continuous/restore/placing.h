/*
 * `logbroker restore --checkpoint DIR`: puts a consumer's saved files back into its own directory. Functions report their errors
 * and return an enum tool_exit.
 */
#ifndef CLIENT_PLACING_H
#define CLIENT_PLACING_H

#include "client/tool/continuous/format/fileset.h"

/* These two change nothing. The first refuses a running consumer; the second, a directory that the backup lacks. */
int placing_check_directory(const char *directory, const char *data_dir);
int placing_check_saved(const struct fileset *set, const char *directory);

/* Moves the surviving files into a new subdirectory, and writes and flushes the saved ones. May be repeated. */
int placing_restore(const struct fileset *set, const char *directory);

/* Names the saved files and trees that lie outside all these directories. Returns true if there are any. */
bool placing_report_others(const struct fileset *set, const char *const *directories, int count);

#endif
