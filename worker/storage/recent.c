/* The last small appends in memory, see recent.h. */
#include "worker/storage/recent.h"

#include "worker/storage/partition_state.h"

void
recent_add(struct partition *p, const uint8_t *records)
{
	struct segment *active = p->active;
	struct shadow *recent = &active->recent;

	if (active->bytes - active->appended.position > RECENT_MAX_BYTES)
		return;
	if (active->bytes - recent->begin.position > RECENT_MAX_BYTES)
		recent->begin = recent->end = (struct index_mark){ 0 };
	shadow_add(recent, records, active->appended, (struct index_mark){ active->end, active->bytes });
}

void
recent_free(struct partition *p)
{
	shadow_free(&p->active->recent);
}
