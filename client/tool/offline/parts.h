/*
 * Finds the parts of a damaged segment: the runs of good records whose offsets are certain. Changes nothing.
 *
 * An anchor is a place whose offset is stored outside the segment. Records are counted forward from one anchor and back from the
 * next, each up to the first damage that hides an unknown number of records. Records that neither count reaches are in no part.
 */
#ifndef CLIENT_PARTS_H
#define CLIENT_PARTS_H

#include "worker/storage/index_file.h"

struct part {
	struct index_mark begin, end;
	int64_t unnumbered;	/* good records between the previous part and this one */
};

struct parts {
	int fd;				/* of the segment, which has checksums; borrowed */
	int64_t file_bytes;
	struct index anchors;
	struct part journaled;		/* between two anchors; counts as good, because a replay will restore it */
	struct index_point point;	/* of the stored index; zeroed if there is no usable one */
	struct times times;		/* of that index */
	bool index_is_wrong;
	enum { NESTING_UNKNOWN, NESTING_ABSENT, NESTING_FOUND } nesting;	/* does a payload end in a stored record? */

	/* Results of parts_find. */
	struct part *items;
	size_t count, capacity;
	int64_t unnumbered;		/* good records after the last part */
};

/* Takes the anchors and times from the segment's index. Returns 0, or -1 with errno. Free the parts in any case. */
int parts_open(struct parts *parts, int dir_fd, int fd, int64_t base);
void parts_free(struct parts *parts);

/* Ignores an anchor that does not follow the last one. Returns 0, or -1 with errno ENOMEM. */
int parts_add_anchor(struct parts *parts, struct index_mark anchor);
struct index_mark parts_get_last_anchor(const struct parts *parts);

/* Finds the parts below the offset `limit`. Returns 0, or -1 with errno; EBADMSG: good records contradict it or an anchor. */
int parts_find(struct parts *parts, int64_t limit);

/* Returns the end of the part before the one at index `at`, which may be the count. For 0, that is the segment's start. */
struct index_mark parts_get_end_before(const struct parts *parts, size_t at);

#endif
