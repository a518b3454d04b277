/* The gathering of forced writes, with simulated producers and a simulated disk. */
#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "tests/kit/unit.h"
#include "worker/requests/gather.h"

enum { STEP_US = 10, STALL_AT_US = 100000, STALL_US = 30000, COUNTED_FROM_US = 400000, END_US = 2000000, WAITS_MAX = 200000 };

struct load {
	int64_t flush_us;
	/* These producers send again after each answer: the first after `trip_us`, the others `gap_us` apart. */
	int64_t producers, trip_us, gap_us;
	int64_t period_us;	/* independent requests come this far apart, or 0 */
	bool is_random;		/* the period is only their mean distance */
	int64_t leaves_us;	/* from then on, only one producer sends again; 0 = never */
};

struct outcome {
	double frame_size;
	int64_t median_wait_us, held_frames, frames;
};

struct request {
	int64_t sent_us;
	bool repeats;
};

static struct simulation {
	struct gather gather;
	struct request waiting[WAITS_MAX], flushing[WAITS_MAX];
	size_t waiting_count, flushing_count, wait_count;
	int64_t flush_began_us, flush_ends_us, next_independent_us;
	int64_t returns[WAITS_MAX];	/* when producers send again, in order from first_return */
	size_t first_return, return_count;
	int64_t waits_us[WAITS_MAX];
	bool has_stalled, is_held;
	unsigned short random[3];
} s;

static void
send_request(int64_t now_us, bool repeats)
{
	s.waiting[s.waiting_count++] = (struct request){ now_us, repeats };
	gather_note_request(&s.gather);
}

static void
send_due_requests(const struct load *load, int64_t now_us)
{
	for (; s.first_return < s.return_count && s.returns[s.first_return] <= now_us; s.first_return++)
		send_request(now_us, true);
	while (load->period_us > 0 && s.next_independent_us <= now_us) {
		send_request(now_us, false);
		s.next_independent_us += (int64_t)((double)load->period_us * (load->is_random ? -log(1 - erand48(s.random)) : 1));
	}
}

static void
end_frame(const struct load *load, int64_t now_us)
{
	int64_t return_us = MAX(now_us + load->trip_us, s.return_count > 0 ? s.returns[s.return_count - 1] + load->gap_us : 0);

	for (size_t i = 0; i < s.flushing_count; i++) {
		bool has_left = load->leaves_us != 0 && now_us > load->leaves_us && i > 0;

		if (now_us > COUNTED_FROM_US)
			s.waits_us[s.wait_count++] = now_us - s.flushing[i].sent_us;
		if (s.flushing[i].repeats && !has_left) {
			s.returns[s.return_count++] = return_us;
			return_us += load->gap_us;
		}
	}
	gather_note_answers(&s.gather, (int64_t)s.flushing_count, (now_us - s.flush_began_us) * 1000, now_us * 1000);
	s.flushing_count = 0;
}

/* One stall of the disk puts many requests into one frame. */
static void
begin_frame(const struct load *load, int64_t now_us, struct outcome *outcome)
{
	bool stalls = !s.has_stalled && now_us > STALL_AT_US;

	for (; s.flushing_count < s.waiting_count; s.flushing_count++)
		s.flushing[s.flushing_count] = s.waiting[s.flushing_count];
	s.waiting_count = 0;
	s.flush_began_us = now_us;
	s.flush_ends_us = now_us + (stalls ? STALL_US : load->flush_us);
	s.has_stalled |= stalls;
	if (now_us > COUNTED_FROM_US) {
		outcome->frames++;
		outcome->held_frames += s.is_held ? 1 : 0;
	}
	s.is_held = false;
	gather_note_frame(&s.gather, now_us * 1000);
}

static int
compare_waits(const void *a, const void *b)
{
	return (int)(*(const int64_t *)a - *(const int64_t *)b);
}

/* Without `gathers`, a frame begins as soon as it can. */
static struct outcome
simulate(const struct load *load, bool gathers)
{
	struct outcome outcome = { 0 };

	memset(&s, 0, sizeof(s));
	for (int64_t i = 0; i < load->producers; i++)
		s.returns[s.return_count++] = i * load->gap_us;
	for (int64_t now_us = STEP_US; now_us < END_US; now_us += STEP_US) {
		bool has_frame;

		if (s.flushing_count > 0 && now_us >= s.flush_ends_us)
			end_frame(load, now_us);
		send_due_requests(load, now_us);
		has_frame = s.flushing_count == 0 && s.waiting_count > 0;
		if (has_frame && (!gathers || now_us * 1000 >= gather_until_ns(&s.gather)))
			begin_frame(load, now_us, &outcome);
		else if (has_frame)
			s.is_held = true;
		gather_end_turn(&s.gather, s.is_held, now_us * 1000);
	}
	qsort(s.waits_us, s.wait_count, sizeof(s.waits_us[0]), compare_waits);
	outcome.median_wait_us = s.waits_us[s.wait_count / 2];
	outcome.frame_size = (double)s.wait_count / (double)outcome.frames;
	return outcome;
}

static const struct load groups[] = {
	{ .flush_us = 100, .producers = 2, .trip_us = 30, .gap_us = 20 },
	{ .flush_us = 100, .producers = 8, .trip_us = 30, .gap_us = 10 },
	{ .flush_us = 100, .producers = 64, .trip_us = 30, .gap_us = 10 },
	/* Through the gateway, on slower disks. */
	{ .flush_us = 1000, .producers = 8, .trip_us = 300, .gap_us = 30 },
	{ .flush_us = 2200, .producers = 64, .trip_us = 300, .gap_us = 20 },
	{ .flush_us = 2200, .producers = 4, .trip_us = 600, .gap_us = 200 },
	/* Beside some independent requests. */
	{ .flush_us = 1000, .producers = 16, .trip_us = 100, .gap_us = 20, .period_us = 5000, .is_random = true },
};

