/*
 * A subscription's memory for answers. Each request has its buffer before it is sent.
 *
 * One half is split into equal shares, two per partition. A request that the broker may hold uses a share, so idle
 * partitions delay no other. The other half holds large buffers. Partitions borrow them in turn, for requests that the broker
 * can answer at once: for a backlog, or for a record larger than a share. A single large buffer may exceed that half.
 *
 * In a stall, requests to a hung worker hold the large buffers and return none. So a quarter of that half is a reserve, which
 * is used only during a stall, for the large records of partitions that still answer.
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

/* Spare buffers form a stack. Each stores the next one in its first bytes. */
struct lb_buffer {
	void *memory;		/* NULL while a connection has it */
	size_t bytes;
	size_t large_bytes;	/* `bytes` for a large buffer, 0 for a share */
	int64_t stalled_ns;	/* the budget's stalled_ns when this large buffer was taken */
};

struct lb_budget {
	size_t half_bytes;
	size_t share_bytes;
	size_t used_bytes;	/* the large buffers in use */
	size_t answered_bytes;	/* the large buffers that are in batches */
	int64_t taken_ns;	/* when the last large buffer was taken */
	int64_t stalled_ns;	/* when the stall began; 0 = none. It ends when an older large buffer is returned */
	struct lb_buffer spares;
};

void lb_budget_divide(struct lb_budget *budget, size_t partition_count);
size_t lb_budget_reserve_bytes(const struct lb_budget *budget);
/* These two apply to large buffers. */
size_t lb_budget_free_bytes(const struct lb_budget *budget);
bool lb_budget_has_room(const struct lb_budget *budget, size_t bytes);
/* Returns when a stall will begin if nothing changes, or INT64_MAX. */
int64_t lb_budget_stall_ns(const struct lb_budget *budget);
void lb_budget_free_spares(struct lb_buffer *spares);
/*
 * Returns a share, or else a large buffer that lb_budget_has_room has allowed. `shares` is the partition's stack of spares.
 * Allocates only when no spare is left, which keeps spares within the budget. If that fails, `memory` is NULL.
 */
struct lb_buffer lb_budget_take(struct lb_budget *budget, struct lb_buffer *shares, size_t bytes);
/* Empties *buffer. Idempotent. */
void lb_budget_return(struct lb_budget *budget, struct lb_buffer *shares, struct lb_buffer *buffer);

#endif
