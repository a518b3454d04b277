/* Gathers whole groups of producers, see gather.h. */
#include "worker/requests/gather.h"

void
gather_note_answer(struct gather *gather, struct gather_producer *producer, int64_t now_ns)
{
	if (now_ns >= gather->round_ends_ns) {
		gather->round++;
		gather->awaited = 0;
	}
	gather->round_ends_ns = INT64_MAX;
	gather->awaited += producer->prompt;
	producer->round = gather->round;
	producer->answered_ns = now_ns;
}

void
gather_note_request(struct gather *gather, struct gather_producer *producer, int64_t now_ns)
{
	bool in_round = producer->round == gather->round && now_ns < gather->round_ends_ns;

	if (in_round) {
		gather->awaited -= producer->prompt;
		gather->round_ends_ns = INT64_MAX;
	}
	producer->round = 0;
	producer->prompt = in_round && now_ns - producer->answered_ns < GATHER_PROMPT_NS;
	gather->urgent |= !producer->prompt;
}

void
gather_note_frame(struct gather *gather)
{
	gather->urgent = false;
}

void
gather_end_turn(struct gather *gather, int64_t now_ns)
{
	if (gather->round_ends_ns == INT64_MAX)
		gather->round_ends_ns = now_ns + GATHER_SILENCE_NS;
}

int64_t
gather_until_ns(const struct gather *gather)
{
	return gather->awaited > 0 && !gather->urgent ? gather->round_ends_ns : 0;
}
