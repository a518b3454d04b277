/*
 * Timeouts on slow and broken links. The library's clock is held, and the test decides what recv(2) and TCP_INFO report to it.
 */
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/syscall.h>

#include <errno.h>
#include <linux/tcp.h>
#include <logbroker.h>
#include <netinet/in.h>
#include <unistd.h>

#include "tests/kit/fakebroker.h"
#include "tests/kit/libclock.h"
#include "tests/kit/unit.h"

enum { DEADLINE_MS = 30000, TIMEOUT_MS = 5000, STEP_MS = 1000, STEPS = 20, MUTE_MS = 15000, RECORD_BYTES = 1000 };

static struct fake fake;
static const char payload[RECORD_BYTES];
static _Thread_local bool throttled;	/* only the test's thread, not the fake broker's threads */
static size_t allowed_bytes;
static int served_fd;			/* the first socket to receive while throttled; the others starve */
static struct tcp_info reported;
static int outcome;			/* of the last request or record; -100: none yet */

ssize_t
recv(int fd, void *to, size_t bytes, int flags)
{
	ssize_t got;

	if (!throttled)
		return syscall(SYS_recvfrom, fd, to, bytes, flags, NULL, NULL);
	errno = EAGAIN;
	if (allowed_bytes == 0 || (served_fd >= 0 && fd != served_fd))
		return -1;
	if ((got = syscall(SYS_recvfrom, fd, to, MIN(bytes, allowed_bytes), flags, NULL, NULL)) > 0) {
		served_fd = fd;
		allowed_bytes -= (size_t)got;
	}
	return got;
}

int
getsockopt(int fd, int level, int name, void *value, socklen_t *bytes)
{
	if (level != IPPROTO_TCP || name != TCP_INFO)
		return (int)syscall(SYS_getsockopt, fd, level, name, value, bytes);
	*(struct tcp_info *)value = reported;
	return 0;
}

static void
set_up(void)
{
	throttled = false;
	allowed_bytes = 0;
	served_fd = -1;
	outcome = -100;
	reported = (struct tcp_info){ 0 };
	libclock_hold();
	fake_start(&fake, 2, true);
	for (int i = 0; i < 2; i++)
		fake_append(&fake, i, payload, sizeof(payload));
}

static void
tear_down(void)
{
	fake_stop(&fake);
}

static void
pass_time(struct lb_source *source, int ms)
{
	for (; ms > 0; ms -= STEP_MS / 4) {
		libclock_advance(STEP_MS / 4.0);
		lb_source_process(source);
	}
}

/* One byte arrives per step. */
static void
trickle(struct lb_source *source)
{
	for (int i = 0; i < STEPS; i++) {
		for (allowed_bytes = 1; allowed_bytes > 0;)
			lb_source_poll(source, 10);
		pass_time(source, STEP_MS);
	}
}

static void
note_fetched(void *context, const struct lb_fetched *fetched, const struct lb_error *error)
{
	(void)context, (void)fetched;
	outcome = error != NULL ? error->code : LB_OK;
}

static void
note_produced(void *context, const struct lb_produced *produced, const struct lb_error *error)
{
	(void)produced;
	note_fetched(context, NULL, error);
}

static void
note_receipt(void *context, const struct lb_receipt *receipt, const struct lb_error *error)
{
	(void)receipt;
	note_fetched(context, NULL, error);
}

static struct lb_connection *
open_throttled(bool limits_silence)
{
	struct lb_connection *connection;
	struct lb_metadata *metadata;

	ck_assert_int_eq(lb_connection_open(&connection, fake.address, NULL, NULL), LB_OK);
	ck_assert_int_eq(lb_connection_metadata(connection, NULL, 0, &metadata, NULL), LB_OK);
	lb_metadata_free(metadata);
	if (limits_silence)
		lb_connection_limit_silence(connection);
	throttled = true;
	return connection;
}

