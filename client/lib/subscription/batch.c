/*
 * The records of a batch: see batch.h.
 */
#include "client/lib/subscription/batch.h"

#include "common/bytes.h"
#include "common/crc32c.h"
#include "common/record.h"

/*
 * No public structure can grow, and callers may copy a batch or build their own. So a delivery is marked in the high byte of
 * its first record's length, which is zero in every valid record.
 */
enum { BATCH_UNREAD = 0xff };

enum { PREFETCH_BYTES = 1024, CACHE_LINE_BYTES = 64 };

_Static_assert(LB_FRAME_MAX_BYTES < 1 << 24, "the high byte of a length is free");

void
lb_batch_rewind(const struct lb_batch *batch)
{
	if (batch->record_count > 0)
		*(uint8_t *)batch->records = BATCH_UNREAD;
}

/* Atomic, for threads that share a batch. Never writes to a batch without the mark, which may be read-only. */
static bool
take_mark(const struct lb_batch *batch)
{
	uint8_t *mark = (uint8_t *)batch->records, seen = __atomic_load_n(mark, __ATOMIC_ACQUIRE);

	if (seen != BATCH_UNREAD)
		return false;
	__atomic_compare_exchange_n(mark, &seen, 0, false, __ATOMIC_ACQ_REL, __ATOMIC_ACQUIRE);
	return true;
}

/* Buffers and offsets are both reused, so a record of the previous delivery can look like one of the current delivery. */
static bool
has_record(const struct lb_batch *batch, const struct lb_record *record)
{
	if (take_mark(batch))
		return false;
	return record->offset >= batch->base_offset && record->offset < batch->next_offset &&
	    (uintptr_t)record->data - (uintptr_t)batch->records < LB_FRAME_MAX_BYTES;
}

/* The cursor has verified the records. */
bool
lb_batch_next(const struct lb_batch *batch, struct lb_record *record)
{
	const uint8_t *at;

	if (batch == NULL || batch->record_count == 0 || record == NULL)
		return false;
	if (has_record(batch, record)) {
		if (record->offset + 1 == batch->next_offset)
			return false;
		at = (const uint8_t *)record->data + record->bytes;
		record->offset++;
	} else {
		at = batch->records;
		record->offset = batch->base_offset;
	}
	/*
	 * Prefetch, because each record's address depends on the previous length, and a large batch is no longer in the fastest CPU
	 * caches.
	 */
	__builtin_prefetch(at + PREFETCH_BYTES);
	__builtin_prefetch(at + PREFETCH_BYTES + CACHE_LINE_BYTES);
	record->bytes = bytes_get_u32(at);
	record->data = at + record_header_bytes((enum record_format)batch->record_format);
	return true;
}

struct lb_fingerprint
lb_record_fingerprint(const struct lb_record *record)
{
	if (record == NULL || record->data == NULL)
		return (struct lb_fingerprint){ 0 };
	return (struct lb_fingerprint){ record->offset, (uint32_t)record->bytes, crc32c(record->data, record->bytes) };
}
