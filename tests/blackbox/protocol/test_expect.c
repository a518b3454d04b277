/* The conditional append, on the wire and in the library. test_counter.c has many writers and mishaps. */
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "client/lib/logbroker.h"
#include "tests/kit/fakebroker.h"
#include "tests/kit/rest.h"
#include "tests/kit/session.h"

enum { SOON_MS = 30000 };

static const struct wire_record records[] = { { "a", 1 }, { "bb", 2 }, { "ccc", 3 } };
static const struct lb_payload payloads[] = { { "a", 1 }, { "bb", 2 } };

static struct lb_connection *connection;
static struct lb_error error;

static int
open_broker(void)
{
	return session_open(&(struct broker_config){ .topics = "t = 2\n", .in_memory = true });
}

static int
append_at(int fd, int32_t partition, int64_t offset, size_t count)
{
	int64_t base = -1;
	int code = wire_produce_at(fd, "t", partition, offset, WIRE_WRITTEN, records, count, &base, NULL);

	ck_assert_int_eq(base, code == 0 ? offset : -1);
	return code;
}

static void
connect_library(const char *address)
{
	struct lb_connection_options options = lb_connection_defaults();

	options.timeout_ms = SOON_MS;
	ck_assert_int_eq(lb_connection_open(&connection, address, &options, &error), LB_OK);
}

START_TEST(a_batch_is_appended_at_its_offset_or_not_at_all)
{
	static const int64_t wrong[] = { 0, 2, 4, (1LL << 32) + 3, INT64_MAX };
	int fd = open_broker();

	ck_assert_int_eq(append_at(fd, 0, 0, 3), 0);
	for (size_t i = 0; i < sizeof(wrong) / sizeof(*wrong); i++)
		ck_assert_int_eq(append_at(fd, 0, wrong[i], 2), WIRE_OFFSET_MISMATCH);
	ck_assert_int_eq(append_at(fd, 1, 3, 1), WIRE_OFFSET_MISMATCH);
	ck_assert_int_eq(append_at(fd, 1, 0, 1), 0);
	ck_assert_int_eq(append_at(fd, 0, 3, 1), 0);
	ck_assert_int_eq(wire_high_watermark(fd, "t", 0), 4);
	session_close(fd);
}
END_TEST

START_TEST(batches_in_flight_count)
{
	static const int expected[] = { 0, 0, WIRE_OFFSET_MISMATCH, 0, WIRE_OFFSET_MISMATCH };
	struct wire_bytes frames = { 0 };
	int fd = open_broker();

	wire_put_produce_at(&frames, 0, "t", 0, 0, WIRE_FORCED, records, 2);
	wire_put_produce(&frames, 1, "t", 0, WIRE_WRITTEN, records, 3);
	wire_put_produce_at(&frames, 2, "t", 0, 2, WIRE_WRITTEN, records, 1);
	wire_put_produce_at(&frames, 3, "t", 0, 5, WIRE_WRITTEN, records, 1);
	wire_put_produce_at(&frames, 4, "t", 0, 5, WIRE_WRITTEN, records, 1);
	session_send(fd, &frames);
	for (int id = 0; id < 5; id++)
		ck_assert_int_eq(wire_expect(fd, id), expected[id]);
	ck_assert_int_eq(wire_high_watermark(fd, "t", 0), 6);
	session_close(fd);
}
END_TEST

START_TEST(a_refusal_needs_no_flush_with_visibility_written)
{
	int fd = session_open(&(struct broker_config){ .log = "visibility = written\nflush_interval = off\n", .in_memory = true });
	struct wire_bytes frames = { 0 };

	wire_put_produce(&frames, 0, "t", 0, WIRE_WRITTEN, records, 1);
	wire_put_produce_at(&frames, 1, "t", 0, 0, WIRE_WRITTEN, records, 1);
	session_send(fd, &frames);
	ck_assert_int_eq(wire_expect(fd, 0), 0);
	ck_assert_int_eq(wire_expect(fd, 1), WIRE_OFFSET_MISMATCH);
	session_close(fd);
}
END_TEST

