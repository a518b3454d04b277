/* The positions of a checkpoint in memory; see checkpoint.h. Knows no file. */
#include <stdlib.h>

#include "client/shared/tool.h"
#include "client/tool/positions/checkpoint.h"
#include "client/tool/cli/selection.h"

int64_t
checkpoint_get(const struct checkpoint *checkpoint, int32_t partition)
{
	return partition < checkpoint->count ? checkpoint->positions[partition].next : -1;
}

int64_t
checkpoint_resume_offset(const struct checkpoint *checkpoint, const struct lb_partition_metadata *partition)
{
	int64_t next = checkpoint_get(checkpoint, partition->partition);

	return next < 0 && selection_has(checkpoint->selection, partition->partition) ? partition->log_start_offset : next;
}

int
checkpoint_set(struct checkpoint *checkpoint, int32_t partition, int64_t next)
{
	int32_t count = checkpoint->count;
	struct checkpoint_position *grown;

	if (partition >= count) {
		count = partition < 16 ? 16 : partition * 2 + 1;
		grown = reallocarray(checkpoint->positions, (size_t)count, sizeof(*grown));
		if (grown == NULL) {
			tool_say("out of memory");
			return -1;
		}
		for (int32_t i = checkpoint->count; i < count; i++)
			grown[i] = (struct checkpoint_position){ .next = -1 };
		checkpoint->positions = grown;
		checkpoint->count = count;
	}
	checkpoint->positions[partition].next = next;
	checkpoint->positions[partition].last.bytes = 0;
	return 0;
}

int
checkpoint_set_after(struct checkpoint *checkpoint, int32_t partition, const struct lb_fingerprint *last)
{
	if (checkpoint_set(checkpoint, partition, last->offset + 1) != 0)
		return -1;
	checkpoint->positions[partition].last = *last;
	return 0;
}

int
checkpoint_set_place(struct checkpoint *checkpoint, const struct place *place)
{
	const struct lb_fingerprint last = { place->offset - 1, place->bytes, place->crc };

	return checkpoint_set_after(checkpoint, place->partition, &last);
}

bool
checkpoint_is_empty(const struct checkpoint *checkpoint)
{
	for (int32_t i = 0; i < checkpoint->count; i++)
		if (checkpoint->positions[i].next >= 0)
			return false;
	return true;
}
