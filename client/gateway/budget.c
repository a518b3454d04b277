/* See budget.h. */
#include "client/gateway/budget.h"

#include <sys/param.h>

#include "client/gateway/buffer.h"
#include "client/gateway/site.h"

enum {
	FULL_ANSWER_LINKS = 16,		/* later links get medium answers, so one worker's links fit into the default budget */
	SMALL_FETCH_BYTES = 15 * 1024, MEDIUM_FETCH_BYTES = 256 * 1024, LARGE_FETCH_BYTES = 1024 * 1024,
};

/* The memory that the connection needs with one more request. A group's first link is outside the budget. */
static size_t
estimate_memory(const struct uplink *link, size_t bytes)
{
	if (link->rank == 0)
		return 0;
	return uplink_writes(link) ?
	    MIN(link->unanswered_bytes + bytes, UPLINK_WINDOW_BYTES + (size_t)site.rules->max_frame_bytes) : bytes;
}

bool
budget_may_hold(const struct uplink *link, size_t bytes)
{
	return bytes <= BUFFER_SMALL_BYTES || buffer_may_hold(link->held_bytes, estimate_memory(link, bytes), uplink_writes(link));
}

void
budget_hold_request(struct uplink *link, size_t bytes)
{
	buffer_hold(&link->held_bytes, MAX(link->held_bytes, estimate_memory(link, bytes)));
}

size_t
budget_limit_answer(const struct uplink *link, size_t bytes)
{
	if (link->rank >= FULL_ANSWER_LINKS)
		bytes = MIN(bytes, MEDIUM_FETCH_BYTES);
	return budget_may_hold(link, bytes) ? bytes : MAX(link->held_bytes, BUFFER_SMALL_BYTES);
}

int32_t
budget_size_fetch(struct uplink *link)
{
	if (link->held_bytes > 0 && link->busy_ns < clock_now_ns() - SITE_MS(UPLINK_IDLE_MS))
		uplink_close_connection(link);
	return link->held_bytes > 0 ? LARGE_FETCH_BYTES : SMALL_FETCH_BYTES;
}

bool
budget_enlarge_fetch(struct uplink *link, size_t answer_bytes)
{
	if (answer_bytes < SMALL_FETCH_BYTES)
		return false;
	link->busy_ns = clock_now_ns();
	if (link->held_bytes > 0 || !buffer_may_hold(0, LARGE_FETCH_BYTES, false))
		return false;
	buffer_hold(&link->held_bytes, LARGE_FETCH_BYTES);
	return true;
}
