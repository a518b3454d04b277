/*
 * A log's side of the journal: the tail is the records for its next entry. They are in the segment's shadow (shadow.h) from
 * their append until the segment is flushed. Only for the thread that owns the partition.
 */
#ifndef WORKER_TAIL_H
#define WORKER_TAIL_H

#include "worker/storage/journal.h"

struct partition;

/* Begins an empty tail. With `keep`, later appends are copied into it until they exceed JOURNAL_RECORDS_MAX_BYTES. */
void partition_keep_tail(struct partition *partition, bool keep);

/* Call after each successful append. */
void partition_extend_tail(struct partition *partition, const uint8_t *records, size_t bytes);

/*
 * Describes all records after the durable end. The entry borrows the shadow until the next append. Returns false if
 * only a flush of the segment can make them durable. No flush or roll may run between this call and finish.
 */
bool partition_journal_begin(const struct partition *partition, struct journal_entry *entry);

/* The journal has flushed the entry: moves the durable end, unless the partition has failed meanwhile. */
void partition_journal_finish(struct partition *partition, const struct journal_entry *entry);

/* The end of what is flushed in the segment. Records from here to the durable end depend on the journal. */
int64_t partition_flushed_end(const struct partition *partition);

#endif
