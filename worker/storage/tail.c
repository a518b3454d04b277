/* The records after the durable end, see tail.h. */
#include "worker/storage/tail.h"

#include <string.h>

#include "worker/storage/partition_state.h"

void
partition_keep_tail(struct partition *p, bool keep)
{
	p->tail_bytes = 0;
	p->keeps_tail = keep && p->may_journal;
}

void
partition_extend_tail(struct partition *p, const uint8_t *records, size_t bytes)
{
	struct segment *active = p->active;
	bool displaces_journaled = p->flushed_end < p->durable_end && active->shadow.end.offset != active->appended.offset;

	p->tail_bytes += bytes;
	if (!p->keeps_tail || p->tail_bytes > JOURNAL_RECORDS_MAX_BYTES || displaces_journaled ||
	    shadow_add(&active->shadow, records, active->appended, (struct index_mark){ active->end, active->bytes }) == -1)
		partition_keep_tail(p, false);
}

bool
partition_journal_begin(const struct partition *p, struct journal_entry *entry)
{
	size_t bytes = (size_t)(p->active->bytes - p->durable_position);
	struct times times = times_view_from(&p->active->index.times, p->durable_end);

	if (p->failed || p->uncut || bytes == 0 || bytes != p->tail_bytes || times.count == 0)
		return false;
	*entry = (struct journal_entry){ .name = p->name, .format = p->settings.record_format,
		.continues = p->flushed_end < p->durable_end, .base = p->active->base, .offset = p->durable_end,
		.end_offset = p->active->end, .position = p->durable_position, .bytes = bytes,
		.records = shadow_at(&p->active->shadow, p->durable_position), .times = times };
	memcpy(entry->identity, p->manifest.manifest.identity, MANIFEST_IDENTITY_BYTES);
	return true;
}

void
partition_journal_finish(struct partition *p, const struct journal_entry *entry)
{
	if (p->failed)
		return;
	p->durable_end = entry->end_offset;
	p->durable_position = entry->position + (int64_t)entry->bytes;
}

int64_t
partition_flushed_end(const struct partition *p)
{
	return p->flushed_end;
}
