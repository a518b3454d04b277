/* Unflushed records in memory, see shadow.h. */
#include "worker/storage/shadow.h"

#include "common/array.h"
#include "common/bytes.h"

int
shadow_add(struct shadow *shadow, const uint8_t *records, struct index_mark begin, struct index_mark end)
{
	struct index_mark first = begin.position > 0 && shadow->end.position == begin.position ? shadow->begin : begin;

	if (array_reserve(&shadow->records, &shadow->capacity, (size_t)(end.position - first.position), 1) == -1 ||
	    shadow->records == NULL)
		return -1;
	memcpy(shadow->records + (begin.position - first.position), records, (size_t)(end.position - begin.position));
	shadow->begin = first;
	shadow->end = end;
	return 0;
}

void
shadow_drop_before(struct shadow *shadow, struct index_mark at)
{
	struct shadow rest = { 0 };

	if (at.position <= shadow->begin.position)
		return;
	/* Without memory, the flushed records stay until the next call. */
	if (at.position < shadow->end.position && shadow_add(&rest, shadow_at(shadow, at.position), at, shadow->end) == -1)
		return;
	free(shadow->records);
	*shadow = rest;
}

void
shadow_free(struct shadow *shadow)
{
	free(shadow->records);
	*shadow = (struct shadow){ 0 };
}

bool
shadow_seek(const struct shadow *shadow, enum record_format format, int64_t offset, struct index_mark *at)
{
	int64_t header_bytes = (int64_t)record_header_bytes(format);
	struct index_mark next = at->offset > shadow->begin.offset ? *at : shadow->begin;

	if (shadow->records == NULL || offset > shadow->end.offset)
		return false;
	for (; next.offset < offset && shadow_bytes_from(shadow, next.position) > header_bytes; next.offset++)
		next.position += header_bytes + bytes_get_u32(shadow_at(shadow, next.position));
	if (next.offset != offset || next.position > shadow->end.position)
		return false;
	*at = next;
	return true;
}
