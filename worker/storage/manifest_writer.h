/*
 * Keeps the manifest of a running log up to date. A roll and a retention job may call it at the same time; the event loop
 * calls it only when the worker ends, because it waits for the disk.
 *
 * If the disk has no room for a whole manifest, the log runs without a current one, so that retention can free space. Each
 * change tries again, and so does manifest_writer_retry. A start in between builds the manifest from manifest.outdated and the
 * directory.
 */
#ifndef WORKER_MANIFEST_WRITER_H
#define WORKER_MANIFEST_WRITER_H

#include <pthread.h>

#include "worker/storage/manifest.h"

struct manifest_writer {
	pthread_mutex_t lock;
	struct manifest manifest;
	int64_t file_bytes;	/* -1: the file is not current, and the next change replaces it */
};

/* What a failed manifest_writer_seal leaves on the disk. */
enum manifest_failure {
	MANIFEST_UNCHANGED,
	MANIFEST_FLUSH_FAILED,	/* unchanged too, but the partition must fail */
	MANIFEST_UNKNOWN,	/* it may list the new segments, so they must stay */
};

/* Takes over the entries of `manifest`. */
void manifest_writer_init(struct manifest_writer *writer, struct manifest *manifest, int64_t file_bytes);
void manifest_writer_free(struct manifest_writer *writer);

/* Durably adds sealed segments; the active one begins at the end of the last. Returns 0, or -1 with errno and *failure. */
int manifest_writer_seal(struct manifest_writer *writer, int dir_fd, const struct manifest_entry *entries, size_t count,
    enum manifest_failure *failure);

/* Durably raises the log start, without a new disk block. Returns 0, or -1 with errno. */
int manifest_writer_raise(struct manifest_writer *writer, int dir_fd, int64_t log_start);

/* Drops the entries below `base` but the last; their files are durably unlinked. Rewrites the file when most of it is obsolete. */
void manifest_writer_forget(struct manifest_writer *writer, int dir_fd, int64_t base);

/* Replaces the file if it is not current. Returns true if it is current now. */
bool manifest_writer_retry(struct manifest_writer *writer, int dir_fd);

#endif
