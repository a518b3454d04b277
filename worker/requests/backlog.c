/* The allowance of a disk, see backlog.h. */
#include "worker/requests/backlog.h"

#include <sys/param.h>

#include "common/clock.h"

enum {
	/* With a shorter window, the flushes become too small when many logs are written. */
	WINDOW_NS = 1200 * CLOCK_NS_PER_MS,
	ALLOWANCE_MIN_BYTES = 2 * 1024 * 1024,
	/* A larger allowance gains nothing, and takes long to flush if the disk slows down. */
	ALLOWANCE_MAX_BYTES = 128 * 1024 * 1024,
	QUIET_BYTES = 32 * 1024,	/* this many bytes of each log are not counted: a smaller flush takes as long */
	EXCESS_SHARE = 8,		/* producers slow to the disk's speed at an excess of 1/8 of the allowance */
	TRICKLE_S = 128,		/* paced producers may write one backlog in this time, so they do not time out */
	TIMER_SLACK_NS = 5 * CLOCK_NS_PER_MS,	/* an alarm may be this late without making the pauses longer */
};

/* The divisor approximates exp(age). */
static double
find_flushed_bytes(const struct backlog *backlog, int64_t now_ns)
{
	double age = (double)(now_ns - backlog->flushed_ns) / WINDOW_NS;

	return backlog->flushed_bytes / (1 + age + age * age / 2);
}

/* Returns the disk's speed in bytes per WINDOW_NS. */
static double
find_speed(const struct backlog *backlog, int64_t now_ns)
{
	return MAX(find_flushed_bytes(backlog, now_ns), ALLOWANCE_MIN_BYTES);
}

static double
find_allowance(const struct backlog *backlog, int64_t now_ns)
{
	return MIN(find_speed(backlog, now_ns), ALLOWANCE_MAX_BYTES);
}

void
backlog_count(struct backlog *backlog, int64_t before_bytes, int64_t bytes, int64_t flush_ns, int64_t now_ns)
{
	backlog->bytes += MAX(bytes, QUIET_BYTES) - MAX(before_bytes, QUIET_BYTES);
	backlog->busy_logs += (bytes > QUIET_BYTES) - (before_bytes > QUIET_BYTES);
	if (bytes >= before_bytes)
		return;
	backlog->flushed_bytes = find_flushed_bytes(backlog, now_ns) +
	    (double)(before_bytes - bytes) * WINDOW_NS / (double)MAX(flush_ns, WINDOW_NS);
	backlog->flushed_ns = now_ns;
}

/* A log is quiet below half of the average backlog of busy logs. The backlog counts only up to the allowance. */
bool
backlog_is_quiet(const struct backlog *backlog, int64_t log_bytes, int64_t now_ns)
{
	int64_t shared_bytes = MIN(backlog->bytes, (int64_t)find_allowance(backlog, now_ns));

	return log_bytes <= QUIET_BYTES + shared_bytes / (2 * (backlog->busy_logs + 1));
}

bool
backlog_wants_flush(const struct backlog *backlog, int64_t log_bytes, int64_t now_ns)
{
	return !backlog_is_quiet(backlog, log_bytes, now_ns) && (double)backlog->bytes >= find_allowance(backlog, now_ns) / 2;
}

double
backlog_find_cost(const struct backlog *backlog, int64_t now_ns)
{
	double bytes = (double)(backlog->bytes + backlog->staged_bytes), allowance = find_allowance(backlog, now_ns);
	double units = (bytes - allowance) * EXCESS_SHARE / allowance;

	if (units <= 0)
		return 0;
	return MIN(units * units * WINDOW_NS / find_speed(backlog, now_ns),
	    (double)TRICKLE_S * CLOCK_NS_PER_S / MIN(bytes, ALLOWANCE_MAX_BYTES));
}

int64_t
backlog_pause_end(const struct backlog_pause *pause, double cost)
{
	return pause->begin_ns + (int64_t)((double)pause->bytes * cost);
}

void
backlog_pause_begin(struct backlog_pause *pause, double cost, int64_t bytes, int64_t now_ns)
{
	pause->begin_ns = MAX(backlog_pause_end(pause, cost), now_ns - TIMER_SLACK_NS);
	pause->bytes = bytes;
}