/* _i is 0: a plain connection keeps its deadline. */
START_TEST(an_arriving_answer_times_out_only_after_silence)
{
	struct lb_connection *connection = open_throttled(_i == 1);
	const struct lb_fetch fetch = { .topic = "t", .max_bytes = 2 * RECORD_BYTES };

	ck_assert_int_eq(lb_connection_submit_fetch(connection, &fetch, note_fetched, NULL, NULL), LB_OK);
	trickle(lb_connection_source(connection));
	pass_time(lb_connection_source(connection), TIMEOUT_MS - 2 * STEP_MS);
	ck_assert_int_eq(outcome, _i == 1 ? -100 : LB_TIMED_OUT);
	pass_time(lb_connection_source(connection), STEP_MS);
	ck_assert_int_eq(outcome, LB_TIMED_OUT);
	lb_connection_free(connection);
}
END_TEST

START_TEST(acknowledged_bytes_are_progress_and_acknowledged_probes_are_not)
{
	struct lb_connection *connection = open_throttled(true);
	const struct lb_payload record = { payload, sizeof(payload) };

	ck_assert_int_eq(lb_connection_submit_produce(connection, "t", 0, LB_ACK_WRITTEN, &record, 1, note_produced, NULL, NULL),
	    LB_OK);
	for (int i = 0; i < STEPS; i++) {
		reported.tcpi_bytes_acked++;
		pass_time(lb_connection_source(connection), STEP_MS);
	}
	ck_assert_int_eq(outcome, -100);
	reported.tcpi_bytes_acked++;
	reported.tcpi_last_data_sent = TIMEOUT_MS;
	pass_time(lb_connection_source(connection), TIMEOUT_MS);
	ck_assert_int_eq(outcome, LB_OUTCOME_UNKNOWN);
	lb_connection_free(connection);
}
END_TEST

/* _i is 0: a plain connection waits for its deadline. */
START_TEST(a_connection_ends_when_mute_but_not_at_a_zero_window)
{
	struct lb_connection *connection = open_throttled(false);
	const struct lb_fetch fetch = { .topic = "t", .max_bytes = 2 * RECORD_BYTES, .max_wait_ms = 2 * DEADLINE_MS };

	if (_i == 1)
		lb_connection_end_when_mute(connection);
	ck_assert_int_eq(lb_connection_submit_fetch(connection, &fetch, note_fetched, NULL, NULL), LB_OK);
	reported = (struct tcp_info){ .tcpi_last_ack_recv = MUTE_MS, .tcpi_last_data_recv = MUTE_MS, .tcpi_probes = 1 };
	pass_time(lb_connection_source(connection), DEADLINE_MS);
	ck_assert_int_eq(outcome, -100);
	ck_assert_int_eq(lb_source_wants(lb_connection_source(connection)).timeout_ms <= STEP_MS, _i == 1);
	reported.tcpi_probes = 3;
	pass_time(lb_connection_source(connection), STEP_MS);
	ck_assert_int_eq(outcome, _i == 1 ? LB_LOST : -100);
	lb_connection_free(connection);
}
END_TEST

START_TEST(an_idle_connection_is_probed_before_a_nat_forgets_it)
{
	struct lb_connection *connection = open_throttled(false);
	int fd = lb_source_wants(lb_connection_source(connection)).fd, idle_s;

	ck_assert_int_eq(getsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &idle_s, &(socklen_t){ sizeof(idle_s) }), 0);
	ck_assert_int_lt(idle_s, MUTE_MS / 1000);
	lb_connection_free(connection);
}
END_TEST

