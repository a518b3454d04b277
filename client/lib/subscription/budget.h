/*
 * A subscription's memory for answers. Each request has its buffer before it is sent.
 *
 * One half is split into equal shares, two per partition. A request that the broker may hold uses a share, so idle
 * partitions delay no other. The other half is lent, in turn, to requests that the broker can answer at once: for a backlog,
 * or for a record larger than a share. A loan may exceed that half if it is the only one.
 *
 * A hanging worker collects loans and returns none: a stall. So a quarter of that half is a reserve, lent only during a stall,
 * for the large records of partitions that still answer.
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
	int64_t stalled_ns;	/* the budget's, at the time of the loan */
};

struct lb_budget {
	size_t half_bytes;
	size_t share_bytes;
	size_t lent_bytes;
	size_t answered_bytes;	/* the loans that are in batches */
	int64_t lent_ns;	/* the time of the last loan */
	int64_t stalled_ns;	/* when the stall began; 0 = none. It ends when an older loan returns */
	struct lb_buffer spares;
};

static inline void
lb_budget_divide(struct lb_budget *budget, size_t partition_count)
{
	budget->share_bytes = MAX(budget->half_bytes / 2 / partition_count, LB_BUDGET_MIN_SHARE_BYTES);
}

static inline size_t
lb_budget_reserve_bytes(const struct lb_budget *budget)
{
	return budget->half_bytes / 4;
}

static inline size_t
lb_budget_lendable_bytes(const struct lb_budget *budget)
{
	size_t limit = budget->half_bytes - (budget->stalled_ns > 0 ? 0 : lb_budget_reserve_bytes(budget));

	return limit - MIN(budget->lent_bytes, limit);
}

static inline bool
lb_budget_can_lend(const struct lb_budget *budget, size_t bytes)
{
	return budget->lent_bytes == 0 || bytes <= lb_budget_lendable_bytes(budget);
}

/* When a stall begins if nothing changes. */
static inline int64_t
lb_budget_stall_ns(const struct lb_budget *budget)
{
	if (budget->stalled_ns > 0 || budget->answered_bytes > 0)
		return INT64_MAX;
	return budget->lent_ns + LB_BUDGET_STALL_MS * (int64_t)CLOCK_NS_PER_MS;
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
	size_t most = lends ? MIN(2 * bytes, lb_budget_lendable_bytes(budget)) : budget->share_bytes;
	struct lb_buffer buffer = lb_budget_find_spare(lends ? &budget->spares : shares, bytes, bytes > most ? 2 * bytes : most);

	if (buffer.memory == NULL)
		buffer = (struct lb_buffer){ .memory = malloc(bytes), .bytes = bytes };
	if (lends) {
		buffer.loan_bytes = buffer.bytes;
		buffer.stalled_ns = budget->stalled_ns;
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
	if (buffer->loan_bytes > 0 && buffer->stalled_ns != budget->stalled_ns)
		budget->stalled_ns = 0;
	if (buffer->memory != NULL) {
		*(struct lb_buffer *)buffer->memory = *spares;
		*spares = *buffer;
	}
	*buffer = (struct lb_buffer){ 0 };
}

#endif
