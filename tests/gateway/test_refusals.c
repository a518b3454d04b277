/* A gateway at its limits leaves room for writers, and the reports show the limit. */
#include <signal.h>
#include <stdlib.h>
#include <sys/resource.h>

#include "tests/gateway/topic_kit.h"
#include "tests/kit/admin.h"

#define REFUSED "logbroker_gateway_connections_refused_total"

static const char *const follow[] = { "GET /topics/t/0?live=sse", "GET /topics/t/records?live=long-poll&offset=now" };
static const struct { int connections, followers; } shares[] = { { 5, 4 }, { 10, 9 }, { 30, 27 } };

static void
start_with(const char *keys)
{
	broker_start(&broker, &(struct broker_config){ .gateway = "", .broker = keys, .in_memory = true });
}

static void
await_count(const char *metric)
{
	ck_assert_msg(broker_wait_metric_least(&broker, metric, NULL, 1, WIRE_DEADLINE_MS), "%s does not count", metric);
}

/* The refused followers keep their sockets open. */
START_TEST(followers_leave_a_tenth_of_the_connections)
{
	enum { SURPLUS = 4 };
	static struct web webs[40];
	int limit = shares[_i].followers;

	start_with(format_text("max_connections = %d\n", shares[_i].connections));
	for (int i = 0; i < limit; i++)
		webs[i] = web_require_stream(follow[0], NULL);
	for (int i = limit; i < limit + SURPLUS; i++) {
		webs[i] = web_open();
		ck_assert_int_eq(web_ask(&webs[i], follow[(i - limit) % 2], NULL, NULL), 503);
		expect_text(webs[i].head, "Connection: close");
		expect_text((char *)webs[i].body.data, "too many followers");
	}
	web = web_open();
	ck_assert_int_eq(web_ask(&web, "POST /topics/t/0", NULL, "a"), 204);
	ck_assert_int_eq(web_ask(&web, "GET /topics/t/0", NULL, NULL), 200);
	session_settle(REFUSED, NULL, SURPLUS);
	admin_wait_page(&broker, "/status", "read; 4 refused\n");
	admin_wait_page(&broker, "/status", "the gateway refuses new followers");
	web_close(&webs[0]);
	session_settle("logbroker_gateway_followers", NULL, limit - 1);
	webs[0] = web_require_stream(follow[0], NULL);
	for (int i = 0; i < limit + SURPLUS; i++)
		web_close(&webs[i]);
	end_test();
}
END_TEST

/* Half of so few descriptors are for the connections to the broker. */
START_TEST(followers_leave_a_tenth_of_the_descriptors)
{
	enum { FILES = 100, LIMIT = 45 };
	static struct web webs[LIMIT];
	struct run alone = { 0 };

	start_filled(&three);
	ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &(struct rlimit){ FILES, FILES }), 0);
	start_alone(&alone, "");
	for (int i = 0; i < LIMIT; i++)
		webs[i] = web_require_stream(follow[0], NULL);
	web_expect_answer(follow[0], NULL, NULL, 503, "nine tenths of the limit on open files");
	append_text(0, "a");
	for (int i = 0; i < LIMIT; i++)
		web_close(&webs[i]);
	stop_alone(&alone);
	end_test();
}
END_TEST

START_TEST(each_client_above_max_connections_is_counted)
{
	start_with("max_connections = 1\n");
	web = web_open();
	for (int i = 1; i <= 2; i++) {
		web_expect_answer("POST /topics/t/0", NULL, "a", 503, "max_connections");
		session_settle(REFUSED, NULL, i);
		session_settle("logbroker_gateway_connections", NULL, 1);
	}
	end_test();
}
END_TEST

START_TEST(a_stalled_request_is_counted)
{
	start_with("request_timeout = 1s\n");
	web = web_open();
	ck_assert_int_eq(web_ask(&web, "POST /topics/t/0", "Content-Length: 9\r\n", "a"), 408);
	await_count("logbroker_gateway_connections_timed_out_total");
	end_test();
}
END_TEST

START_TEST(a_lack_of_descriptors_is_counted)
{
	struct rlimit files;

	start_with(NULL);
	await_count("logbroker_gateway_up");
	ck_assert_int_eq(prlimit(broker_gateway(&broker), RLIMIT_NOFILE, NULL, &files), 0);
	ck_assert_int_eq(prlimit(broker_gateway(&broker), RLIMIT_NOFILE, &(struct rlimit){ 3, files.rlim_max }, NULL), 0);
	web = web_open();
	await_count("logbroker_gateway_accept_pauses_total");
	ck_assert_int_eq(prlimit(broker_gateway(&broker), RLIMIT_NOFILE, &files, NULL), 0);
	end_test();
}
END_TEST

START_TEST(a_lack_of_memory_is_counted)
{
	static char body[15 * MIB];
	struct web webs[3];

	broker_start(&broker, &(struct broker_config){ .gateway = "buffer_bytes = 64M\n", .in_memory = true });
	for (int i = 0; i < 3; i++) {
		webs[i] = web_open();
		web_send(&webs[i], "POST /topics/t/0", "Content-Length: 16000000\r\n", body, sizeof(body));
	}
	await_count("logbroker_gateway_memory_short_seconds_total");
	for (int i = 0; i < 3; i++)
		web_close(&webs[i]);
	session_end();
}
END_TEST

START_TEST(processor_time_agrees_with_the_kernel_and_survives_a_restart)
{
	enum { BUSY_MS = 100, ROUNDING_MS = 21 };
	const char *metric = _i == 0 ? "logbroker_gateway_cpu_seconds_total" : "logbroker_worker_cpu_seconds_total";
	double seconds;
	pid_t pid;

	start_with(NULL);
	await_count("logbroker_gateway_up");
	pid = _i == 0 ? broker_gateway(&broker) : broker.workers[0];
	web = web_open();
	while (broker_cpu_ms(pid) < BUSY_MS)
		ck_assert_int_eq(web_ask(&web, "POST /topics/t/0", NULL, "a"), 204);
	ck_assert_double_gt(broker_metric(&broker, "logbroker_supervisor_cpu_seconds_total", NULL), 0);
	seconds = broker_metric(&broker, metric, NULL);
	ck_assert_double_ge(seconds * 1000, BUSY_MS - ROUNDING_MS);
	ck_assert_double_le(seconds * 1000, (double)broker_cpu_ms(pid) + ROUNDING_MS);
	broker.workers_may_die = true;
	ck_assert_int_eq(kill(pid, SIGKILL), 0);
	await_count(_i == 0 ? "logbroker_gateway_restarts_total" : "logbroker_worker_restarts_total");
	await_count(_i == 0 ? "logbroker_gateway_up" : "logbroker_worker_up");
	ck_assert_double_ge(broker_metric(&broker, metric, NULL), seconds);
	end_test();
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("gateway_refusals");
	TCase *tests = unit_add_case(suite, "refusals", 120);

	tcase_add_loop_test(tests, followers_leave_a_tenth_of_the_connections, 0, sizeof(shares) / sizeof(shares[0]));
	tcase_add_test(tests, followers_leave_a_tenth_of_the_descriptors);
	tcase_add_test(tests, each_client_above_max_connections_is_counted);
	tcase_add_test(tests, a_stalled_request_is_counted);
	tcase_add_test(tests, a_lack_of_descriptors_is_counted);
	tcase_add_test(tests, a_lack_of_memory_is_counted);
	tcase_add_loop_test(tests, processor_time_agrees_with_the_kernel_and_survives_a_restart, 0, 2);
	return broker_main(suite);
}
