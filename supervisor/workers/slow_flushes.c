/* Reports flushes that delay producers; see slow_flushes.h. */
#include "supervisor/workers/slow_flushes.h"

#include "common/clock.h"
#include "common/log.h"
#include "common/service/heartbeat.h"

enum { REPORT_DELAYS = 3 };	/* a healthy disk also has a long flush now and then */

static uint64_t
count_long_flushes(const struct board_worker *board)
{
	uint64_t count = 0;

	for (int i = 1; i < BOARD_BUCKETS; i++)
		if (board_bucket_us[i - 1] >= BOARD_LONG_WAIT_MS * 1000)
			count += (uint64_t)board_get(&board->fsync_duration.buckets[i]);
	return count;
}

/* The worker and the supervisor each look once a second, so the wait may be two seconds older than the news of its flush. */
static bool
has_new_wait(const struct slow_flushes *slow, int64_t wait_ns, int64_t now_ns)
{
	return wait_ns != slow->wait_ns && heartbeat_judge(wait_ns, now_ns) < HEARTBEAT_SILENT;
}

void
slow_flushes_watch(struct slow_flushes *slow, int32_t worker, const struct board_worker *board, int64_t now_ns)
{
	uint64_t long_flushes = count_long_flushes(board);
	int64_t wait_ns = board_get(&board->long_wait_ns);
	int64_t appends = board_get(&board->requests[BOARD_PRODUCE][CODEC_NONE]);
	int64_t calm_s = (now_ns - slow->delayed_ns) / CLOCK_NS_PER_S;

	if (long_flushes != slow->long_flushes && has_new_wait(slow, wait_ns, now_ns)) {
		slow->wait_ns = wait_ns;
		slow->appends = appends;
		slow->delayed_ns = now_ns;
		slow->delays++;
		if (slow->delays == REPORT_DELAYS)
			log_warning("worker %d: " SLOW_FLUSHES_TEXT, (int)worker);
	} else if (calm_s >= (appends != slow->appends ? SLOW_FLUSHES_OVER_S : SLOW_FLUSHES_IDLE_OVER_S)) {
		if (slow_flushes_is_reported(slow))
			log_info("worker %d: producers no longer wait for a slow disk; the last did %lld s ago", (int)worker,
			    (long long)calm_s);
		slow->delays = 0;
	}
	slow->long_flushes = long_flushes;
}

bool
slow_flushes_is_reported(const struct slow_flushes *slow)
{
	return slow->delays >= REPORT_DELAYS;
}
