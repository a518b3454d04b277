/* A verb takes a few round trips, however many partitions it reads. The test relays the traffic in rounds and counts them. */
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>

#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include "tests/kit/rest.h"
#include "tests/kit/runtool.h"
#include "tests/kit/session.h"

enum { PARTITIONS = 100, LINKS_MAX = 2 * PARTITIONS, ROUND_US = 10000, ROUND_TRIPS_MAX = 30, DATED_LINE_BYTES = 23 };

static const char *const commands[] = { "consume t", "consume t --times", "consume t --since 1h --until now --times",
	"tail t --times", "consume t --times --checkpoint pos --exec-batch cat", "topics --times",
	"consume t --from latest --checkpoint pos" };

static struct run run;
static struct { int client, broker; } links[LINKS_MAX];
static int listener, link_count;

static void
append_to_all(void)
{
	int fd = session_connect();

	for (int partition = 0; partition < PARTITIONS; partition++)
		ck_assert_int_eq(wire_produce_one(fd, "t", partition, WIRE_WRITTEN, "x", 1, NULL), WIRE_OK);
	close(fd);
}

static void
start_behind_relay(const char *command)
{
	struct sockaddr_un address = { .sun_family = AF_UNIX, .sun_path = "relay" };

	broker_start(&broker, &(struct broker_config){ .topics = "t = 100\n", .workers = 4, .in_memory = true });
	ck_assert_int_eq(chdir(broker.directory), 0);
	append_to_all();
	link_count = 0;
	listener = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	ck_assert_int_eq(bind(listener, (struct sockaddr *)&address, sizeof(address)), 0);
	ck_assert_int_eq(listen(listener, LINKS_MAX), 0);
	run_start(&run, "./relay", command, -1);
}

/* Returns true if there were bytes to forward. */
static bool
forward_bytes(int from, int to)
{
	static char bytes[64 * 1024];
	ssize_t n = recv(from, bytes, sizeof(bytes), MSG_DONTWAIT);

	if (n > 0)
		ck_assert(send(to, bytes, (size_t)n, MSG_NOSIGNAL) == n || errno == EPIPE);
	return n > 0;
}

/* Returns true if the tool has sent a request. Waiting for a busy machine does not count as a round trip. */
static bool
relay_round(void)
{
	bool requested = false;

	usleep(ROUND_US);
	rest_await_programs();
	while (link_count < LINKS_MAX && (links[link_count].client = accept4(listener, NULL, NULL, SOCK_CLOEXEC)) >= 0)
		links[link_count++].broker = session_connect();
	for (int i = 0; i < link_count; i++)
		requested |= forward_bytes(links[i].client, links[i].broker);
	for (int i = 0; i < link_count; i++)
		forward_bytes(links[i].broker, links[i].client);
	return requested;
}

static void
relay_until_lines(int count)
{
	struct stat output;

	while (fstat(run.output, &output) == 0 && output.st_size < (off_t)count * DATED_LINE_BYTES && !run_has_ended(&run))
		relay_round();
}

static void
expect_few_round_trips(void)
{
	int round_trips = 0;

	while (!run_has_ended(&run))
		if (relay_round())
			round_trips++;
	run_end(&run);
	ck_assert_msg(run.code == 0, "%s", run.err);
	ck_assert_int_le(round_trips, ROUND_TRIPS_MAX);
	for (int i = 0; i < link_count; i++) {
		close(links[i].client);
		close(links[i].broker);
	}
	close(listener);
}

START_TEST(a_backlog_takes_a_few_round_trips)
{
	start_behind_relay(commands[_i]);
	expect_few_round_trips();
	session_end();
}
END_TEST

START_TEST(new_records_get_their_times_in_a_few_round_trips)
{
	start_behind_relay("follow t --times --from earliest -n 300");
	relay_until_lines(PARTITIONS);
	append_to_all();
	relay_until_lines(2 * PARTITIONS);
	append_to_all();
	expect_few_round_trips();
	ck_assert_uint_eq(run.out_bytes, (size_t)3 * PARTITIONS * DATED_LINE_BYTES);
	session_end();
}
END_TEST

START_TEST(a_single_record_asks_only_for_its_own_time)
{
	double before;
	int fd;

	start_behind_relay("follow t --times --from earliest -n 101");
	relay_until_lines(PARTITIONS);
	while (relay_round())
		continue;
	before = broker_metric(&broker, "logbroker_requests_total", "api=\"times\"");
	fd = session_connect();
	ck_assert_int_eq(wire_produce_one(fd, "t", 7, WIRE_WRITTEN, "x", 1, NULL), WIRE_OK);
	close(fd);
	expect_few_round_trips();
	ck_assert(broker_metric(&broker, "logbroker_requests_total", "api=\"times\"") <= before + 1);
	session_end();
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("round_trips");
	TCase *tests = unit_add_case(suite, "round_trips", 120);

	tcase_add_loop_test(tests, a_backlog_takes_a_few_round_trips, 0, sizeof(commands) / sizeof(commands[0]));
	tcase_add_test(tests, new_records_get_their_times_in_a_few_round_trips);
	tcase_add_test(tests, a_single_record_asks_only_for_its_own_time);
	return broker_main(suite);
}
