/*
 * Copies one log of a running broker into a backup, without changing what the previous run has listed.
 *
 * Functions that return int report their errors and return an enum tool_exit. TOOL_INTERNAL means that the backup cannot be
 * written; any other error concerns only this log.
 */
#ifndef CLIENT_SNAPSHOT_H
#define CLIENT_SNAPSHOT_H

#include "client/tool/backup/catalog.h"
#include "client/tool/cli/options.h"

struct snapshot {
	const struct options *options;
	struct folder from, to;
	int64_t run;
	const struct catalog_dir *previous;	/* NULL: none */
	struct catalog_dir *dir;		/* the caller sets the log start and the durable end; receives the result */
	bool plain;				/* result: the records have no checksums */
	bool damaged;				/* result: a record of the log is damaged */
};

int snapshot_take_log(struct snapshot *snapshot);

/* Copies a whole file as `name`, unless the backup has it already. A missing file is no error. */
int snapshot_take_file(struct snapshot *snapshot, const char *source, const char *name);

/* Returns true if `dir` is a copy of the log that has its name in the data directory. */
bool snapshot_has_origin(const struct catalog_dir *dir, int data_fd);

#endif
