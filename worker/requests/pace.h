/*
 * Keeps writers near their disk, by early flushes and by short pauses between batches. Producers that are faster than the disk
 * settle at its speed. There are two limits:
 *
 *   - The backlog of each disk (backlog.h) bounds what a power cut takes, and how long a stop or a flush waits.
 *   - A partition's allowance shrinks near the end of its segment, so that a roll, which stops all appends, finds little to flush.
 */
#ifndef WORKER_PACE_H
#define WORKER_PACE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "worker/requests/backlog.h"

struct lane;

enum { PACE_DISKS_MAX = 16 };	/* further file systems share the last entry */

/* A zeroed entry is unused. */
struct pace_disk {
	dev_t device;
	struct backlog backlog;
	bool has_put_off;	/* a producer waits, and the next flush resumes it */
	int64_t sweep_ns;	/* idle logs are not checked for a due flush before then */
};

/* The pacing of one lane. Zero-initialise. */
struct pace {
	struct pace_disk *disk;	/* NULL until the log is first counted or written */
	int64_t counted_bytes;	/* in that disk's backlog */
	int64_t flush_began_ns;	/* of the last flush or roll of the segment */
	struct backlog_pause pause;
	int64_t resume_ns;	/* when a waiting producer tries again; 0 = none waits */
};

/* Call when the lane's bytes that are not durable have changed, or its log has failed. */
void pace_count(struct lane *lane);

/* Returns true if the lane's segment is due for a flush because of its unflushed bytes. */
bool pace_wants_flush(struct lane *lane);

/* Returns true if a batch of `bytes` may be staged now, and counts it. Otherwise the producer is resumed later. */
bool pace_admit(struct lane *lane, size_t bytes);

/* Call when the lane's alarm is due. */
void pace_step(struct lane *lane);

#endif
