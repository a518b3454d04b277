/*
 * broker.ini once more, while the broker runs: read and checked as at the start, compared key by key with what is in
 * force, and put in force as far as that is possible. Topics, partitions, workers, groups and record formats stay as they
 * are until the service is restarted. Knows settings; restarts nobody itself.
 */
#ifndef COMMON_RELOAD_H
#define COMMON_RELOAD_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#include "common/config/pending.h"
#include "common/config/settings.h"
#include "common/topics.h"

/* All borrowed. */
struct reload {
	const char *path;		/* as it stands behind -f */
	bool verbose;			/* -v, which stays in force */
	int64_t connections_allowed;	/* what max_connections is lowered to: the limit of descriptors; INT64_MAX: none */
	struct settings *settings;	/* in force: changes are written here */
	struct topics *topics;		/* built from them: what they say of logs is written here too */
	int64_t *generation;		/* grows when a setting of the workers changes */
	void (*applied)(void *context);	/* something else is in force: for whoever keeps copies of settings. NULL: nobody */
	void *context;
};

/* How many changes were found, by what becomes of them. */
struct reload_changes {
	int at_once;		/* in force now */
	int with_workers;	/* in force for every worker that is started from now on; those that run are child_outdated */
	struct pending with_service;	/* not applied */
	bool blocks_start;	/* with these, the next start would fail; settings->warnings or the report says why */
};

/*
 * Writes to `report`, and returns:
 *   0: *changes, and a line for each, "key: old -> new (applied)", or "nothing has changed". What can be is in force now.
 *  -1: every error, one a line, as at the start; or in one line why the file cannot be read again. Nothing is applied.
 * Reads that file; the data directory too if topics, formats or data_dir differ, and only then: the supervisor
 * does not wait for a sick disk on behalf of an answer that it knows already.
 * A trial, which is a reload without `applied`, leaves out capacity_check.
 */
int reload_apply(const struct reload *reload, FILE *report, struct reload_changes *changes);

#endif
