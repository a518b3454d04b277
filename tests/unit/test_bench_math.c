/*
 * The arithmetic of logbroker bench: percentiles, the worst second, stamps, and the partitions of a connection.
 */
#include "client/tool/bench/plan.h"
#include "client/tool/bench/stamp.h"
#include "client/tool/bench/tally.h"
#include "common/clock.h"
#include "tests/kit/unit.h"

START_TEST(percentiles_are_less_than_one_percent_too_high)
{
	for (int64_t unit_ns = 1; unit_ns <= CLOCK_NS_PER_S; unit_ns *= 31) {
		struct tally tally = { 0 };

		for (int i = 1000; i > 0; i--)
			tally_add_latency(&tally, i * unit_ns);
		for (int i = 1; i < 1000; i += 37) {
			ck_assert_int_ge(tally_percentile_ns(&tally, i), i * unit_ns);
			ck_assert_int_le(tally_percentile_ns(&tally, i), i * unit_ns * 101 / 100);
		}
		ck_assert_int_eq(tally_percentile_ns(&tally, 1000), 1000 * unit_ns);
		ck_assert_int_eq(tally_count_below(&tally, 50 * unit_ns), 49);
	}
}
END_TEST

START_TEST(the_worst_second_is_whole_and_may_be_empty)
{
	static const struct {
		int64_t at_ms, records, worst;
	} steps[] = { { 0, 4, 0 }, { 999, 5, 0 }, { 1000, 7, 9 }, { 2500, 8, 7 }, { 3100, 1, 7 }, { 5000, 0, 0 } };
	struct tally tally = { 0 };

	for (size_t i = 0; i < sizeof(steps) / sizeof(steps[0]); i++) {
		tally_add_records(&tally, steps[i].at_ms * CLOCK_NS_PER_MS, steps[i].records, 0);
		ck_assert_int_eq(tally.worst_second_records, steps[i].worst);
	}
}
END_TEST

START_TEST(a_stamp_survives_the_wrap_and_belongs_to_one_run)
{
	int64_t wrap_ns = (INT64_C(3) << STAMP_TIME_BITS) * STAMP_TICK_NS;
	uint8_t stamp[STAMP_BYTES];

	stamp_write(stamp, UINT32_MAX, wrap_ns - 200);
	ck_assert_int_eq(stamp_read_age_ns(stamp, UINT32_MAX, wrap_ns + 500), 700);
	ck_assert_int_eq(stamp_read_age_ns(stamp, UINT32_MAX - 1, wrap_ns), -1);
	stamp[STAMP_BYTES - 1] = ' ';
	ck_assert_int_eq(stamp_read_age_ns(stamp, UINT32_MAX, wrap_ns), -1);
}
END_TEST

START_TEST(senders_cover_all_partitions_and_keep_to_one_worker)
{
	struct lb_partition_metadata partitions[7] = { [3].group = 2, [4].group = 2, [5].group = 5, [6].group = 5 };
	struct plan plan = { .partitions = partitions, .partition_count = 7, .group_count = 3 };

	for (plan.senders = 1; plan.senders < 20; plan.senders++) {
		unsigned covered = 0;

		for (int32_t i = 0; i < plan.senders; i++) {
			struct plan_share share = plan_find_share(&plan, i);

			covered |= ((1U << share.count) - 1) << share.first;
			ck_assert(plan.senders < 3 ||
			    partitions[share.first].group == partitions[share.first + share.count - 1].group);
			ck_assert(plan.senders < 7 || share.count == 1);
		}
		ck_assert_uint_eq(covered, 0x7f);
	}
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("bench_math");
	TCase *tcase = unit_add_case(suite, "math", UNIT_TIMEOUT_S);

	tcase_add_test(tcase, percentiles_are_less_than_one_percent_too_high);
	tcase_add_test(tcase, the_worst_second_is_whole_and_may_be_empty);
	tcase_add_test(tcase, a_stamp_survives_the_wrap_and_belongs_to_one_run);
	tcase_add_test(tcase, senders_cover_all_partitions_and_keep_to_one_worker);
	return unit_run(suite);
}
