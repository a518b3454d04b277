/*
 * Follows a log from segment to segment and lists them. A segment's end comes from the stored manifest, else from
 * sealed.list, else from its records. With a manifest that agrees with the directory, no file is opened.
 */
#ifndef WORKER_CHAIN_H
#define WORKER_CHAIN_H

#include "worker/recovery/listing.h"
#include "worker/storage/manifest.h"

struct chain {
	int dir_fd;
	const struct listing *listing;
	const struct manifest *stored;	/* as manifest_read returned it */
	bool trusted;			/* `stored` is whole: unlisted segments count only if they continue the log without a gap */
	bool outdated;			/* an older version or a full disk has let retention pass the log start of `stored` */
	struct manifest *result;	/* must have no entries; the caller sets its format, and frees it */
	int64_t beyond_base;		/* result: the first unlisted segment beyond the log end, or -1 */
	struct manifest list;		/* private: sealed.list */
};

/* Sets the log start, the entries and the active base of the result. Reads only. Returns 0, or -1 with errno. */
int chain_follow(struct chain *chain);

#endif
