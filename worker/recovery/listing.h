/*
 * What stands in a partition's directory: its segments in order, left-overs of ours, and what is foreign. Reads names,
 * sizes and times only, opens no segment and changes nothing.
 *
 *   <20 digits>.log          a segment (a regular file)
 *   <20 digits>.index        ours: a segment's index; without its segment a left-over
 *   manifest, sealed.list    ours: see manifest.h
 *   manifest.outdated        ours; beside a manifest a left-over
 *   <20 digits>.log.tmp      ours: a segment that a crash has kept from its name
 *   <20 digits>.index.tmp    ours: such an index, manifest.tmp and sealed.list.tmp
 *   <20 digits>.cut[.N]      ours: what recovery has copied aside; not looked at again
 *   <20 digits>.cut.tmp      ours: such a copy that a crash has interrupted
 *   anything else            foreign: reported once, ignored, left alone
 */
#ifndef WORKER_LISTING_H
#define WORKER_LISTING_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "worker/storage/segment.h"

struct listing_segment {
	int64_t base;
	int64_t bytes;		/* size of the file */
	int64_t last_append_ms;	/* by the wall clock: the file's time of modification */
	bool indexed;		/* there is an index file beside it */
};

struct listing {
	struct listing_segment *segments;	/* by base */
	size_t count;
	size_t capacity;
	char (*leftovers)[SEGMENT_NAME_BYTES];	/* names that may be removed */
	size_t leftover_count;
	size_t leftover_capacity;
	int64_t *indexes;			/* the bases of all index files */
	size_t index_count;
	size_t index_capacity;
	bool has_list;
};

/* What an entry is that is no segment. */
enum listing_kind {
	LISTING_FOREIGN,
	LISTING_LEFTOVER,
	LISTING_CUT,
};

/* Hears of each of them, in no order; `why` an entry is foreign, else NULL. */
typedef void listing_note(void *with, enum listing_kind kind, const char *entry, const char *why);
listing_note listing_ignore;

/* Reads the directory. Returns 0, or -1 with errno and nothing to free. */
int listing_read_noting(struct listing *listing, int dir_fd, listing_note *note, void *with);

void listing_free(struct listing *listing);

/* Returns the index of the first segment whose base is at least `base`, or the count. */
size_t listing_seek(const struct listing *listing, int64_t base);

/* Returns the segment with that base, or NULL. */
const struct listing_segment *listing_find(const struct listing *listing, int64_t base);

#endif