START_TEST(faults_of_the_request_are_answered_before_the_comparison)
{
	int fd = open_broker();

	ck_assert_int_eq(wire_produce_at(fd, "t", 0, 0, WIRE_NONE, records, 1, NULL, NULL), WIRE_CORRUPT_REQUEST);
	ck_assert_int_eq(append_at(fd, 0, -1, 1), WIRE_CORRUPT_REQUEST);
	ck_assert_int_eq(append_at(fd, 2, 9, 1), WIRE_UNKNOWN_TOPIC_OR_PARTITION);
	ck_assert_int_eq(wire_produce_at(fd, "t", 0, 9, WIRE_WRITTEN, (struct wire_record[]){ { "long enough", 11 }, { "", 0 } }, 2,
	    NULL, NULL), WIRE_CORRUPT_REQUEST);
	ck_assert_int_eq(append_at(fd, 0, 0, 1), 0);
	session_close(fd);
}
END_TEST

/* The first batch needs segments of its own, which exceed the limit on file size. The later ones would fit. */
START_TEST(a_conditional_batch_fails_with_a_batch_before_it)
{
	static const char payload[3000] = "x";
	static const struct wire_record large[] = { { payload, sizeof(payload) }, { payload, sizeof(payload) } };
	int fd = session_open(&(struct broker_config){ .log = "segment_bytes = 4KiB\n", .in_memory = true });
	struct wire_bytes frames = { 0 };

	ck_assert_int_eq(append_at(fd, 0, 0, 1), 0);
	ck_assert_int_eq(prlimit(broker.workers[0], RLIMIT_FSIZE, &(struct rlimit){ 2000, RLIM_INFINITY }, NULL), 0);
	wire_put_produce(&frames, 1, "t", 0, WIRE_WRITTEN, large, 2);
	wire_put_produce_at(&frames, 2, "t", 0, 3, WIRE_WRITTEN, records, 1);
	wire_put_produce(&frames, 3, "t", 0, WIRE_WRITTEN, records, 3);
	session_send(fd, &frames);
	ck_assert_int_eq(wire_expect(fd, 1), WIRE_STORAGE_FAILURE);
	ck_assert_int_eq(wire_expect(fd, 2), WIRE_STORAGE_FAILURE);
	ck_assert_int_eq(wire_expect(fd, 3), 0);
	ck_assert_int_eq(append_at(fd, 0, 4, 1), 0);
	session_close(fd);
}
END_TEST

/* The refusal waits for them. In row 1 their flush fails. */
START_TEST(records_that_are_not_visible_yet_count)
{
	struct wire_bytes frames = { 0 };
	int first, second;

	procs_start_with_badsync(&broker, &(struct broker_config){ .log = "visibility = durable\nflush_interval = off\n" });
	first = session_connect();
	second = session_connect();
	procs_let_barriers(&broker, "hold");
	wire_put_produce_at(&frames, 1, "t", 0, 0, WIRE_WRITTEN, records, 1);
	session_send(first, &frames);
	procs_wait_held(&broker);
	wire_put_produce_at(&frames, 2, "t", 0, 0, WIRE_WRITTEN, records, 1);
	session_send(second, &frames);
	rest_await_programs();
	ck_assert(wire_silent(second, 1));
	procs_let_barriers(&broker, _i == 0 ? "work" : "fail");
	ck_assert_int_eq(wire_expect(second, 2), _i == 0 ? WIRE_OFFSET_MISMATCH : WIRE_STORAGE_FAILURE);
	ck_assert_int_eq(wire_high_watermark(second, "t", 0), _i == 0 ? 1 : 0);
	ck_assert_int_eq(wire_expect(first, 1), _i == 0 ? 0 : WIRE_STORAGE_FAILURE);
	procs_let_barriers(&broker, "work");
	if (_i == 0)
		ck_assert_int_eq(append_at(second, 0, 1, 1), 0);
	close(first);
	session_close(second);
}
END_TEST

static void
keep_code(void *context, const struct lb_produced *produced, const struct lb_error *failure)
{
	*(int *)context = produced != NULL ? LB_OK : failure->code;
}

