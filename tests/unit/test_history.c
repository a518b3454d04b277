/* The ring of samples, from boards that the test fills. */
#include "supervisor/status/history.h"

#include <event2/buffer.h>
#include <string.h>

#include "common/clock.h"
#include "tests/kit/unit.h"

enum { GROUPS = 2 };

static struct topics topics;
static struct board_worker counters[GROUPS];
static struct board_partition slots[GROUPS];
static const struct board boards[GROUPS] = { { &counters[0], &slots[0], 1, 0 }, { &counters[1], &slots[1], 1, 0 } };
static const struct pages_worker workers[GROUPS] = { { .board = &boards[0] }, { .board = &boards[1] } };
static struct pages_view view;
static struct history *history;

static void
set_up(void)
{
	const struct topic topic = { .name = "t", .partition_count = GROUPS, .spread = true,
		.log.record_format = RECORD_CRC32C };

	memset(counters, 0, sizeof(counters));
	memset(slots, 0, sizeof(slots));
	ck_assert_int_eq(topics_init(&topics, GROUPS), 0);
	ck_assert_int_eq(topics_add(&topics, &topic), 0);
	view = (struct pages_view){ .now_ns = CLOCK_NS_PER_S, .data_free_bytes = -1, .topics = &topics, .workers = workers };
	history = history_new(&topics, view.now_ns);
	ck_assert_ptr_nonnull(history);
}

static void
tear_down(void)
{
	history_free(history);
	topics_free(&topics);
}

static void
take_sample(void)
{
	view.now_ns += HISTORY_STEP_S * (int64_t)CLOCK_NS_PER_S;
	history_add_sample(history, &view);
}

static void
expect_text(const char *text)
{
	struct evbuffer *buffer = evbuffer_new();
	const char *json;

	ck_assert_int_eq(history_render(history, &view, buffer), 0);
	evbuffer_add(buffer, "", 1);
	json = (const char *)evbuffer_pullup(buffer, -1);
	ck_assert_msg(strstr(json, text) != NULL, "%s is not in %.900s", text, json);
	evbuffer_free(buffer);
}

START_TEST(a_sample_has_the_increases_and_gauges_of_all_workers)
{
	expect_text("\"samples\":[]");
	for (int round = 0; round < 2; round++) {
		for (int i = 0; i < GROUPS; i++) {
			slots[i].produced_records += 1;
			slots[i].produced_bytes += 10;
			slots[i].size_bytes += 18;
			counters[i].fetched_bytes += 7;
			counters[i].fetch_held = 3;
		}
		take_sample();
	}
	expect_text(",{\"age_ms\":0,\"duration_ms\":5000,\"produced_records\":2,\"produced_bytes\":20,\"fetched_bytes\":14,"
	    "\"fsyncs\":0,\"fsync_mean_us\":null,\"fsync_p99_us\":null,\"fetch_held\":6,\"size_bytes\":72,"
	    "\"data_free_bytes\":null,\"reader_lag\":null}]");
}
END_TEST

START_TEST(a_sample_has_the_largest_lag_of_all_partitions)
{
	static const struct pages_readers readers[GROUPS] = {
		{ .count = 1, .lowest_position = 10 }, { .count = 2, .lowest_position = 95 },
	};

	slots[0].high_watermark = slots[1].high_watermark = 100;
	view.readers = readers;
	take_sample();
	expect_text("\"reader_lag\":90}");
}
END_TEST

START_TEST(the_ring_keeps_the_last_15_minutes)
{
	for (int i = 1; i <= 400; i++) {
		slots[0].produced_records += i;
		take_sample();
	}
	expect_text("[{\"age_ms\":895000,\"duration_ms\":5000,\"produced_records\":221,");
	expect_text("{\"age_ms\":0,\"duration_ms\":5000,\"produced_records\":400,");
}
END_TEST

START_TEST(written_bytes_are_recent_and_include_record_headers)
{
	slots[0].produced_bytes = 5000;
	for (int i = 0; i < 2 * HISTORY_MARK_SAMPLES + 10; i++) {
		slots[1].produced_records += 1;
		slots[1].produced_bytes += 92;
		take_sample();
	}
	expect_text("\"written_ms\":200000,");
	expect_text("\"written_bytes\":[0,4000]");
}
END_TEST

/* Each row has `fast` flushes of 800 microseconds, and one slow flush. */
static const struct {
	int fast;
	int64_t slow_ms;
	const char *expected;
} flushes[] = {
	{ 99, 30, "\"fsyncs\":100,\"fsync_mean_us\":1092,\"fsync_p99_us\":1000," },
	{ 49, 30, "\"fsyncs\":50,\"fsync_mean_us\":1384,\"fsync_p99_us\":50000," },
	{ 0, 30, "\"fsyncs\":1,\"fsync_mean_us\":30000,\"fsync_p99_us\":30000," },
	{ 0, 9000, "\"fsyncs\":1,\"fsync_mean_us\":9000000,\"fsync_p99_us\":9000000," },
};

START_TEST(the_fsync_percentile_is_an_upper_bound_for_its_interval)
{
	board_observe(&counters[0].fsync_duration, CLOCK_NS_PER_S);
	take_sample();
	for (int i = 0; i < flushes[_i].fast; i++)
		board_observe(&counters[0].fsync_duration, 800 * CLOCK_NS_PER_US);
	board_observe(&counters[1].fsync_duration, flushes[_i].slow_ms * CLOCK_NS_PER_MS);
	take_sample();
	expect_text(flushes[_i].expected);
}
END_TEST

START_TEST(a_damaged_board_causes_no_overflow_and_no_negative_rate)
{
	for (int byte = 0x7f; byte >= 0x7e; byte--) {
		memset(counters, byte, sizeof(counters));
		memset(slots, byte, sizeof(slots));
		take_sample();
	}
	expect_text("{\"age_ms\":0,\"duration_ms\":5000,\"produced_records\":0,");
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("history");
	TCase *tests = unit_add_case(suite, "history", 60);

	tcase_add_checked_fixture(tests, set_up, tear_down);
	tcase_add_test(tests, a_sample_has_the_increases_and_gauges_of_all_workers);
	tcase_add_test(tests, a_sample_has_the_largest_lag_of_all_partitions);
	tcase_add_test(tests, the_ring_keeps_the_last_15_minutes);
	tcase_add_test(tests, written_bytes_are_recent_and_include_record_headers);
	tcase_add_loop_test(tests, the_fsync_percentile_is_an_upper_bound_for_its_interval, 0,
	    sizeof(flushes) / sizeof(flushes[0]));
	tcase_add_test(tests, a_damaged_board_causes_no_overflow_and_no_negative_rate);
	return unit_run(suite);
}
