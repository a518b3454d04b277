/* serve --shared: each write lies within one of Kafka's batches, at any age of the producer. */
#include <poll.h>
#include <stdlib.h>

#include "client/kafka/admin.h"
#include "tests/kafka/serve_kit.h"

enum { MAX_RECORDS = 120000 };	/* as in delivery.c */
enum { OLD_CYCLES = 500000000, MAX_CYCLES = 1000000000 };	/* as in renewal.h */

#define RENEWED "renewed the Kafka producer"

static const char payload[3000];

static void
put_batch(struct wire_bytes *to, int id, int partition, size_t count, size_t bytes)
{
	static struct wire_record records[MAX_RECORDS + 1];

	for (size_t i = 0; i < count; i++)
		records[i] = (struct wire_record){ payload, bytes };
	wire_put_produce(to, id, "t", partition, WIRE_WRITTEN, records, count);
}

static void
send_batch(int fd, int partition, size_t count, size_t bytes)
{
	struct wire_bytes request = { 0 };

	put_batch(&request, 1, partition, count, bytes);
	session_send(fd, &request);
}

static void
expect_base(int fd, int64_t base)
{
	struct wire_answer answer;

	ck_assert_int_eq(wire_read_answer(fd, &answer, WIRE_DEADLINE_MS), 0);
	ck_assert_int_eq(answer.error, WIRE_OK);
	ck_assert_int_eq(wire_get_i64(answer.body), base);
	wire_answer_free(&answer);
}

/* METADATA would wait for a partition without a leader. */
static bool
has_records(int fd, int partition)
{
	struct wire_fetched fetched;
	bool found;

	ck_assert_int_eq(wire_fetch(fd, "t", partition, 0, 100, 0, 1, &fetched), WIRE_OK);
	found = fetched.length > 0;
	wire_fetched_free(&fetched);
	return found;
}

static int
start_shared(void)
{
	serve_configure("max.message.bytes=" KAFKA_MESSAGE_BYTES, "drain_timeout = 10ms");
	return serve_start("--shared");
}

/* Kafka stores `count` further batches, and refuses the next. */
static void
accept_batches(int count)
{
	for (int i = 0; i <= count; i++)
		rd_kafka_mock_push_request_errors(cluster, KAFKA_PRODUCE, 1, i < count ? 0 : RD_KAFKA_RESP_ERR_INVALID_RECORD);
}

static const struct {
	size_t count, bytes;
} sizes[] = { { 2, 1 }, { 2000, 100 }, { 1000, 3000 }, { MAX_RECORDS, 1 } };

/* It is also the producer's first write, whose first record goes alone without --shared. */
START_TEST(a_write_is_one_batch)
{
	int fd = start_shared();

	accept_batches(1);
	send_batch(fd, 0, sizes[_i].count, sizes[_i].bytes);
	expect_base(fd, 0);
	ck_assert(!serve_has_logged("max.message.bytes"));
}
END_TEST

/* A batch has room for a few of these writes. A write that was cut at its end would be partly stored. */
START_TEST(a_round_holds_only_whole_writes)
{
	struct wire_bytes requests = { 0 };
	int fd, stored = 0;

	serve_configure("max.message.bytes=10000", "");
	fd = serve_start("--shared");
	ck_assert(serve_has_logged("topic 't' has max.message.bytes=10000"));
	accept_batches(3);
	for (int id = 0; id < 10; id++)
		put_batch(&requests, id, 0, 400, 1 + (size_t)id % 2);
	session_send(fd, &requests);
	while (wire_expect(fd, stored) == WIRE_OK)
		stored++;
	ck_assert_int_ge(stored, 3);
	serve_expect_stored(serve_connect(), "a", 400 * (int64_t)stored);
}
END_TEST

START_TEST(waiting_writes_share_the_next_round)
{
	struct wire_bytes requests = { 0 };
	int fd = start_shared();

	accept_batches(2);
	for (int id = 0; id < 100; id++)
		put_batch(&requests, id, 0, 3, 10);
	session_send(fd, &requests);
	for (int64_t id = 0; id < 100; id++)
		expect_base(fd, 3 * id);
}
END_TEST

