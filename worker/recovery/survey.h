/*
 * Compares a log's manifest with its directory, for the start, verify, repair and backup. Changes nothing and logs nothing.
 * A manifest that is absent, stale or damaged is built in memory, so callers always get a complete one.
 */
#ifndef WORKER_SURVEY_H
#define WORKER_SURVEY_H

#include "worker/recovery/listing.h"
#include "worker/storage/manifest.h"

enum survey_verdict {
	SURVEY_OPEN,		/* the log opens, perhaps with damaged ranges */
	SURVEY_NEW,		/* there is no log yet */
	/* The partition stays closed: */
	SURVEY_ACTIVE_MISSING,
	SURVEY_ACTIVE_SHORT,	/* its records end before its recovery point */
	SURVEY_BEYOND_END,	/* an unlisted segment begins beyond the log end; a file of 0 bytes is only ignored */
};

enum survey_sealed {
	SURVEY_INTACT,		/* by its size; extra zeros are unused space */
	SURVEY_RETIRED,		/* below the log start; its file may still exist */
	SURVEY_MISSING,
	SURVEY_RESIZED,
};

struct survey_options {
	enum record_format format;	/* assumed if neither the manifest nor the files show the format */
	bool keep_format;		/* `format` is only a guess: an empty log keeps the format in its manifest */
	/* For the worker: no other process changes the files, and recovery checks the recovery point when it reads the index. */
	bool starting;
	listing_note *note;		/* called once for each leftover, cut copy and ignored file; may be NULL */
	void *with;
};

struct survey {
	enum survey_verdict verdict;
	enum manifest_state state;	/* of the file; unless it is current, a start writes `manifest` */
	int64_t file_bytes;		/* of a current file */
	struct manifest manifest;	/* its format is that of the records, and may differ from the assumed one */
	enum survey_sealed *sealed;	/* one verdict for each entry of `manifest` */
	struct listing listing;		/* all files; listing_find gives a segment's size */
	int64_t flushed_end;		/* active segment missing or short: its recovery point, or its base */
	int64_t beyond_base;		/* SURVEY_BEYOND_END: the first such file */
	bool set_aside;			/* the manifest is absent, and manifest.outdated was read instead */
	bool overtaken;			/* stale: no listed segment exists, but later ones do */
	bool format_known;		/* the manifest or the files show the format */
	bool format_changed;		/* the stored manifest names another format */
	bool format_ambiguous;		/* the log is too short to rule out the other format */
};

/*
 * Beside a running broker, the result covers all records that were durable when the call began and that retention has kept.
 * The active segment may have been sealed since, and retention may unlink files at any time.
 * Returns 0, or -1 with errno and nothing to free.
 */
int survey_take(struct survey *survey, int dir_fd, const struct survey_options *options);
void survey_free(struct survey *survey);

#endif
