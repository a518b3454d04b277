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

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
	LB_BUDGET_MIN_SHARE_BYTES = 256,
	LB_BUDGET_STALL_MS = 100,
};

/* An unused buffer holds the next of its stack in its first bytes. */
struct lb_buffer {
	void *memory;		/* NULL while a connection has it */
	size_t bytes;
	size_t large_bytes;	/* 0 for a share */
	int64_t stalled_ns;	/* the budget's, at the time of the loan */
};

struct lb_budget {
	size_t half_bytes;
	size_t share_bytes;
	size_t used_bytes;
	size_t answered_bytes;	/* the loans that are in batches */
	int64_t taken_ns;	/* the time of the last loan */
	int64_t stalled_ns;	/* when the stall began; 0 = none. It ends when an older loan returns */
	struct lb_buffer spares;
};

void lb_budget_divide(struct lb_budget *budget, size_t partition_count);
size_t lb_budget_reserve_bytes(const struct lb_budget *budget);
size_t lb_budget_free_bytes(const struct lb_budget *budget);
bool lb_budget_has_room(const struct lb_budget *budget, size_t bytes);
/* When a stall begins if nothing changes. */
int64_t lb_budget_stall_ns(const struct lb_budget *budget);
void lb_budget_free_spares(struct lb_buffer *spares);
/*
 * Returns a share, or else a loan that lb_budget_has_room has allowed. `shares` is the partition's stack of spares.
 * Allocates only when no spare is left, which keeps spares within the budget. Out of memory: `memory` is NULL.
 */
struct lb_buffer lb_budget_take(struct lb_budget *budget, struct lb_buffer *shares, size_t bytes);
/* Empties *buffer. Idempotent. */
void lb_budget_return(struct lb_budget *budget, struct lb_buffer *shares, struct lb_buffer *buffer);

#endif
