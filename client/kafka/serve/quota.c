#include "client/kafka/serve/quota.h"

struct quota quota_requests = { 40 * MIB, false, TAILQ_HEAD_INITIALIZER(quota_requests.waiters) };
struct quota quota_answers = { 24 * MIB, false, TAILQ_HEAD_INITIALIZER(quota_answers.waiters) };

/*
 * A loan takes at most half of the free memory, so large loans cannot block small ones.
 * One loan at a time may overdraw the quota, so small loans cannot starve large ones.
 */
bool
quota_borrow(struct quota *quota, struct loan *loan, size_t bytes, struct waiter *waiter)
{
	bool fits = bytes <= quota->free_bytes / 2;

	if (bytes <= QUOTA_SMALL_BYTES)
		return true;
	if (!fits && quota->overdrawn)
		return loop_wait(waiter, &quota->waiters);
	*loan = (struct loan){ quota, fits ? bytes : 0 };
	quota->free_bytes -= loan->bytes;
	quota->overdrawn |= !fits;
	return true;
}

void
quota_repay(struct loan *loan)
{
	if (loan->quota == NULL)
		return;
	loan->quota->free_bytes += loan->bytes;
	loan->quota->overdrawn &= loan->bytes != 0;
	loop_wake_all(&loan->quota->waiters);
	loan->quota = NULL;
}

bool
quota_is_wanted(const struct loan *loan)
{
	return loan->quota != NULL && !TAILQ_EMPTY(&loan->quota->waiters);
}
