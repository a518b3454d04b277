/* Builds logs in the stage of a restore from the entries of pieces, which it does not trust. Verifies each record. */
#ifndef CLIENT_REBUILD_H
#define CLIENT_REBUILD_H

#include "client/tool/backup/staging.h"
#include "client/tool/continuous/format/fileset.h"
#include "worker/storage/manifest.h"

struct rebuild_log {
	char name[NAME_MAX + 1];
	struct manifest manifest;	/* active_base -1: it has not begun */
	int64_t end, bytes;		/* of the active segment */
};

/* The owner sets `staging`, sets directory.fd to -1, and zeroes the rest. */
struct rebuild {
	const struct staging *staging;
	struct rebuild_log *logs;	/* sorted by name */
	size_t count, capacity;
	struct rebuild_log *log;	/* the one that the piece has named last */
	struct folder directory;	/* of that log */
	struct fileset files;
	char *lacks, *notices;		/* the lines of the last piece, or NULL */
	bool write_failed;		/* the error is not the piece's fault */
};

/* Applies the next piece. Returns 0, or -1 with errno as pack_read does; the stage is then useless. */
int rebuild_apply(struct rebuild *rebuild, struct pack_reader *reader, int dir_fd, const char *name);

/* Writes the manifests and the broker's own files, and lists all files. Reports errors and returns an enum tool_exit. */
int rebuild_finish(struct rebuild *rebuild, struct catalog *catalog);

/*
 * A finished stage can be kept for a later restore of the same last piece. It then has the catalog, and a pack with the name of
 * that piece, which holds the set and the lines. Those that return int report errors and return an enum tool_exit.
 */
int rebuild_keep(struct rebuild *rebuild, struct catalog *catalog, const char *piece);
/* `piece` may be NULL for any. */
bool rebuild_is_kept(const struct rebuild *rebuild, const char *piece);
/* Takes the place of rebuild_apply and rebuild_finish, and checks the sum of each file. The stage then no longer counts as kept. */
int rebuild_resume(struct rebuild *rebuild, struct pack_reader *reader, struct catalog *catalog, const char *piece);
/* Must precede any other change of a kept stage. */
int rebuild_release(const struct rebuild *rebuild);

void rebuild_free(struct rebuild *rebuild);

#endif
