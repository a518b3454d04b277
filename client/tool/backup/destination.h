/* The directory of a backup: its lock, and the removal of unlisted files. Reports errors and returns an enum tool_exit. */
#ifndef CLIENT_DESTINATION_H
#define CLIENT_DESTINATION_H

#include "client/tool/backup/catalog.h"

/* Locks the directory until it is closed, and reads its list. For writing, a missing or empty one becomes an empty backup. */
int destination_open(struct folder *backup, const char *path, bool writing, struct catalog *catalog);

/*
 * Makes the current backup.list durable; `listed` is its content. Then removes the files that it does not name from the
 * directories of `visited`.
 */
int destination_prune(const struct folder *backup, const struct catalog *listed, const struct catalog *visited);

/* Returns why the backup's directory `name` must not be changed, or NULL. */
const char *destination_find_conflict(const struct folder *backup, const struct catalog *catalog, const char *name);

#endif
