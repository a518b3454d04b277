/*
 * The partition that receives the journal. A failure exits the program; the next run finds its position in the log.
 * Only one request is in flight. Otherwise the broker could refuse one batch and append the next, which leaves a gap.
 */
#ifndef CLIENT_SHIPPER_TARGET_H
#define CLIENT_SHIPPER_TARGET_H

#include "client/shipper/cursor.h"
#include "logbroker.h"

enum { TARGET_BATCH_RECORDS = 256 };

struct target {
	const char *topic;
	int32_t partition;
	const char *address;
	struct lb_connection *connection;
	enum lb_record_format format;
	int64_t start, end;	/* offsets */
	size_t max_record_bytes;
	struct lb_payload batch[TARGET_BATCH_RECORDS];
	size_t batch_records, batch_bytes;
};

/* The caller sets topic and partition, and zeroes the rest. The address must stay valid. */
void target_open(struct target *target, const char *address);

/*
 * Calls `note` for each stored entry, from the oldest on. Returns false if retention has overtaken the read. The caller then
 * forgets the entries, because later ones are missing, and calls it again to read from the new log start.
 */
typedef void target_cursor_cb(void *context, const struct cursor *cursor);
bool target_read_cursors(struct target *target, target_cursor_cb *note, void *context);

/* Copies the entry, or a placeholder if it is too large. Sends the batch first if the entry does not fit. */
void target_add_entry(struct target *target, const char *entry);

/* Sends the batch and waits for its acknowledgement. */
void target_send_batch(struct target *target);

#endif
