/* Reads the ends of a stopped broker's logs from its clean-stop markers. Knows nothing of the control socket. */
#ifndef CLIENT_STOPPED_H
#define CLIENT_STOPPED_H

#include "client/tool/backup/source.h"

/* Identifies one clean stop. */
struct stopped_stamp {
	int64_t wall_ns;	/* the time of the newest marker */
	uint32_t sum;		/* changes with each log's ends and files; a start that fails early keeps it */
};

enum stopped_result {
	STOPPED_CLEANLY,	/* at least one log has a valid marker */
	STOPPED_LOCKED,		/* a broker or a tool works in the directory */
	STOPPED_UNKNOWN,	/* no marker is valid, or the path leads to another directory now */
};

/*
 * `answer` is the broker's last one. After STOPPED_CLEANLY, *left and *stamp describe its data directory as it is now. A log
 * without a valid marker is closed there. *left must be empty, and the caller frees it after any result. Never holds the lock.
 */
enum stopped_result stopped_read(const struct source *answer, struct source *left, struct stopped_stamp *stamp);

#endif
