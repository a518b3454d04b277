/* See range.h. */
#include "client/gateway/range.h"

#include "common/clock.h"

int64_t
range_find_due_ns(const struct query *query)
{
	int64_t ahead_ms = query_is_range(query) && query->until_ms != QUERY_UNTIL_NOW ? query->until_ms - clock_wall_ms() : 0;

	return ahead_ms > 0 ? clock_now_ns() + (ahead_ms + 1) * CLOCK_NS_PER_MS : 0;
}

void
range_keep_end(struct exchange *exchange)
{
	exchange->read.kind = READ_RANGE;
	exchange->read.end = exchange->read.position;
	exchange->read.position = (struct position){ 0 };
	exchange->read.count = 0;
	exchange->read.checked = false;
}

/* The start position has every partition of the end position, and also those that the request leaves out. */
void
range_settle_end(struct exchange *exchange)
{
	const struct position *start = &exchange->read.position;
	struct position *end = &exchange->read.end;

	end->turn = start->turn;
	for (const struct place *place = start->places; place < start->places + start->count; place++) {
		struct place *last = position_find(end, place->partition);

		if (last == NULL)
			position_add(end, place->partition, place);
		else if (last->offset <= place->offset)
			*last = *place;
	}
}

/* A partition that was added after the end was found has no part in the range. */
int64_t
range_find_end(const struct exchange *exchange, int32_t partition)
{
	const struct place *end = position_find(&exchange->read.end, partition);

	if (exchange->read.kind != READ_RANGE)
		return INT64_MAX;
	return end != NULL ? end->offset : 0;
}

bool
range_has_other_end(const struct exchange *exchange, const struct place *place)
{
	const struct place *end = position_find(&exchange->read.end, place->partition);

	return end != NULL && end->offset == place->offset && end->bytes > 0 &&
	    (end->bytes != place->bytes || end->crc != place->crc);
}
