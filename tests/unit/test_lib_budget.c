/* Tests how much of a subscription's memory a partition takes, and when the reserve is available. */
#include <sys/epoll.h>
#include <unistd.h>

#include "client/lib/subscription/reader.h"
#include "tests/kit/fakebroker.h"
#include "tests/kit/unit.h"

enum { HALF = 400000, RESERVE = HALF / 4, SHARE = 1000, RECORD = 5000, HEAD = 64 };

static const struct {
	uint32_t compared_bytes;
	int32_t first_bytes;
	int64_t stalled_ns, asked_ns;
	bool answered;
	size_t wanted_bytes;
} plans[] = {
	{ RECORD, 0, 0, 0, false, HEAD + 8 + RECORD },		/* a comparison */
	{ 0, 0, 0, 0, false, HEAD + 4 },			/* the first request does not wait */
	{ 0, RECORD, 0, 1, true, RESERVE },			/* no stall */
	{ 0, RECORD, 2, 1, true, HEAD + 4 },			/* no answer since the stall began */
	{ 0, RECORD, 2, 3, false, HEAD + 4 },			/* no answer on this connection */
	{ 0, RECORD, 2, 3, true, RESERVE },			/* the worker answers */
	{ 0, 2 * RESERVE, 2, 1, true, HEAD + 2 * RESERVE },	/* too large for the reserve: keeps its turn */
};

START_TEST(a_partition_takes_only_what_it_can_use)
{
	struct lb_subscription_options options = lb_subscription_defaults();
	static struct fake fake;
	struct lb_reader_setting setting = { .options = &options,
		.address = fake.address, .topic = "t", .epoll_fd = epoll_create1(0),
		.budget = { .half_bytes = HALF, .share_bytes = SHARE, .used_bytes = HALF, .stalled_ns = plans[_i].stalled_ns } };
	struct lb_reader reader;

	for (int queue = 0; queue < LB_QUEUES; queue++)
		TAILQ_INIT(&setting.queues[queue]);
	lb_reader_init(&reader, &setting, 0, false);
	fake_start(&fake, 1, true);
	ck_assert_int_eq(lb_reader_connect(&reader, 1, NULL), LB_OK);
	reader.cursor.last = (struct lb_fingerprint){ .offset = 6, .bytes = plans[_i].compared_bytes };
	reader.cursor.first_bytes = plans[_i].first_bytes;
	reader.asked_ns = plans[_i].asked_ns;
	reader.answered = plans[_i].answered;
	lb_cursor_place(&reader.cursor, &(struct lb_partition_metadata){ .high_watermark = 1000 }, LB_START_EARLIEST, 7, 1);
	lb_reader_work(&reader, true, 1);
	ck_assert_uint_eq(reader.wanted_bytes, plans[_i].wanted_bytes);
	lb_reader_free(&reader);
	close(setting.epoll_fd);
	fake_stop(&fake);
}
END_TEST

START_TEST(the_reserve_is_open_until_a_stalled_buffer_returns)
{
	struct lb_budget budget = { .half_bytes = HALF, .share_bytes = SHARE };
	struct lb_buffer shares = { 0 }, stalled = lb_budget_take(&budget, &shares, HALF - RESERVE), large;

	ck_assert(!lb_budget_has_room(&budget, RECORD));
	budget.stalled_ns = 1;
	large = lb_budget_take(&budget, &shares, RECORD);
	lb_budget_return(&budget, &shares, &large);
	ck_assert_uint_eq(lb_budget_free_bytes(&budget), RESERVE);
	lb_budget_return(&budget, &shares, &stalled);
	ck_assert_uint_eq(lb_budget_free_bytes(&budget), HALF - RESERVE);
	lb_budget_free_spares(&budget.spares);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("lib_budget");
	TCase *tests = unit_add_case(suite, "budget", UNIT_TIMEOUT_S);

	tcase_add_loop_test(tests, a_partition_takes_only_what_it_can_use, 0, sizeof(plans) / sizeof(plans[0]));
	tcase_add_test(tests, the_reserve_is_open_until_a_stalled_buffer_returns);
	return unit_run(suite);
}
