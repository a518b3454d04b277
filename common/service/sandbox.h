/* Explains what the unit's sandbox or a foreign owner does to a path in broker.ini. For the start only: it looks up paths. */
#ifndef COMMON_SANDBOX_H
#define COMMON_SANDBOX_H

#include <stdbool.h>

/* Returns advice to append to the message that `path` could not be used, or "". Keeps errno. */
const char *sandbox_advice(const char *path, int error);

/*
 * The same for a path in or to the data directory: after EACCES, names this process's user and the other user who owns the longest
 * visible part of `path`. The next call overwrites the text.
 */
const char *sandbox_explain_owner(const char *path, int error);

/* Returns true if `path`, which need not exist, is in the unit's private /tmp or /var/tmp. */
bool sandbox_is_private(const char *path);

#endif