/* _i is 1: the link dies in the end. The starved reader then reconnects without an error. */
START_TEST(a_slow_answer_keeps_its_reader_and_a_starved_one_alive)
{
	struct lb_subscription *subscription;
	const struct lb_batch *batch;

	ck_assert_int_eq(lb_subscription_open(&subscription, fake.address, "t", NULL, NULL), LB_OK);
	for (int i = 0; i < 2; i++)
		ck_assert_int_eq(lb_subscription_next(subscription, DEADLINE_MS, &batch, NULL), LB_OK);
	throttled = true;
	for (int i = 0; i < 2; i++)
		fake_append(&fake, i, payload, sizeof(payload));
	for (int i = 0; i < 3; i++)	/* longer than max_wait_ms and timeout_ms */
		trickle(lb_subscription_source(subscription));
	ck_assert_uint_ge(lb_subscription_progress(subscription), STEPS);
	ck_assert_int_eq(lb_subscription_waiting(subscription, 0, NULL), LB_OK);
	if (_i == 1) {
		pass_time(lb_subscription_source(subscription), TIMEOUT_MS);
		ck_assert_int_eq(lb_subscription_waiting(subscription, 0, NULL), LB_TIMED_OUT);
		ck_assert_int_eq(lb_subscription_waiting(subscription, 1, NULL), LB_OK);
	} else {
		throttled = false;
		for (int i = 0; i < 2; i++)
			ck_assert_int_eq(lb_subscription_next(subscription, DEADLINE_MS, &batch, NULL), LB_OK);
		ck_assert_int_eq(fake.connections, 2);
	}
	lb_subscription_free(subscription);
}
END_TEST

static const struct {
	bool allowed;
	unsigned round_trip_ms;
	bool grows;
} distances[] = { { true, 150, true }, { false, 150, false }, { true, 1, false } };

START_TEST(a_fetch_grows_only_on_request_and_for_a_distant_broker)
{
	struct lb_subscription_options options = lb_subscription_defaults();
	struct lb_subscription *subscription;
	const struct lb_batch *batch;
	int32_t largest_bytes = 0;

	for (int i = 0; i < 100; i++)
		fake_append(&fake, 0, payload, sizeof(payload));
	options.max_bytes = 2 * RECORD_BYTES;
	options.max_bytes_limit = 8 * RECORD_BYTES;
	options.stop = LB_STOP_AT_WATERMARK;
	options.timeout_ms = INT32_MAX / 2;
	reported.tcpi_min_rtt = distances[_i].round_trip_ms * 1000;
	ck_assert_int_eq(lb_subscription_open(&subscription, fake.address, "t", &options, NULL), LB_OK);
	if (distances[_i].allowed)
		lb_subscription_grow_fetches(subscription);
	while (lb_subscription_next(subscription, DEADLINE_MS, &batch, NULL) == LB_OK) {
		largest_bytes = MAX(largest_bytes, batch->max_bytes);
		throttled = true;
		lb_source_process(lb_subscription_source(subscription));
		libclock_advance(200);
		throttled = false;
	}
	ck_assert_int_eq(largest_bytes, distances[_i].grows ? options.max_bytes_limit : options.max_bytes);
	lb_subscription_free(subscription);
}
END_TEST

/* Returns a producer that is connected for partition 0. */
static struct lb_producer *
open_producer(bool at_least_once, struct lb_topic **topic)
{
	struct lb_producer_options options = lb_producer_defaults();
	struct lb_producer *producer;

	options.at_least_once = at_least_once;
	options.linger_ms = 0;
	options.delivery_timeout_ms = 10 * DEADLINE_MS;
	ck_assert_int_eq(lb_producer_open(&producer, fake.address, &options, NULL), LB_OK);
	ck_assert_int_eq(lb_topic_open(topic, producer, "t", NULL), LB_OK);
	pass_time(lb_producer_source(producer), STEP_MS);
	ck_assert_int_eq(lb_topic_send_to(*topic, 0, "a", 1, NULL, NULL, NULL), LB_OK);
	for (struct lb_totals totals = { 0 }; totals.acknowledged == 0; lb_producer_totals(producer, &totals)) {
		libclock_advance(1);
		lb_source_poll(lb_producer_source(producer), 10);
	}
	return producer;
}

static void
await_outcome(struct lb_producer *producer)
{
	reported = (struct tcp_info){ 0 };
	throttled = false;
	while (outcome == -100) {
		libclock_advance(10);
		lb_source_poll(lb_producer_source(producer), 10);
	}
	ck_assert_int_eq(outcome, LB_OK);
	ck_assert_int_eq(lb_producer_waiting(producer, NULL), LB_OK);
}

