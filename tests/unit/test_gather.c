/* The gathering of forced writes, with simulated producers and a simulated disk. */
#include <sys/param.h>

#include "tests/kit/unit.h"
#include "worker/requests/gather.h"

enum { STEP_US = 10, FLUSH_US = 100, STALL_AT_US = 50000, COUNTED_FROM_US = 160000, END_US = 220000, PRODUCERS_MAX = 200 };

struct producer {
	struct gather_producer state;
	enum { THINKING, WAITING, IN_FRAME } phase;
	int64_t send_us;
};

/* A producer sends every `period_us`, or without one, shortly after each answer. */
static const struct load {
	int64_t producers, period_us, longest_wait_us, smallest_frame;
} loads[] = {
	{ 1, 0, 0, 1 },
	{ 8, 0, 8 * STEP_US, 8 },
	{ 64, 0, 64 * STEP_US, 64 },
	{ 200, 20000, FLUSH_US + GATHER_SILENCE_NS / 1000, 1 },
	{ 40, 2000, FLUSH_US + GATHER_SILENCE_NS / 1000, 1 },
};

static struct gather gather;
static struct producer producers[PRODUCERS_MAX];

static void
advance_producer(const struct load *load, int i, int64_t now_us, bool flushed)
{
	struct producer *p = &producers[i];

	if (flushed && p->phase == IN_FRAME) {
		gather_note_answer(&gather, &p->state, now_us * 1000);
		p->phase = THINKING;
		p->send_us = load->period_us > 0 ? p->send_us : now_us + (i + 1) * STEP_US;
		while (p->send_us <= now_us)
			p->send_us += load->period_us;
	} else if (p->phase == THINKING && p->send_us <= now_us) {
		gather_note_request(&gather, &p->state, now_us * 1000);
		p->phase = WAITING;
	}
}

/* Returns the number of requests in the frame. */
static int
begin_frame(const struct load *load, int64_t now_us)
{
	int count = 0;

	for (struct producer *p = producers; p < producers + load->producers; p++) {
		if (p->phase != WAITING)
			continue;
		p->phase = IN_FRAME;
		count++;
		if (now_us > COUNTED_FROM_US && now_us - p->send_us > load->longest_wait_us)
			ck_abort_msg("a request waited %lld us for its flush to begin", (long long)(now_us - p->send_us));
	}
	if (count > 0)
		gather_note_frame(&gather);
	return count;
}

/* One stall of the disk puts all producers into one frame. */
START_TEST(prompt_producers_share_a_flush_and_paced_ones_do_not_wait)
{
	const struct load *load = &loads[_i];
	int64_t flushed_us = 0, stall_us = 30000;
	int smallest = PRODUCERS_MAX + 1, count;

	gather = (struct gather){ 0 };
	for (int i = 0; i < load->producers; i++)
		producers[i] = (struct producer){ .send_us = i * load->period_us / load->producers };
	for (int64_t now_us = STEP_US; now_us < END_US; now_us += STEP_US) {
		for (int i = 0; i < load->producers; i++)
			advance_producer(load, i, now_us, now_us == flushed_us);
		if (now_us >= flushed_us && now_us * 1000 >= gather_until_ns(&gather) && (count = begin_frame(load, now_us)) > 0) {
			flushed_us = now_us + FLUSH_US + (now_us > STALL_AT_US ? stall_us : 0);
			stall_us = now_us > STALL_AT_US ? 0 : stall_us;
			smallest = now_us > COUNTED_FROM_US ? MIN(smallest, count) : smallest;
		}
		gather_end_turn(&gather, now_us * 1000);
	}
	ck_assert_int_ge(smallest, load->smallest_frame);
	ck_assert_int_le(smallest, load->producers);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("gather");
	TCase *tests = unit_add_case(suite, "gather", UNIT_TIMEOUT_S);

	tcase_add_loop_test(tests, prompt_producers_share_a_flush_and_paced_ones_do_not_wait, 0, sizeof(loads) / sizeof(loads[0]));
	return unit_run(suite);
}
