/*
 * A track is how far one folder has copied one log. This module compares it with the log, and packs what is new. A track has a
 * fixed size, so the cost of a round does not grow with the history.
 */
#ifndef CLIENT_TRACK_H
#define CLIENT_TRACK_H

#include <stdio.h>

#include "client/tool/backup/source.h"
#include "client/tool/continuous/format/pack.h"
#include "worker/recovery/journal_set.h"

/* The state stores the numbers in this order. */
struct track_place {
	int64_t format;
	int64_t start;			/* the copy's log start; -1: nothing is copied yet */
	int64_t base, end, bytes;	/* of its last segment */
	int64_t last_position, last_sum;	/* where the last record of that segment begins, and the sum of its first bytes */
	int64_t index_base;		/* the indexes of earlier segments are complete */
	int64_t index_bytes, index_sum, index_end, index_position;	/* of the last chunk that was sent */
};

struct track {
	char name[NAME_MAX + 1];
	uint8_t identity[MANIFEST_IDENTITY_BYTES];
	struct track_place at;
};

enum track_result {
	TRACK_GOOD,		/* the log continues the copy; after track_pack, the copy has reached its durable end */
	TRACK_PIECE_FULL,
	TRACK_UNAVAILABLE,	/* the log is closed or unreadable, or awaits a flush or a replay; that may pass */
	TRACK_DAMAGED,
	TRACK_OTHER_LOG,	/* the log does not continue the copy */
};

/* The data directory, for one pass over its logs. The owner sets `folder`, zeroes the rest, and frees `journals`. */
struct track_data {
	const struct folder *folder;
	struct journal_set journals;	/* read at the first log that seems to lack records */
	bool has_journals;
};

struct track_job {
	struct track_data *data;
	struct pack *pack;
	int64_t limit_bytes;	/* of the piece; one record or one index may exceed it */
	FILE *lacks;		/* receives a line for each of the last three results */
};

/* Only reads. Adds the size of the log to *log_bytes. */
enum track_result track_compare(const struct track *track, const struct source_log *log, struct track_data *data,
    int64_t *log_bytes);

/* Packs only verified records. With any result, the track describes what was packed. */
enum track_result track_pack(struct track *track, const struct source_log *log, const struct track_job *job);

#endif