/* The mock cluster, like Kafka after a pause, would store the second round in the place of the first. */
START_TEST(no_round_overtakes_a_refused_one)
{
	struct wire_bytes requests = { 0 };
	int fd;

	serve_configure("max.message.bytes=10000", "");
	fd = serve_start("--shared");
	rd_kafka_mock_broker_push_request_error_rtts(cluster, 1, KAFKA_PRODUCE, 1, RD_KAFKA_RESP_ERR_INVALID_RECORD, 1200);
	for (int id = 0; id < 3; id++)
		put_batch(&requests, id, 0, 400, 1);
	session_send(fd, &requests);
	ck_assert_int_eq(wire_expect(fd, 0), WIRE_STORAGE_FAILURE);
	serve_expect_stored(serve_connect(), "a", 0);
}
END_TEST

/* The first row is above one batch, and the second above MAX_RECORDS. */
START_TEST(an_oversized_write_is_stored_in_order)
{
	struct wire_bytes requests = { 0 };
	size_t count = _i == 0 ? 1000 : MAX_RECORDS + 1;
	int fd = _i == 0 ? serve_start("--shared") : start_shared();

	put_batch(&requests, 1, 0, 2, 1);
	put_batch(&requests, 2, 0, count, _i == 0 ? 3000 : 1);
	put_batch(&requests, 3, 0, 2, 1);
	session_send(fd, &requests);
	expect_base(fd, 0);
	expect_base(fd, 2);
	expect_base(fd, 2 + (int64_t)count);
}
END_TEST

/* From OLD_CYCLES on, each new handle is old, so one renewal follows another. */
static void
set_age(int cycles)
{
	char text[16];

	snprintf(text, sizeof(text), "%d", cycles);
	setenv("MOCK_CYCLES", text, 1);
}

/* In the second row, only the previous producer has written to the partition. */
START_TEST(the_first_record_of_an_oversized_write_goes_alone)
{
	int fd;

	set_age(OLD_CYCLES - 2);
	fd = serve_start("--shared");
	if (_i == 1) {
		serve_expect_stored(fd, "a", 0);
		serve_expect_stored(fd, "b", 1);
		AWAIT(serve_has_logged(RENEWED));
	}
	accept_batches(1);
	for (int i = 0; i < 1000; i++)
		accept_batches(0);	/* Unlike Kafka, the mock would store the batches that follow a refused one. */
	send_batch(fd, 0, 1000, 3000);
	ck_assert_int_eq(wire_expect(fd, 1), WIRE_LOST);
	rd_kafka_mock_clear_request_errors(cluster, KAFKA_PRODUCE);
	serve_expect_stored(serve_connect(), "c", 2 * _i + 1);
}
END_TEST

START_TEST(the_partitions_of_a_dead_node_leave_room_for_the_others)
{
	int fd;

	rd_kafka_mock_partition_set_leader(cluster, "t", 0, 2);
	fd = start_shared();
	rd_kafka_mock_broker_set_down(cluster, 1);
	for (int partition = 1; partition < PARTITIONS; partition++)
		send_batch(serve_connect(), partition, 100000, 1);
	for (int64_t i = 0; i < 10; i++) {
		send_batch(fd, 0, 1000, 1);
		expect_base(fd, 1000 * i);
	}
}
END_TEST

/* The first write is stuck, so the second lacks room. The third would take that room, but the fourth fits beside it. */
START_TEST(a_write_that_lacks_room_waits_only_for_older_ones)
{
	static const int counts[PARTITIONS] = { 50000, 100000, 30000, 1000 };
	struct wire_bytes requests = { 0 };
	int fd, observer;

	rd_kafka_mock_partition_set_leader(cluster, "t", 0, -1);
	fd = start_shared();
	observer = serve_connect();
	for (int partition = 0; partition < PARTITIONS; partition++)
		put_batch(&requests, partition, partition, (size_t)counts[partition], 1);
	session_send(fd, &requests);
	AWAIT(has_records(observer, 3));
	ck_assert(!has_records(observer, 1) && !has_records(observer, 2));
	rd_kafka_mock_partition_set_leader(cluster, "t", 0, 1);
	for (int partition = 0; partition < PARTITIONS; partition++)
		expect_base(fd, 0);
}
END_TEST