START_TEST(producers_that_send_after_each_answer_share_a_flush)
{
	ck_assert_double_ge(simulate(&groups[_i], true).frame_size, 0.95 * (double)groups[_i].producers);
	ck_assert_double_lt(simulate(&groups[_i], false).frame_size, 0.6 * (double)groups[_i].producers);
}
END_TEST

static const int64_t flushes_us[] = { 30, 100, 1000, 2200, 10000 }, periods_us[] = { 20, 100, 200, 2000 };

START_TEST(independent_requests_wait_hardly_longer)
{
	for (size_t i = 0; i < 2 * sizeof(periods_us) / sizeof(periods_us[0]); i++) {
		const struct load load = { .flush_us = flushes_us[_i], .period_us = periods_us[i / 2], .is_random = i % 2 == 1 };
		int64_t least_us = simulate(&load, false).median_wait_us, wait_us = simulate(&load, true).median_wait_us;

		ck_assert_msg(wait_us <= least_us + least_us / 25 + STEP_US, "load %zu: %lld us instead of %lld", i,
		    (long long)wait_us, (long long)least_us);
	}
}
END_TEST

START_TEST(a_producer_that_is_left_alone_never_waits)
{
	const struct load load = { .flush_us = 1000, .producers = 8, .trip_us = 100, .gap_us = 30,
		.leaves_us = COUNTED_FROM_US / 2 };
	struct outcome outcome = simulate(&load, true);

	ck_assert_int_gt(outcome.frames, 1000);
	ck_assert_int_eq(outcome.held_frames, 0);
}
END_TEST

/* The gateway sends a request for each partition of a POST with keys, so one client can look like several. */
START_TEST(no_frame_waits_unless_a_request_has_come_during_a_flush)
{
	struct gather gather = { 0 };

	for (int64_t round = 1; round < 200; round++) {
		int64_t now_ns = round * 1000000, requests = 1 + round % 5;

		for (int64_t i = 0; i < requests; i++)
			gather_note_request(&gather);
		ck_assert_int_eq(gather_until_ns(&gather), 0);
		gather_note_frame(&gather, now_ns);
		gather_note_answers(&gather, requests, 900000, now_ns + 900000);
		gather_end_turn(&gather, false, now_ns + 900000);
	}
}
END_TEST

START_TEST(a_wait_ends_after_a_pause_or_at_its_limit)
{
	static const int64_t ms = 1000000;
	static const struct { int64_t flush_ns, request_ns, until_ns; } waits[] = {
		{ ms / 10, ms, ms + GATHER_PAUSE_NS }, { ms, ms, ms + ms / 2 },
		{ ms, 19 * ms / 10, 2 * ms }, { 100 * ms, 0, 2 * ms },
	};

	for (size_t i = 0; i < sizeof(waits) / sizeof(waits[0]); i++) {
		struct gather gather = { .credit = 1 };

		gather_note_answers(&gather, 2, waits[i].flush_ns, ms);
		gather_end_turn(&gather, false, ms);
		gather_note_request(&gather);
		gather_end_turn(&gather, true, ms + waits[i].request_ns);
		ck_assert_int_eq(gather_until_ns(&gather), ms + waits[i].until_ns);
		gather_note_request(&gather);
		ck_assert_int_eq(gather_until_ns(&gather), 0);
	}
}
END_TEST

/* The whole machine stalls for a second during each of these waits. */
START_TEST(a_group_survives_some_vain_waits_and_is_tried_again_soon)
{
	struct gather gather = { .credit = GATHER_CREDIT_MAX };
	int64_t now_ns = 1;
	int waits;

	for (waits = 0; gather.credit > 0; waits++) {
		gather_end_turn(&gather, true, now_ns);
		now_ns += 1000000000;
		gather_note_frame(&gather, now_ns);
		gather_note_answers(&gather, 8, 100000, now_ns);
	}
	ck_assert_int_eq(waits, 5);
	ck_assert_int_eq(gather.trial_ns - now_ns, 400000000);
}
END_TEST

START_TEST(a_wait_that_no_frame_ends_is_not_judged)
{
	struct gather gather = { .credit = 1 };

	gather_end_turn(&gather, true, 1000);
	gather_end_turn(&gather, false, 2000);
	gather_note_frame(&gather, 1000000);
	gather_note_answers(&gather, 1, 100000, 1100000);
	ck_assert_int_eq(gather.credit, 1);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("gather");
	TCase *tests = unit_add_case(suite, "gather", UNIT_TIMEOUT_S);

	tcase_add_loop_test(tests, producers_that_send_after_each_answer_share_a_flush, 0, sizeof(groups) / sizeof(groups[0]));
	tcase_add_loop_test(tests, independent_requests_wait_hardly_longer, 0, sizeof(flushes_us) / sizeof(flushes_us[0]));
	tcase_add_test(tests, a_producer_that_is_left_alone_never_waits);
	tcase_add_test(tests, no_frame_waits_unless_a_request_has_come_during_a_flush);
	tcase_add_test(tests, a_wait_ends_after_a_pause_or_at_its_limit);
	tcase_add_test(tests, a_group_survives_some_vain_waits_and_is_tried_again_soon);
	tcase_add_test(tests, a_wait_that_no_frame_ends_is_not_judged);
	return unit_run(suite);
}
