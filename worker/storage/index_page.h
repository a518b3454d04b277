/*
 * Pages of an index file: forms them while the file is read, and reads the marks of one again for a lookup. A page has its
 * own sum, so a file that was replaced or damaged since gives no wrong mark. Knows no segments and no file names.
 */
#ifndef WORKER_INDEX_PAGE_H
#define WORKER_INDEX_PAGE_H

#include <stdbool.h>
#include <stdint.h>

#include "worker/storage/index.h"
#include "worker/storage/residency.h"

/* Adjacent marks or time marks of one chunk, as the file has them. */
struct index_run {
	const uint8_t *bytes;
	uint32_t count;
	int64_t place;		/* file position of the first mark */
	uint32_t in_chunk;	/* marks of this kind, from the first one to the end of the chunk */
	uint32_t time_count;	/* of the whole chunk */
};

/* Adds the marks, which follow those of the last page. Returns 0, or -1 with errno ENOMEM. */
int index_page_add(struct index_pages *pages, const struct index_run *run);

/* Reads the page's marks. Blocking. Returns 0, or -1 with errno: EBADMSG, the file does not have them. */
int index_page_read(int fd, const struct index_page *page, struct index_mark marks[INDEX_PAGE_MARKS]);

/* An index file that stays open for the loop's lookups. Zeroed: closed. */
struct index_source {
	bool is_open;
	int fd;
	struct residency residency;
};

/* Takes over the descriptor. */
void index_page_open_source(struct index_source *source, int fd);

/* Returns the source and leaves it closed. A job closes the result, because closing a replaced file can wait for the disk. */
struct index_source index_page_take_source(struct index_source *source);
void index_page_close_source(struct index_source *source);

/* Reads the page's marks without waiting. Returns false if a job must do it. */
bool index_page_read_cached(struct index_source *source, const struct index_page *page,
    struct index_mark marks[INDEX_PAGE_MARKS]);

#endif
