/* A subscription keeps to its memory budget, and every partition makes progress within it. */
#include <malloc.h>
#include <stdio.h>
#include <unistd.h>

#include "tests/kit/session.h"
#include "tests/kit/subscribing.h"

enum { PARTITIONS = 16, BUDGET = 64 * 1024, LARGE = 200000, STATE_BYTES = PARTITIONS * 6 * 1024 };

static struct subscribing by;
static int producer;
static size_t heap_before, heap_peak;

static size_t
heap_bytes(void)
{
	struct mallinfo2 heap = mallinfo2();

	return heap.uordblks + heap.hblkhd;
}

static int
note_heap(struct subscribing *unused, const struct lb_batch *batch)
{
	(void)unused, (void)batch;
	if (heap_bytes() > heap_peak)
		heap_peak = heap_bytes();
	return 0;
}

/* Appends to the partitions from `first` on. */
static void
fill_partitions(int first, int count, size_t bytes)
{
	static const char payload[LARGE];
	struct wire_record records[200];
	int64_t base;

	for (int i = 0; i < count; i++)
		records[i] = (struct wire_record){ payload, bytes };
	for (int partition = first; partition < PARTITIONS; partition++)
		ck_assert_int_eq(wire_produce(producer, "t", partition, WIRE_WRITTEN, records, (size_t)count, &base, NULL), 0);
}

/* The timeouts exceed the test's deadline, so they cannot hide a starving partition. */
static void
subscribe(bool pull, int32_t min_bytes)
{
	char address[32];

	snprintf(address, sizeof(address), "127.0.0.1:%d", broker.port);
	subscribing_init(&by, pull);
	by.handle = note_heap;
	by.options.min_bytes = min_bytes;
	by.options.max_wait_ms = by.options.timeout_ms = 2 * SUBSCRIBING_DEADLINE_MS;
	heap_before = heap_bytes();
	subscribing_open(&by, address, "t");
	ck_assert_int_eq(lb_subscription_set_memory(by.subscription, BUDGET - 1, NULL), LB_INVALID_ARGUMENT);
	ck_assert_int_eq(lb_subscription_set_memory(by.subscription, BUDGET, NULL), LB_OK);
}

static void
set_up(void)
{
	producer = session_open(&(struct broker_config){ .topics = "t = 16\n" });
}

static void
tear_down(void)
{
	ck_assert_int_eq(lb_subscription_set_memory(by.subscription, BUDGET, NULL), LB_INVALID_ARGUMENT);
	subscribing_close(&by);
	session_close(producer);
}

static const struct {
	int count;
	size_t bytes, limit;
} backlogs[] = { { 200, 1000, BUDGET }, { 10, 20000, BUDGET }, { 2, LARGE, BUDGET / 2 + LARGE } };

START_TEST(a_backlog_arrives_within_the_budget)
{
	fill_partitions(0, backlogs[_i].count, backlogs[_i].bytes);
	subscribe(_i % 2, 1);
	subscribing_until(&by, PARTITIONS * backlogs[_i].count);
	ck_assert_uint_le(heap_peak, heap_before + backlogs[_i].limit + STATE_BYTES);
	if (heap_peak == heap_before)
		unit_skip("a sanitizer replaces malloc");
}
END_TEST

/* The records exceed a partition's share of the budget, so the partitions must borrow memory, one at a time. */
START_TEST(partitions_borrow_in_turn)
{
	fill_partitions(0, 20, 20000);
	subscribe(true, 1);
	subscribing_until(&by, PARTITIONS * 15);
	for (int partition = 0; partition < PARTITIONS; partition++)
		ck_assert_int_eq(by.first[partition], 0);
}
END_TEST

START_TEST(idle_partitions_leave_memory_for_a_large_record)
{
	subscribe(false, BUDGET);
	for (int i = 1; i <= 3; i++) {
		fill_partitions(PARTITIONS - i, 1, LARGE);
		subscribing_until(&by, by.records + i);
	}
}
END_TEST

/* The test runs with records that fit a partition's share of the budget, and with larger ones. */
START_TEST(a_hanging_worker_does_not_stop_the_other_partitions)
{
	pid_t worker;

	close(producer);
	broker_stop(&broker);
	broker.config.workers = 2;
	producer = session_reopen(NULL);
	fill_partitions(0, 1, 500);
	subscribe(true, 1);
	subscribing_until(&by, PARTITIONS);
	fill_partitions(0, 200, _i == 0 ? 500 : 3000);
	for (int partition = 0; partition < PARTITIONS; partition++)
		while (by.next[partition] < 2)
			subscribing_until(&by, by.records + 1);
	worker = broker_worker_of(&broker, "t", 0);
	ck_assert_int_ne(worker, broker_worker_of(&broker, "t", 1));
	broker_freeze_worker(&broker, worker);
	while (by.next[1] < 201)
		subscribing_until(&by, by.records + 1);
	broker_thaw_worker(&broker, worker);
	subscribing_until(&by, PARTITIONS * 201);
	ck_assert_uint_le(heap_peak, heap_before + BUDGET + STATE_BYTES);
}
END_TEST

/* A connection that is opened later could be given to a worker that hangs by then. */
START_TEST(partitions_connect_before_they_get_a_large_buffer)
{
	int descriptors = broker_fd_count(getpid());

	fill_partitions(0, 200, 500);
	subscribe(true, 1);
	subscribing_until(&by, 1);
	ck_assert_int_gt(broker_fd_count(getpid()), descriptors + PARTITIONS);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("lib_memory");
	TCase *tests = unit_add_case(suite, "memory", 120);

	tcase_add_checked_fixture(tests, set_up, tear_down);
	tcase_add_loop_test(tests, a_backlog_arrives_within_the_budget, 0, sizeof(backlogs) / sizeof(backlogs[0]));
	tcase_add_test(tests, partitions_borrow_in_turn);
	tcase_add_test(tests, idle_partitions_leave_memory_for_a_large_record);
	tcase_add_loop_test(tests, a_hanging_worker_does_not_stop_the_other_partitions, 0, 2);
	tcase_add_test(tests, partitions_connect_before_they_get_a_large_buffer);
	return broker_main(suite);
}
