/* The list of sealed segments, see segments.h. */
#include "worker/storage/segments.h"

#include <string.h>

#include "worker/storage/array.h"

int
partition_reserve_sealed(struct partition *p, size_t more)
{
	return array_reserve(&p->sealed, &p->sealed_capacity, p->sealed_count + more, sizeof(*p->sealed));
}

struct sealed *
partition_add_sealed(struct partition *p, int64_t base, int64_t bytes)
{
	struct sealed *sealed = &p->sealed[p->sealed_count++];

	*sealed = (struct sealed){ .base = base, .bytes = bytes, .bytes_before = p->bytes_before_active };
	p->bytes_before_active += bytes;
	return sealed;
}

struct sealed *
partition_find_sealed(const struct partition *p, int64_t offset)
{
	size_t low = 0, high = p->sealed_count;

	if (offset >= p->active->base || p->sealed_count == 0 || offset < p->sealed[0].base)
		return NULL;
	while (high - low > 1) {
		size_t middle = low + (high - low) / 2;

		if (p->sealed[middle].base <= offset)
			low = middle;
		else
			high = middle;
	}
	return &p->sealed[low];
}

/*
 * Closes the loaded segment that has not been read for longest; not the one that has just been `added`. One that is being
 * sent stays: that takes no more files than are open anyway, and should it be unlinked meanwhile, it is known here who has
 * to close it. Returns false when there is none.
 */
static bool
unload_one(struct partition *p, const struct sealed *added)
{
	struct sealed *oldest = NULL;

	for (size_t i = 0; i < p->sealed_count; i++) {
		struct sealed *sealed = &p->sealed[i];

		if (sealed->segment != NULL && sealed != added && !segment_is_shared(sealed->segment)
		    && (oldest == NULL || sealed->used < oldest->used))
			oldest = sealed;
	}
	if (oldest == NULL)
		return false;
	segment_drop(oldest->segment);
	oldest->segment = NULL;
	p->loaded_count--;
	return true;
}

void
partition_keep_loaded(struct partition *p, struct sealed *sealed, struct segment *segment)
{
	sealed->segment = segment;
	sealed->used = ++p->reads;
	p->loaded_count++;
	while (p->loaded_count > LOADED_MAX && unload_one(p, sealed))
		continue;
}

/* Makes room for `more` further doomed ones. Returns 0, or -1 with errno ENOMEM. */
static int
reserve_doomed(struct partition *p, size_t more)
{
	return array_reserve(&p->doomed, &p->doomed_capacity, p->doomed_count + more, sizeof(*p->doomed));
}

void
partition_linger(struct partition *p, struct segment *segment)
{
	segment->next = p->lingering;
	p->lingering = segment;
}

int
partition_doom(struct partition *p, size_t count)
{
	if (reserve_doomed(p, count) == -1)
		return -1;
	for (size_t i = 0; i < count; i++) {
		struct sealed *sealed = &p->sealed[i];

		p->doomed[p->doomed_count++] = sealed->base;
		p->retired_bytes += sealed->bytes;
		if (sealed->segment != NULL) {
			partition_linger(p, sealed->segment);
			p->loaded_count--;
		}
	}
	p->sealed_count -= count;
	memmove(p->sealed, p->sealed + count, p->sealed_count * sizeof(*p->sealed));
	return 0;
}

void
partition_doom_again(struct partition *p, int64_t base)
{
	if (reserve_doomed(p, 1) == 0)
		p->doomed[p->doomed_count++] = base;
}

int
partition_retire_below(struct partition *p, int64_t log_start)
{
	size_t count = 0;

	while (count < p->sealed_count
	    && (count + 1 < p->sealed_count ? p->sealed[count + 1].base : p->active->base) <= log_start)
		count++;
	p->least_start = log_start < p->active->end ? log_start : p->active->end;
	return count > 0 ? partition_doom(p, count) : 0;
}
