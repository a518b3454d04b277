#include "client/kafka/serve/quota.h"

struct quota quota_requests = { 40 * MIB, false, TAILQ_HEAD_INITIALIZER(quota_requests.waiters) };
struct quota quota_answers = { 24 * MIB, false, TAILQ_HEAD_INITIALIZER(quota_answers.waiters) };

/*
 * An allocation takes at most half of the free memory, so large allocations cannot block small ones.
 * One allocation at a time may exceed the quota, so small allocations cannot starve large ones.
 */
bool
quota_acquire(struct quota *quota, struct allocation *allocation, size_t bytes, struct waiter *waiter)
{
	bool fits = bytes <= quota->free_bytes / 2;

	if (bytes <= QUOTA_SMALL_BYTES)
		return true;
	if (!fits && quota->exceeded)
		return loop_wait(waiter, &quota->waiters);
	*allocation = (struct allocation){ quota, fits ? bytes : 0 };
	quota->free_bytes -= allocation->bytes;
	quota->exceeded |= !fits;
	return true;
}

void
quota_release(struct allocation *allocation)
{
	if (allocation->quota == NULL)
		return;
	allocation->quota->free_bytes += allocation->bytes;
	allocation->quota->exceeded &= allocation->bytes != 0;
	loop_wake_all(&allocation->quota->waiters);
	allocation->quota = NULL;
}

bool
quota_has_waiters(const struct allocation *allocation)
{
	return allocation->quota != NULL && !TAILQ_EMPTY(&allocation->quota->waiters);
}
