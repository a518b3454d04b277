/* See heartbeat.h. */
#include "supervisor/workers/heartbeat.h"

#include "common/clock.h"

int64_t
heartbeat_age_ns(int64_t beat_ns, int64_t now_ns)
{
	if (beat_ns <= 0)
		return -1;
	return beat_ns < now_ns ? now_ns - beat_ns : 0;
}

enum heartbeat_verdict
heartbeat_judge(int64_t beat_ns, int64_t now_ns)
{
	int64_t age_s = heartbeat_age_ns(beat_ns, now_ns) / CLOCK_NS_PER_S;

	if (beat_ns <= 0)
		return HEARTBEAT_NONE;
	if (age_s >= HEARTBEAT_HUNG_S)
		return HEARTBEAT_HUNG;
	if (age_s >= HEARTBEAT_SILENT_S)
		return HEARTBEAT_SILENT;
	return age_s >= HEARTBEAT_LATE_S ? HEARTBEAT_LATE : HEARTBEAT_FRESH;
}
