/*
 * A subscription's memory for answers. Each request has its buffer before it is sent.
 *
 * One half is split into equal shares, two per partition. A request that the broker may hold uses a share, so idle
 * partitions delay no other. The other half is lent, in turn, to requests that the broker can answer at once: for a backlog,
 * or for a record larger than a share. A loan may exceed that half if it is the only one.
 */
#ifndef CLIENT_LIB_BUDGET_H
#define CLIENT_LIB_BUDGET_H

#include <sys/param.h>

#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>

#include "common/clock.h"

enum {
	LB_BUDGET_MIN_SHARE_BYTES = 256,
	LB_BUDGET_STALL_MS = 100,
};

/* An unused buffer holds the next of its stack in its first bytes. */
struct lb_buffer {
	void *memory;		/* NULL while a connection has it */
	size_t bytes;
	size_t loan_bytes;	/* 0 for a share */
};

struct lb_budget {
	size_t half_bytes;
	size_t share_bytes;
	size_t lent_bytes;
	size_t answered_bytes;	/* the loans that are in batches */
	int64_t lent_ns;	/* the time of the last loan */
	bool stalled;		/* no loan returns, as when a worker hangs: partitions read with their shares meanwhile */
	struct lb_buffer spares;
};

static inline void
lb_budget_divide(struct lb_budget *budget, size_t partition_count)
{
	budget->share_bytes = MAX(budget->half_bytes / 2 / partition_count, LB_BUDGET_MIN_SHARE_BYTES);
}

static inline bool
lb_budget_can_lend(const struct lb_budget *budget, size_t bytes)
{
	return budget->lent_bytes == 0 || budget->lent_bytes + bytes <= budget->half_bytes;
}

/* When a stall begins if nothing changes. */
static inline int64_t
lb_budget_stall_ns(const struct lb_budget *budget)
{
	return budget->stalled || budget->answered_bytes > 0 ? INT64_MAX : budget->lent_ns + LB_BUDGET_STALL_MS * (int64_t)CLOCK_NS_PER_MS;
}

/* Frees spares until one has a size in this range, and returns that one. */
static inline struct lb_buffer
lb_budget_find_spare(struct lb_buffer *spares, size_t min_bytes, size_t max_bytes)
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

static inline void
lb_budget_free_spares(struct lb_buffer *spares)
{
	lb_budget_find_spare(spares, 1, 0);
}

/*
 * Returns a share, or else a loan that lb_budget_can_lend has allowed. `shares` is the partition's stack of spares.
 * Allocates only when no spare is left, which keeps spares within the budget. Out of memory: `memory` is NULL.
 */
static inline struct lb_buffer
lb_budget_take(struct lb_budget *budget, struct lb_buffer *shares, size_t bytes)
{
	bool lends = bytes > budget->share_bytes;
	struct lb_buffer buffer = lb_budget_find_spare(lends ? &budget->spares : shares, bytes, lends ? 2 * bytes : budget->share_bytes);

	if (buffer.memory == NULL)
		buffer = (struct lb_buffer){ .memory = malloc(bytes), .bytes = bytes };
	if (lends) {
		buffer.loan_bytes = buffer.bytes;
		budget->lent_bytes += buffer.bytes;
		budget->lent_ns = clock_now_ns();
	}
	return buffer;
}

/* Empties *buffer. Idempotent. */
static inline void
lb_budget_return(struct lb_budget *budget, struct lb_buffer *shares, struct lb_buffer *buffer)
{
	struct lb_buffer *spares = buffer->loan_bytes > 0 ? &budget->spares : shares;

	budget->lent_bytes -= buffer->loan_bytes;
	if (buffer->loan_bytes > 0)
		budget->stalled = false;
	if (buffer->memory != NULL) {
		*(struct lb_buffer *)buffer->memory = *spares;
		*spares = *buffer;
	}
	*buffer = (struct lb_buffer){ 0 };
}

#endif
