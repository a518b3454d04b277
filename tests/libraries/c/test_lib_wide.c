/* The cost of a subscription grows no faster than the number of its partitions. */
#include <logbroker.h>
#include <stdio.h>

#include "client/lib/subscription/reader.h"
#include "tests/kit/admin.h"
#include "tests/kit/session.h"

enum { FEW = 20, MANY = 10 * FEW };

static struct lb_subscription *
subscribe(const char *topic, enum lb_stop stop)
{
	struct lb_subscription_options options = lb_subscription_defaults();
	struct lb_subscription *subscription;
	char address[64];

	options.stop = stop;
	options.on_gap = LB_GAP_EARLIEST;
	options.timeout_ms = WIRE_DEADLINE_MS;
	snprintf(address, sizeof(address), "127.0.0.1:%d", broker.port);
	ck_assert_int_eq(lb_subscription_open(&subscription, address, topic, &options, NULL), LB_OK);
	return subscription;
}

/* Takes one batch for each partition. */
static void
expect_batches(struct lb_subscription *subscription, int partitions, size_t records, int64_t skipped)
{
	const struct lb_batch *batch;
	struct lb_error error;

	for (int i = 0; i < partitions; i++) {
		ck_assert_msg(lb_subscription_next(subscription, WIRE_DEADLINE_MS, &batch, &error) == LB_OK, "%s", error.text);
		ck_assert(batch->record_count == records && batch->skipped == skipped && batch->next_offset == 1);
	}
}

static void
read_period(const char *topic, int partitions, int64_t since_ms, int64_t until_ms)
{
	struct lb_subscription *subscription = subscribe(topic, LB_STOP_AT_WATERMARK);

	ck_assert_int_eq(lb_subscription_set_times(subscription, since_ms, until_ms, NULL), LB_OK);
	expect_batches(subscription, partitions, 1, 0);
	lb_subscription_free(subscription);
}

static void
read_since(const char *topic, int partitions)
{
	read_period(topic, partitions, 1, -1);
}

static void
read_until(const char *topic, int partitions)
{
	read_period(topic, partitions, -1, INT64_MAX);
}

static void
meet_gaps(const char *topic, int partitions)
{
	struct lb_subscription *subscription = subscribe(topic, LB_STOP_NEVER);
	char command[64];

	lb_subscription_deliver_skips(subscription);
	expect_batches(subscription, partitions, 1, 0);
	snprintf(command, sizeof(command), "logbroker trim %s --all --apply >/dev/null", topic);
	admin_run(&broker, command);
	for (int i = 0; i < partitions; i++)
		ck_assert_int_eq(lb_subscription_seek(subscription, i, 0, NULL), LB_OK);
	expect_batches(subscription, partitions, 0, 1);
	lb_subscription_free(subscription);
}

static void (*const readings[])(const char *topic, int partitions) = { read_since, read_until, meet_gaps };

static double
count_requests(int fd, const char *topic, int partitions, int row)
{
	double before = broker_metric(&broker, "logbroker_requests_total", "api=\"metadata\"");

	for (int i = 0; i < partitions; i++)
		ck_assert_int_eq(wire_produce_one(fd, topic, i, WIRE_WRITTEN, "a", 1, NULL), WIRE_OK);
	readings[row](topic, partitions);
	session_settle("logbroker_connections", NULL, 1);
	return broker_metric(&broker, "logbroker_requests_total", "api=\"metadata\"") - before;
}

/* The limit has slack, because a busy machine spreads the readers' queries over more requests. */
START_TEST(ten_times_the_partitions_need_no_more_metadata_requests)
{
	int fd = session_open(&(struct broker_config){ .topics = "few = 20\nmany = 200\n", .in_memory = true });
	double few = count_requests(fd, "few", FEW, _i), many = count_requests(fd, "many", MANY, _i);

	printf("row %d: %g and %g requests\n", _i, few, many);
	ck_assert(few >= 2 && many >= 2);
	ck_assert_double_le(many, few + FEW);
	session_close(fd);
}
END_TEST

static int visits;

const struct lb_error *find_trouble(const struct lb_reader *reader) __asm__("__real_lb_reader_trouble");
const struct lb_error *count_visit(const struct lb_reader *reader) __asm__("__wrap_lb_reader_trouble");

const struct lb_error *
count_visit(const struct lb_reader *reader)
{
	visits++;
	return find_trouble(reader);
}

/* Returns the number of waiting partitions. None may be listed twice. */
static int
list_waiting(const struct lb_subscription *subscription)
{
	bool listed[MANY] = { false };
	struct lb_error cause;
	int count = 0;

	visits = 0;
	for (; lb_subscription_waiting(subscription, (size_t)count, &cause) != LB_OK; count++) {
		ck_assert(!listed[cause.partition]);
		listed[cause.partition] = true;
	}
	return count;
}

START_TEST(listing_the_waiting_partitions_visits_each_once)
{
	int fd = session_open(&(struct broker_config){ .topics = "few = 20\nmany = 200\n", .in_memory = true });
	const char *topic = _i == 0 ? "few" : "many";
	int partitions = _i == 0 ? FEW : MANY;
	struct lb_subscription *subscription = subscribe(topic, LB_STOP_NEVER);
	const struct lb_batch *batch;

	ck_assert_int_eq(wire_produce_one(fd, topic, 0, WIRE_WRITTEN, "a", 1, NULL), WIRE_OK);
	expect_batches(subscription, 1, 1, 0);
	session_close(fd);
	while (list_waiting(subscription) < partitions)
		ck_assert_int_eq(lb_subscription_next(subscription, 10, &batch, NULL), LB_TIMED_OUT);
	ck_assert_int_eq(visits, partitions);
	/* The list can be read in any order. */
	ck_assert_int_ne(lb_subscription_waiting(subscription, 1, NULL), LB_OK);
	ck_assert_int_eq(lb_subscription_waiting(subscription, (size_t)partitions, NULL), LB_OK);
	ck_assert_int_ne(lb_subscription_waiting(subscription, (size_t)partitions - 1, NULL), LB_OK);
	lb_subscription_free(subscription);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("lib_wide");
	TCase *tests = unit_add_case(suite, "wide", 120);

	tcase_add_loop_test(tests, ten_times_the_partitions_need_no_more_metadata_requests, 0,
	    sizeof(readings) / sizeof(readings[0]));
	tcase_add_loop_test(tests, listing_the_waiting_partitions_visits_each_once, 0, 2);
	return broker_main(suite);
}
