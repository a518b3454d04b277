/* Compares a segment with its index. A wrong index loses no record. Invalid bytes that it lists as flushed are damage. */
#ifndef CLIENT_CACHES_H
#define CLIENT_CACHES_H

#include <stdbool.h>
#include <stdint.h>

#include "client/tool/offline/look.h"
#include "worker/storage/index.h"
#include "worker/storage/index_file.h"

/* A segment's index. */
struct caches_index {
	struct index marks;
	struct index_file file;		/* zeroed: there is none, or it is not believed */
	const char *wrong;		/* NULL: nothing is known to be wrong with it */
	bool unread;			/* nor anything else: it could not be read */
};

/* Reads the index, before the segment is looked at: then that has all that the index knows. Returns 0, or -1 with errno
 * ENOMEM. Free it in any case. */
int caches_read_index(struct caches_index *index, int dir_fd, int64_t base, enum record_format format);
void caches_free_index(struct caches_index *index);

/* Adds to the look what its index says: damage in what had been forced, a note on the index. `fd` is the segment's. */
void caches_judge(struct look *look, const struct caches_index *index, int fd);

#endif