START_TEST(another_writer_causes_no_warning)
{
	int fd = start_shared();

	serve_expect_stored(fd, "a", 0);
	serve_write_foreign("x");
	serve_expect_stored(fd, "b", 2);
	ck_assert(!serve_has_logged("another writer"));
}
END_TEST

START_TEST(a_conditional_append_is_refused)
{
	int fd = start_shared();

	ck_assert_int_eq(wire_produce_at(fd, "t", 0, 0, WIRE_WRITTEN, &(struct wire_record){ "x", 1 }, 1, NULL, NULL),
	    WIRE_UNSUPPORTED_VERSION);
	ck_assert(serve_has_logged("refused a conditional append: with --shared"));
	serve_expect_stored(fd, "a", 0);
}
END_TEST

START_TEST(rounds_age_the_producer)
{
	int fd;

	set_age(OLD_CYCLES - 3);
	fd = start_shared();
	serve_expect_stored(fd, "a", 0);
	ck_assert(!serve_has_logged(RENEWED));
	serve_expect_stored(fd, "b", 1);
	serve_expect_stored(fd, "c", 2);
	AWAIT(serve_has_logged(RENEWED));
	serve_expect_stored(fd, "d", 3);
}
END_TEST

START_TEST(renewed_producers_take_more_rounds_than_one_could)
{
	int fd;

	set_age(MAX_CYCLES - 5);
	fd = start_shared();
	for (int64_t offset = 0; offset < 6; offset++) {
		int renewals = serve_count_logged(RENEWED);

		serve_expect_stored(fd, "a", offset);
		AWAIT(serve_count_logged(RENEWED) > renewals);
	}
}
END_TEST

/* The write's node is slow. A round of another partition starts the renewal while the producer holds a hundred batches. */
START_TEST(an_oversized_write_keeps_its_order_through_a_renewal)
{
	static struct wire_record records[MAX_RECORDS + 30000];
	static int32_t numbers[sizeof(records) / sizeof(records[0])];
	struct wire_bytes request = { 0 };
	int32_t count = sizeof(numbers) / sizeof(numbers[0]);
	int fd, other;

	set_age(OLD_CYCLES - 1);
	serve_configure("max.message.bytes=10000", "");
	rd_kafka_mock_partition_set_leader(cluster, "t", 1, 2);
	fd = serve_start_with("--shared", "--timeout=10min");
	other = serve_connect();
	rd_kafka_mock_broker_set_rtt(cluster, 1, 20);
	for (int32_t i = 0; i < count; i++) {
		numbers[i] = i;
		records[i] = (struct wire_record){ &numbers[i], sizeof(numbers[i]) };
	}
	wire_put_produce(&request, 1, "t", 0, WIRE_WRITTEN, records, (size_t)count);
	session_send(fd, &request);
	AWAIT(has_records(other, 0));
	send_batch(other, 1, 1, 1);
	/* On a busy machine, these round trips outlast the usual deadline. Check's time limit ends a hang. */
	ck_assert_int_eq(poll(&(struct pollfd){ .fd = fd, .events = POLLIN }, 1, -1), 1);
	expect_base(fd, 0);
	rd_kafka_mock_broker_set_rtt(cluster, 1, 0);
	for (int32_t next = 0; next < count;) {
		struct wire_fetched fetched;
		struct wire_record record;

		ck_assert_int_eq(wire_fetch(fd, "t", 0, next, WIRE_PAYLOAD_MAX, 0, 1, &fetched), WIRE_OK);
		for (size_t position = 0; wire_next_record(fetched.payload, fetched.length, &position, true, &record, NULL); next++)
			if (memcmp(record.payload, &next, sizeof(next)) != 0)
				ck_abort_msg("another record is at offset %d", next);
		wire_fetched_free(&fetched);
	}
}
END_TEST

/* Starts serve at this age, and leaves a write of partition 1 in a producer. Returns its connection. */
static int
start_with_stuck_write(int cycles)
{
	int fd;

	set_age(cycles);
	rd_kafka_mock_partition_set_leader(cluster, "t", 1, -1);
	fd = start_shared();
	send_batch(fd, 1, 2, 1);
	return fd;
}

