/* What clients and the log learn while a worker stands still. */
#include <signal.h>
#include <string.h>
#include <unistd.h>

#include "tests/kit/descriptors.h"
#include "tests/kit/rest.h"
#include "tests/kit/web.h"

#define SILENT "does not answer for partition 1 (worker 1)"

/* With _i, the gateway has used the worker before it stops. */
START_TEST(errors_name_the_worker_and_the_partition)
{
	static const char *const lines[] = { "GET /topics/t/records?live=long-poll", "GET /topics/t/records?until=now",
		"GET /topics/t/1", "POST /topics/t/1?ack=forced" };
	enum { COUNT = sizeof(lines) / sizeof(lines[0]) };
	struct web requests[COUNT];
	pid_t worker;

	clockhold_stop();
	broker_start(&broker, &(struct broker_config){ .gateway = "", .topics = "t = 3\n", .workers = 2, .in_memory = true });
	/* With expect, it does not open the shared link, on which the next append would reach the stopped worker. */
	web_expect_answer("POST /topics/t/1?expect=0", NULL, "a", 204, NULL);
	if (_i)
		web_expect_answer("GET /topics/t/records", NULL, NULL, 200, "a\n");
	worker = broker_worker_of(&broker, "t", 1);
	clockhold_advance(1);	/* The earlier answers must be older than the next requests. */
	broker_freeze(worker);
	for (int i = 0; i < COUNT; i++) {
		const char *body = *lines[i] == 'P' ? "b" : "";

		requests[i] = web_open();
		ck_assert_int_eq(web_send(&requests[i], lines[i], NULL, body, strlen(body)), 0);
	}
	for (int i = 0; i < COUNT; i++) {
		web_require_input(&requests[i]);
		web_expect(&requests[i], 503, SILENT);
		web_close(&requests[i]);
	}
	kill(worker, SIGCONT);
	clockhold_resume();
	ck_assert(broker_wait_log(&broker, SILENT, BROKER_STOP_MS));
	ck_assert_int_eq(broker_count_log(&broker, "was freed"), 0);
	session_end();
}
END_TEST

/* New connections go to the workers in turn, so one of the first two meets the stopped worker. */
START_TEST(new_clients_avoid_a_worker_that_takes_no_connection)
{
	pid_t worker;

	clockhold_stop();
	broker_start(&broker, &(struct broker_config){ .topics = "t = 2\n", .workers = 2, .in_memory = true });
	worker = broker_worker_of(&broker, "t", 1);
	broker_freeze(worker);
	for (int i = 0; i < 2; i++)
		close(session_connect());
	clockhold_advance(150);
	for (int i = 0; i < 4; i++) {
		int fd = session_connect();

		ck_assert_int_eq(wire_produce_one(fd, "t", 0, WIRE_WRITTEN, "a", 1, NULL), WIRE_OK);
		close(fd);
	}
	kill(worker, SIGCONT);
	clockhold_resume();
	session_end();
}
END_TEST

/* The frozen worker answers its waiting requests. It is frozen again before the gateway can send the next ones. */
static void
answer_once(pid_t worker, pid_t gateway)
{
	rest_await_programs();
	broker_freeze(gateway);
	kill(worker, SIGCONT);
	rest_await_programs();
	broker_freeze(worker);
	kill(gateway, SIGCONT);
	rest_await_programs();
}

/* The gateway checks a new link after PATIENCE_MS. By then the worker has answered one poll, and has not read another. */
START_TEST(a_new_link_stays_open_after_an_answered_poll)
{
	enum { PATIENCE_MS = 200, TRIPS_MAX = 10 };
	struct web first, second, waker;
	struct descriptors before, after;
	pid_t worker, gateway;

	clockhold_stop();
	broker_start(&broker, &(struct broker_config){ .broker = "max_connections = 16\n", .gateway = "", .topics = "t = 6\n",
	    .workers = 1, .in_memory = true });
	worker = broker_worker_of(&broker, "t", 0);
	gateway = broker_gateway(&broker);
	waker = web_open();
	/* Followers may have four connections, so the gateway polls for the fifth partition and the sixth. */
	first = web_require_stream("GET /topics/t/records?partitions=0,1,2,3,4&live=sse", NULL);
	rest_await_programs();
	broker_freeze(worker);
	second = web_open();
	ck_assert_int_eq(web_send(&second, "GET /topics/t/5?live=sse", NULL, NULL, 0), 0);
	for (int trips = 0; wire_silent(second.fd, 1); trips++) {
		ck_assert_int_lt(trips, TRIPS_MAX);
		answer_once(worker, gateway);
	}
	before = descriptors_take(gateway);
	clockhold_advance(PATIENCE_MS + 10);
	ck_assert_int_eq(web_ask(&waker, "GET /unknown", NULL, NULL), 404);
	after = descriptors_take(gateway);
	ck_assert_str_eq(after.list, before.list);
	kill(worker, SIGCONT);
	web_close(&first);
	web_close(&second);
	web_close(&waker);
	clockhold_resume();
	session_end();
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("gateway_stalls");
	TCase *stalls = unit_add_case(suite, "stalls", 120);

	tcase_add_test(stalls, new_clients_avoid_a_worker_that_takes_no_connection);
	tcase_add_loop_test(stalls, errors_name_the_worker_and_the_partition, 0, 2);
	tcase_add_test(stalls, a_new_link_stays_open_after_an_answered_poll);
	return broker_main(suite);
}
