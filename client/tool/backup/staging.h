/*
 * The data directory of a restore. The copy is built in a stage: a directory that has the name of the broker's lock file. It
 * moves up when it is durable. No broker starts while the stage exists, so none serves an unfinished restore.
 * A repeated restore takes over the stage, and removes the paths in its inventory.
 *
 * Functions that return int report their errors and return an enum tool_exit.
 */
#ifndef CLIENT_STAGING_H
#define CLIENT_STAGING_H

#include <sys/stat.h>

#include "client/tool/backup/catalog.h"

/* The owner sets both descriptors to -1. */
struct staging {
	struct folder data, stage;
	struct stat owner;	/* of the data directory */
};

/* Creates or opens the data directory, and locks it. It must be empty or hold only an interrupted restore. May be repeated. */
int staging_open(struct staging *staging, const char *path);
/* Removes the files of an interrupted restore, also from `positions` unless that is NULL. Leaves an empty stage. */
int staging_begin(struct staging *staging, const struct folder *positions);
/* Removes the stage. No file may have been written outside it. */
void staging_cancel(const struct staging *staging);
int staging_create_log(const struct staging *staging, const char *name, struct folder *log);
/* Root gives a staged file, or ".", to the owner of the data directory. */
int staging_set_owner(const struct staging *staging, const struct folder *folder, const char *name);
/* Flushes the listed files, moves them up, and removes the stage. */
int staging_publish(const struct staging *staging, const struct catalog *catalog);
/* Warns if the files belong to root. */
void staging_report_owner(const struct staging *staging);
void staging_close(struct staging *staging);

#endif