START_TEST(the_library_appends_plain_and_submitted)
{
	int fd = open_broker(), codes[] = { -1, -1 };
	struct lb_produced produced;

	connect_library(broker.unix_path);
	for (int i = 0; i < 2; i++)
		ck_assert_int_eq(lb_connection_submit_produce_at(connection, "t", 1, 0, LB_ACK_FORCED, payloads, 2,
		    keep_code, &codes[i], &error), LB_OK);
	ck_assert_int_eq(lb_connection_produce_at(connection, "t", 1, 2, LB_ACK_WRITTEN, payloads, 1, &produced, &error), LB_OK);
	ck_assert(codes[0] == LB_OK && codes[1] == LB_OFFSET_MISMATCH && produced.base_offset == 2);
	ck_assert_int_eq(lb_connection_produce_at(connection, "t", 1, 7, LB_ACK_WRITTEN, payloads, 1, NULL, &error),
	    LB_OFFSET_MISMATCH);
	ck_assert(error.offset == 7 && error.partition == 1);
	ck_assert_msg(strstr(error.text, "t/1 at offset 7") && strstr(error.text, "nothing was written"), "%s", error.text);
	ck_assert_int_eq(lb_connection_produce_at(connection, "t", 1, -1, LB_ACK_WRITTEN, payloads, 1, NULL, &error),
	    LB_INVALID_ARGUMENT);
	ck_assert_int_eq(lb_connection_produce_at(connection, "t", 1, 3, LB_ACK_NONE, payloads, 1, NULL, &error),
	    LB_INVALID_ARGUMENT);
	ck_assert_int_eq(wire_high_watermark(fd, "t", 1), 3);
	lb_connection_free(connection);
	session_close(fd);
}
END_TEST

START_TEST(the_codec_writes_version_2)
{
	struct wire_bytes expected = { 0 };
	uint8_t frame[64];

	wire_put_produce_at(&expected, 5, "t", 1, 1LL << 40, WIRE_FORCED, records, 2);
	ck_assert_uint_eq(lb_encode_produce_at(frame, sizeof(frame), 5, "t", 1, 1LL << 40, LB_ACK_FORCED, payloads, 2),
	    expected.length);
	ck_assert_mem_eq(frame, expected.data, expected.length);
	wire_bytes_free(&expected);
}
END_TEST

/* Sends one record for offset 0 to a fake broker, and returns the result. */
static enum lb_code
append_to_fake(struct fake_faults faults)
{
	static struct fake fake;
	enum lb_code code;

	fake_start(&fake, 1, true);
	fake_change(&fake, &faults);
	connect_library(fake.address);
	code = lb_connection_produce_at(connection, "t", 0, 0, LB_ACK_WRITTEN, payloads, 1, NULL, &error);
	lb_connection_free(connection);
	ck_assert_int_eq(fake.partitions[0].end, 0);
	fake_stop(&fake);
	return code;
}

START_TEST(a_broker_that_refuses_gets_no_plain_batch_instead)
{
	ck_assert_int_eq(append_to_fake((struct fake_faults){ 0 }), LB_UNSUPPORTED_VERSION);
}
END_TEST

START_TEST(an_acknowledgement_of_another_offset_is_no_success)
{
	static const uint8_t answer[] = { [3] = 22, [17] = 4, [25] = 5 };

	ck_assert_int_eq(append_to_fake((struct fake_faults){ .raw = answer, .raw_bytes = sizeof(answer) }), LB_OUTCOME_UNKNOWN);
	ck_assert_msg(strstr(error.text, "its answer cannot be read") != NULL, "%s", error.text);
}
END_TEST

int
main(void)
{
	Suite *all = suite_create("expect");
	TCase *wire = unit_add_case(all, "wire", 120), *library = unit_add_case(all, "library", 120);

	tcase_add_test(wire, a_batch_is_appended_at_its_offset_or_not_at_all);
	tcase_add_test(wire, batches_in_flight_count);
	tcase_add_test(wire, a_refusal_needs_no_flush_with_visibility_written);
	tcase_add_test(wire, faults_of_the_request_are_answered_before_the_comparison);
	tcase_add_test(wire, a_conditional_batch_fails_with_a_batch_before_it);
	tcase_add_loop_test(wire, records_that_are_not_visible_yet_count, 0, 2);
	tcase_add_test(library, the_library_appends_plain_and_submitted);
	tcase_add_test(library, the_codec_writes_version_2);
	tcase_add_test(library, a_broker_that_refuses_gets_no_plain_batch_instead);
	tcase_add_test(library, an_acknowledgement_of_another_offset_is_no_success);
	return broker_main(all);
}
