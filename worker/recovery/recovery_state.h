/* The state of one recovery, which its steps share. recovery.c has their order. */
#ifndef WORKER_RECOVERY_STATE_H
#define WORKER_RECOVERY_STATE_H

#include <stdbool.h>
#include <stdint.h>

#include "worker/recovery/open.h"
#include "worker/recovery/survey.h"
#include "worker/storage/index_file.h"
#include "worker/storage/segment.h"

struct journal_entry;

struct recovery {
	/* Set by the caller; the other fields begin as zeros. */
	int data_fd;			/* the directory above */
	int dir_fd;
	const char *name;		/* of the directory, for log lines */
	const struct partition_settings *settings;
	const struct partition_known *known;
	enum start_kind start;		/* known->start, or the kind as which that continues */
	int64_t needed_end;		/* the offset that the log must reach */
	const struct stop_state *stopped;	/* known->stopped, or NULL if the active segment has changed since */
	const struct journal_entry *replayed;	/* the last run that the log has, or NULL */
	struct survey *survey;		/* afterwards its file_bytes is -1 if the disk was too full for the manifest */
	char *why;			/* PARTITION_WHY_BYTES */

	bool as_left;			/* its own: the active segment is just as a clean stop, or a release, has left it */
	bool only_looks;		/* this recovery cuts nothing, and its caller takes a run's records from the journal */

	/* Results. */
	/* Opened, indexed, flushed; one reference. After a failure: NULL, or readable up to needed_end. */
	struct segment *active;
	int64_t first_append_ms, last_append_ms;	/* to the active segment, if it is not empty */
	struct index_taken index;	/* of the active segment; its file ends in the recovery point, mostly at the end */
	int index_error;		/* errno of storing that point; 0 = done */
	int64_t truncated_bytes;
	bool created;			/* as in struct partition_opened */
	bool is_too_short;		/* the log was refused because it ends before records that the board or a journal shows */
	bool failed;			/* a flush has failed, or direct I/O has */
	int short_of;			/* errno of a shortage, or 0 */
};

static inline const char *
recovery_name_data_dir(const struct recovery *r)
{
	return r->known->data_dir != NULL ? r->known->data_dir : "DATA_DIR";
}

static inline const struct listing_segment *
recovery_find_active_file(const struct recovery *r)
{
	return listing_find(&r->survey->listing, r->survey->manifest.active_base);
}

#endif
