/* The size of each of a worker's two journal files. The worker chooses it, and the check of broker.ini predicts it. */
#ifndef COMMON_JOURNAL_SIZE_H
#define COMMON_JOURNAL_SIZE_H

enum {
	JOURNAL_USUAL_BYTES = 8 * 1024 * 1024,
	JOURNAL_PARTITION_BYTES = 64 * 1024,	/* a full file grows until it has this much for each partition in it */
	JOURNAL_MAX_BYTES = 64 * 1024 * 1024,
};

#endif
