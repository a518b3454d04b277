/* Copies what a job needs to read a partition's time marks. The job may then run beside any other, and outlive the partition. */
#ifndef WORKER_SNAPSHOT_H
#define WORKER_SNAPSHOT_H

#include "worker/storage/partition_state.h"
#include "worker/storage/times.h"

/* The records of a segment that its index file should cover. */
struct snapshot_extent {
	int64_t base, end;
	int64_t undated_ms;	/* the mark for the records that the file does not cover */
	int64_t last_append_ms;
	int32_t span_ms;	/* see times_measure_span */
};

struct snapshot {
	int dir_fd;
	enum record_format format;
	struct snapshot_extent active;
	struct times unstored;	/* the marks of the records after that extent */
	int64_t log_end;
};

/*
 * Owning thread. Records of the active segment that have no mark count as appended by `latest_ms`. Returns 0, or -1 with errno
 * and nothing to free.
 */
int snapshot_take(struct snapshot *snapshot, const struct partition *partition, int64_t latest_ms);
void snapshot_free(struct snapshot *snapshot);

/* Owning thread. */
struct snapshot_extent snapshot_get_extent(const struct partition *partition, const struct sealed *sealed);

#endif
