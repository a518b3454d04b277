/* Flushes and pauses by unflushed bytes, see pace.h. */
#include "worker/requests/pace.h"

#include <sys/param.h>

#include "worker/requests/stage.h"

enum {
	FLUSH_BYTES = 16 * 1024 * 1024,
	ALLOWANCE_MIN_BYTES = 2 * 1024 * 1024,
	ALLOWANCE_MAX_BYTES = 128 * 1024 * 1024,	/* a disk may stall for a second at 100 MB/s */
	EXCESS_UNIT_BYTES = 12 * 1024 * 1024,		/* n units cost n * n nanoseconds for each byte */
	EXCESS_MAX_UNITS = 100,
	TIMER_SLACK_NS = 5 * CLOCK_NS_PER_MS,	/* an alarm may be this late without making the pauses longer */
};

static int64_t
find_allowance(const struct lane *lane)
{
	return MAX(ALLOWANCE_MIN_BYTES, MIN(ALLOWANCE_MAX_BYTES, partition_segment_room(lane->log) / 2));
}

static int64_t
find_excess(const struct lane *lane)
{
	return lane_writable(lane) ? partition_unflushed_bytes(lane->log) - find_allowance(lane) : 0;
}

static bool
is_paused(const struct lane *lane)
{
	return lane->pace.resume_ns > lane->worker->now_ns && find_excess(lane) > 0;
}

bool
pace_wants_flush(const struct lane *lane)
{
	return partition_unflushed_bytes(lane->log) >= MIN(FLUSH_BYTES, find_allowance(lane) / 2);
}

bool
pace_admit(struct lane *lane, size_t bytes)
{
	struct pace *pace = &lane->pace;
	double units = MIN((double)find_excess(lane) / EXCESS_UNIT_BYTES, EXCESS_MAX_UNITS);

	if (is_paused(lane)) {
		pace->has_put_off = true;
		lane_wake_at(lane, pace->resume_ns);
		return false;
	}
	pace->resume_ns = units <= 0 ? 0 :
	    MAX(pace->resume_ns, lane->worker->now_ns - TIMER_SLACK_NS) + (int64_t)((double)bytes * units * units);
	return true;
}

void
pace_step(struct lane *lane)
{
	if (!lane->pace.has_put_off)
		return;
	lane->pace.has_put_off = is_paused(lane);
	if (lane->pace.has_put_off)
		lane_wake_at(lane, lane->pace.resume_ns);
	else
		stage_resume_producers(lane->worker);
}
