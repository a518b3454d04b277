/*
 * Recovery: what the log in a directory is, after whatever has happened to it. Acts on the survey's verdict,
 * finds where the log ends, refuses a log that is not what the settings and the published watermark say, and only
 * then changes anything: removes, durably, what stands behind the end. Owns that order; knows nothing of a running
 * partition.
 *
 * Only the last segment is ever cut. Each step can be interrupted at any point and the whole be run again.
 */
#ifndef WORKER_RECOVERY_H
#define WORKER_RECOVERY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "worker/storage/index_file.h"
#include "worker/recovery/open.h"
#include "worker/recovery/survey.h"
#include "worker/storage/segment.h"

#define RECOVERY_ADVICE "Stop the broker; then restore the file from a backup, or accept the loss with " \
	"'logbroker repair --apply' on the partition's directory"

struct recovery {
	/* Set by the caller. */
	int data_fd;			/* the directory above */
	int dir_fd;
	const char *name;		/* of the directory, for log lines */
	const struct partition_settings *settings;
	const struct partition_known *known;
	struct survey *survey;		/* afterwards its file_bytes is -1 if the disk was too full for the manifest */
	char *why;			/* PARTITION_WHY_BYTES */

	bool as_left;			/* its own: the active segment is just as a clean stop, or a release, has left it */

	/* Results. */
	/* Opened, indexed, forced; one reference. Without success NULL, or, of a log that is read from the disk, what can be
	 * read of it meanwhile: only up to known->published_end it is known to be forced. */
	struct segment *active;
	int64_t first_append_ms, last_append_ms;	/* to the active segment, if it is not empty */
	struct index_taken index;	/* of the active segment; its file ends in the recovery point, mostly at the end */
	int index_error;		/* errno of storing that point; 0 = done */
	int64_t truncated_bytes;
	bool created, failed;		/* as in struct partition_opened */
	int short_of;			/* likewise */
};

/* A shortage at the first opening is no failure of the disk. A log that was open counts as failed, which keeps it readable. */
static inline bool
recovery_only_lacks(const struct partition_known *known, int error)
{
	return file_is_shortage(error) && known->published_end < 0;
}

static inline const char *
recovery_name_data_dir(const struct partition_known *known)
{
	return known->data_dir != NULL ? known->data_dir : "DATA_DIR";
}

/* Returns 0, or -1 with the reason in `why`; the log is then closed, and untouched unless a step of the cut failed. */
int recovery_run(struct recovery *recovery);

/*
 * Instead of recovery_run, for a log that cannot be recovered now: sets `active` and `index`, for readers, if the records reach
 * the offset `needed_end`. Changes no file.
 */
void recovery_look_for_readers(struct recovery *recovery, int64_t needed_end);

/*
 * The same for a log whose recovery lacks disk space. Finds the end as recovery_run does, and flushes the records before it and
 * the names. Returns 0, or -1: then `active` is NULL, and `short_of` is 0 if a flush has failed.
 */
int recovery_look_and_flush(struct recovery *recovery, int64_t needed_end);

#endif
