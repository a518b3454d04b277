#include "client/lib/subscription/budget.h"

#include <stdlib.h>
#include <sys/param.h>

#include "common/clock.h"

void
lb_budget_divide(struct lb_budget *budget, size_t partition_count)
{
	budget->share_bytes = MAX(budget->half_bytes / 2 / partition_count, LB_BUDGET_MIN_SHARE_BYTES);
}

size_t
lb_budget_reserve_bytes(const struct lb_budget *budget)
{
	return budget->half_bytes / 4;
}

size_t
lb_budget_free_bytes(const struct lb_budget *budget)
{
	size_t limit = budget->half_bytes - (budget->stalled_ns > 0 ? 0 : lb_budget_reserve_bytes(budget));

	return limit - MIN(budget->used_bytes, limit);
}

bool
lb_budget_has_room(const struct lb_budget *budget, size_t bytes)
{
	return budget->used_bytes == 0 || bytes <= lb_budget_free_bytes(budget);
}

int64_t
lb_budget_stall_ns(const struct lb_budget *budget)
{
	if (budget->stalled_ns > 0 || budget->answered_bytes > 0)
		return INT64_MAX;
	return budget->taken_ns + LB_BUDGET_STALL_MS * (int64_t)CLOCK_NS_PER_MS;
}

/* Frees spares until one has a size in this range, and returns that one. */
static struct lb_buffer
find_spare(struct lb_buffer *spares, size_t min_bytes, size_t max_bytes)
{
	while (spares->memory != NULL) {
		struct lb_buffer buffer = *spares;

		*spares = *(struct lb_buffer *)buffer.memory;
		if (buffer.bytes >= min_bytes && buffer.bytes <= max_bytes)
			return buffer;
		free(buffer.memory);
	}
	return (struct lb_buffer){ 0 };
}

void
lb_budget_free_spares(struct lb_buffer *spares)
{
	find_spare(spares, 1, 0);
}

struct lb_buffer
lb_budget_take(struct lb_budget *budget, struct lb_buffer *shares, size_t bytes)
{
	bool is_large = bytes > budget->share_bytes;
	size_t most = is_large ? MIN(2 * bytes, lb_budget_free_bytes(budget)) : budget->share_bytes;
	struct lb_buffer buffer = find_spare(is_large ? &budget->spares : shares, bytes, bytes > most ? 2 * bytes : most);

	if (buffer.memory == NULL)
		buffer = (struct lb_buffer){ .memory = malloc(bytes), .bytes = bytes };
	if (is_large) {
		buffer.large_bytes = buffer.bytes;
		buffer.stalled_ns = budget->stalled_ns;
		budget->used_bytes += buffer.bytes;
		budget->taken_ns = clock_now_ns();
	}
	return buffer;
}

void
lb_budget_return(struct lb_budget *budget, struct lb_buffer *shares, struct lb_buffer *buffer)
{
	struct lb_buffer *spares = buffer->large_bytes > 0 ? &budget->spares : shares;

	budget->used_bytes -= buffer->large_bytes;
	if (buffer->large_bytes > 0 && buffer->stalled_ns != budget->stalled_ns)
		budget->stalled_ns = 0;
	if (buffer->memory != NULL) {
		*(struct lb_buffer *)buffer->memory = *spares;
		*spares = *buffer;
	}
	*buffer = (struct lb_buffer){ 0 };
}
