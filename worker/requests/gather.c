/* Gathers whole groups of producers, see gather.h. */
#include "worker/requests/gather.h"

#include <string.h>
#include <sys/param.h>

void
gather_note_request(struct gather *gather)
{
	gather->awaited = MAX(gather->awaited - 1, 0);
	gather->requests++;
	gather->quiet_ns = 0;
}

void
gather_note_frame(struct gather *gather, int64_t now_ns)
{
	if (gather->held_ns != 0) {
		gather->wait.requests = gather->requests;
		gather->wait.ns = now_ns - gather->held_ns;
		gather->wait.busy_ns = (gather->quiet_ns != 0 ? gather->quiet_ns : now_ns) - gather->held_ns;
	}
	gather->awaited = 0;
	gather->requests = 0;
	gather->held_ns = 0;
}

/* True if requests came over four times as fast during the wait as during the flush, and more than one in a flush's time. */
static bool
has_wait_paid(const struct gather *gather)
{
	double gain = (double)gather->wait.requests * (double)gather->flush_ns;

	return gather->wait.requests > 0 &&
	    gain > (double)(4 * gather->requests + 1) * (double)gather->wait.busy_ns;
}

static void
judge_wait(struct gather *gather, int64_t now_ns)
{
	if (has_wait_paid(gather)) {
		gather->credit = MIN(gather->credit + 1, GATHER_CREDIT_MAX);
	} else {
		gather->credit /= 2;
		gather->trial_ns = now_ns + GATHER_REST_FACTOR * MIN(gather->wait.ns, GATHER_WAIT_MAX_NS);
	}
	memset(&gather->wait, 0, sizeof(gather->wait));
}

void
gather_note_answers(struct gather *gather, int64_t producers, int64_t flush_ns, int64_t now_ns)
{
	bool has_other_producers = producers > 0 && gather->requests > 0;

	gather->lone_frames = producers == 1 && gather->requests == 0 ? gather->lone_frames + 1 : 0;
	gather->awaited += producers;
	gather->answered_ns = now_ns;
	gather->flush_ns = flush_ns;
	gather->quiet_ns = 0;
	if (gather->wait.ns > 0)
		judge_wait(gather, now_ns);
	if (gather->credit == 0 && has_other_producers && now_ns >= gather->trial_ns) {
		gather->credit = 1;
		gather->awaited = INT32_MAX;
	}
}

void
gather_end_turn(struct gather *gather, bool has_frame, int64_t now_ns)
{
	if (gather->quiet_ns == 0)
		gather->quiet_ns = now_ns;
	if (!has_frame) {
		gather->held_ns = 0;
	} else if (gather->held_ns == 0) {
		gather->held_ns = now_ns;
		gather->requests = 0;
	}
}

bool
gather_is_lone(const struct gather *gather)
{
	return gather->requests == 1 && gather->lone_frames >= GATHER_LONE_FRAMES && gather->lone_frames % GATHER_CHECK_FRAMES != 0;
}

int64_t
gather_until_ns(const struct gather *gather)
{
	int64_t last_ns = gather->answered_ns + GATHER_WAIT_MAX_NS;

	if (gather->credit == 0 || gather->awaited == 0)
		return 0;
	return gather->quiet_ns == 0 ? last_ns : MIN(last_ns, gather->quiet_ns + MAX(GATHER_PAUSE_NS, gather->flush_ns / 2));
}
