/* Writes and compacts the files of index_file.h, through a buffer of fixed size. Blocking. */
#ifndef WORKER_INDEX_WRITER_H
#define WORKER_INDEX_WRITER_H

#include "worker/storage/index_file.h"

/*
 * Adds a chunk with the `count` marks after the file's last one. Rewrites the file if most of it would be chunk heads. Returns
 * 0, or -1 with errno and *file unchanged; the caller may then retry at any time. With ESTALE the file was changed from outside:
 * *file is zeroed, and the next chunk must contain all marks.
 */
int index_writer_append(int dir_fd, int64_t base, enum record_format format, struct index_file *file,
    const struct index_point *point, const struct index_mark *marks, size_t count);

/*
 * Writes a whole index into the empty file `fd`, without a flush. `index` has all marks, and the point has times. Returns 0 with
 * the range of those times, or -1 with errno.
 */
int index_writer_fill(int fd, enum record_format format, const struct index *index, const struct index_point *point,
    struct times_range *range);

/* Returns true if the next chunk replaces the file instead of extending it. */
bool index_writer_replaces(const struct index_file *file);

/*
 * Stores a recovery point of the segment; the caller sets its `end`, `position` and times. Finds its last record, and adds the
 * marks that the file lacks. They come from `index`, which is the segment's own or a copy, or from the records where `index` has
 * only pages. Rewrites a stale file. Unless `pages` is NULL, it receives the file's new pages for index_thin, or none. Returns
 * 0, or -1 with errno.
 */
int index_writer_store(int dir_fd, const struct segment *segment, const struct index *index, struct index_file *file,
    struct index_point *point, struct index_pages *pages);

#endif