static const struct {
	bool at_least_once, unanswered;
	uint8_t probes, retransmissions;
	enum lb_code waiting;
	int new_connections, copies;
} outages[] = {
	{ true, true, 3, 0, LB_TIMED_OUT, 1, 2 },
	{ true, true, 0, 2, LB_TIMED_OUT, 1, 2 },
	{ true, true, 1, 0, LB_OK, 0, 1 },	/* a zero window, whose rare probes are acknowledged */
	{ false, true, 3, 0, LB_TIMED_OUT, 0, 1 },
	{ false, false, 3, 0, LB_OK, 1, 1 },
};

START_TEST(a_mute_connection_is_replaced_unless_that_risks_a_record)
{
	struct lb_topic *topic;
	struct lb_producer *producer = open_producer(outages[_i].at_least_once, &topic);
	int connections = fake.connections;

	throttled = true;
	if (outages[_i].unanswered) {
		ck_assert_int_eq(lb_topic_send_to(topic, 0, "b", 1, note_receipt, NULL, NULL), LB_OK);
		pass_time(lb_producer_source(producer), STEP_MS);
		ck_assert(fake_wait_end(&fake, 0, 3));
	}
	reported = (struct tcp_info){ .tcpi_last_ack_recv = MUTE_MS, .tcpi_last_data_recv = MUTE_MS,
		.tcpi_probes = outages[_i].probes, .tcpi_retransmits = outages[_i].retransmissions };
	libclock_advance(MUTE_MS);
	if (!outages[_i].unanswered)
		ck_assert_int_eq(lb_topic_send_to(topic, 0, "b", 1, note_receipt, NULL, NULL), LB_OK);
	lb_source_process(lb_producer_source(producer));
	if (outages[_i].unanswered)
		ck_assert_int_eq(lb_producer_waiting(producer, NULL), outages[_i].waiting);
	await_outcome(producer);
	ck_assert_int_eq(fake.connections - connections, outages[_i].new_connections);
	ck_assert_int_eq(fake_end(&fake, 0), 2 + outages[_i].copies);
	lb_producer_free(producer);
}
END_TEST

START_TEST(a_new_link_waits_while_records_fill_the_network)
{
	struct lb_topic *topic;
	struct lb_producer *producer = open_producer(false, &topic);

	throttled = true;
	libclock_resume();	/* a new link waits a moment for its first answer */
	ck_assert_int_eq(lb_topic_send_to(topic, 0, "b", 1, NULL, NULL, NULL), LB_OK);
	ck_assert_int_eq(lb_topic_send_to(topic, 1, "c", 1, note_receipt, NULL, NULL), LB_OK);
	for (int i = 0; i < STEPS; i++) {
		reported.tcpi_bytes_acked++;
		pass_time(lb_producer_source(producer), STEP_MS);
		ck_assert_int_eq(lb_producer_waiting(producer, NULL), LB_OK);
	}
	await_outcome(producer);
	lb_producer_free(producer);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("lib_progress");
	TCase *tcase = unit_add_case(suite, "lib_progress", UNIT_TIMEOUT_S);

	tcase_add_checked_fixture(tcase, set_up, tear_down);
	tcase_add_loop_test(tcase, an_arriving_answer_times_out_only_after_silence, 0, 2);
	tcase_add_test(tcase, acknowledged_bytes_are_progress_and_acknowledged_probes_are_not);
	tcase_add_loop_test(tcase, a_connection_ends_when_mute_but_not_at_a_zero_window, 0, 2);
	tcase_add_test(tcase, an_idle_connection_is_probed_before_a_nat_forgets_it);
	tcase_add_loop_test(tcase, a_slow_answer_keeps_its_reader_and_a_starved_one_alive, 0, 2);
	tcase_add_loop_test(tcase, a_fetch_grows_only_on_request_and_for_a_distant_broker, 0, 3);
	tcase_add_loop_test(tcase, a_mute_connection_is_replaced_unless_that_risks_a_record, 0, 5);
	tcase_add_test(tcase, a_new_link_waits_while_records_fill_the_network);
	return unit_run(suite);
}