START_TEST(a_partition_without_a_leader_delays_no_other_in_a_renewal)
{
	int stuck = start_with_stuck_write(OLD_CYCLES - 20), fd = serve_connect();
	int64_t offset = 0;

	while (!serve_has_logged(RENEWED))
		serve_expect_stored(fd, "a", offset++);
	serve_expect_stored(fd, "a", offset);
	rd_kafka_mock_partition_set_leader(cluster, "t", 1, 1);
	expect_base(stuck, 0);
}
END_TEST

START_TEST(a_write_that_prevents_the_next_renewal_fails_before_the_overflow)
{
	int stuck = start_with_stuck_write(MAX_CYCLES - 20), fd = serve_connect();
	int64_t offset = 0;

	while (wire_produce_one(fd, "t", 0, WIRE_WRITTEN, "a", 1, NULL) == WIRE_OK)
		offset++;
	ck_assert_int_eq(wire_expect(stuck, 1), WIRE_STORAGE_FAILURE);
	ck_assert(serve_has_logged("cannot write t/1 to Kafka: Local: Message timed out"));
	serve_expect_stored(serve_connect(), "b", offset);
}
END_TEST

/* The old producer knows all nodes, but a new one knows only bootstrap.servers. */
START_TEST(the_old_producer_goes_on_if_the_next_cannot_reach_kafka)
{
	const char *nodes = rd_kafka_mock_cluster_bootstraps(cluster);
	char option[64];
	int fd;

	snprintf(option, sizeof(option), "-Xbootstrap.servers=%.*s", (int)strcspn(nodes, ","), nodes);
	set_age(OLD_CYCLES - 2);
	for (int partition = 0; partition < PARTITIONS; partition++)
		rd_kafka_mock_partition_set_leader(cluster, "t", partition, 2);
	fd = serve_start_with("--shared", option);
	serve_expect_stored(fd, "a", 0);
	rd_kafka_mock_broker_set_down(cluster, 1);
	serve_expect_stored(fd, "b", 1);
	AWAIT(serve_has_logged("cannot renew the Kafka producer") || serve_has_logged(RENEWED));
	serve_expect_stored(fd, "c", 2);
	rd_kafka_mock_broker_set_up(cluster, 1);
	AWAIT(serve_has_logged(RENEWED));
	serve_expect_stored(fd, "d", 3);
}
END_TEST

START_TEST(a_follower_waits_through_a_renewal_of_the_consumers)
{
	int fd;

	set_age(OLD_CYCLES - 1);
	fd = start_shared();
	serve_send_fetch(fd, 0);
	AWAIT(serve_has_logged("renewed the Kafka consumer"));
	serve_write_foreign("x");
	serve_expect_fetched(fd, WIRE_OK, "x");
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("serve");
	TCase *tests = serve_add_case(suite, "shared");

	tcase_add_loop_test(tests, a_write_is_one_batch, 0, sizeof(sizes) / sizeof(sizes[0]));
	tcase_add_test(tests, a_round_holds_only_whole_writes);
	tcase_add_test(tests, waiting_writes_share_the_next_round);
	tcase_add_test(tests, no_round_overtakes_a_refused_one);
	tcase_add_loop_test(tests, an_oversized_write_is_stored_in_order, 0, 2);
	tcase_add_loop_test(tests, the_first_record_of_an_oversized_write_goes_alone, 0, 2);
	tcase_add_test(tests, the_partitions_of_a_dead_node_leave_room_for_the_others);
	tcase_add_test(tests, a_write_that_lacks_room_waits_only_for_older_ones);
	tcase_add_test(tests, another_writer_causes_no_warning);
	tcase_add_test(tests, a_conditional_append_is_refused);
	tests = serve_add_case(suite, "renewal");
	tcase_add_test(tests, rounds_age_the_producer);
	tcase_add_test(tests, renewed_producers_take_more_rounds_than_one_could);
	tcase_add_test(tests, an_oversized_write_keeps_its_order_through_a_renewal);
	tcase_add_test(tests, a_partition_without_a_leader_delays_no_other_in_a_renewal);
	tcase_add_test(tests, a_write_that_prevents_the_next_renewal_fails_before_the_overflow);
	tcase_add_test(tests, the_old_producer_goes_on_if_the_next_cannot_reach_kafka);
	tcase_add_test(tests, a_follower_waits_through_a_renewal_of_the_consumers);
	return unit_run(suite);
}
