/* The system calls that the gateway makes for small POSTs. */
#include <signal.h>
#include <unistd.h>

#include "tests/kit/procs.h"
#include "tests/kit/web.h"

enum { POSTS = 200, CLIENTS = 20 };

/* The gateway waits, receives and sends twice. One more receive checks that the broker has not closed the connection. */
enum { CALLS_FOR_A_POST = 7 };

/* Timers and the renewal of the topic's description add less than one call in this time. */
enum { OTHER_CALL_MS = 20, OTHER_CALLS = 20 };

static const char *const requests[] = { "POST /topics/t/0", "POST /topics/t?framing=lines&key_delim=," };

static void
post_record(struct web *web, const char *request)
{
	ck_assert_int_eq(web_ask(web, request, NULL, "key,record"), 204);
}

/* Returns false if the test is skipped. */
static bool
start_session(void)
{
	if (!procs_may_trace()) {
		unit_skip("cannot attach strace");
		return false;
	}
	close(session_open(&(struct broker_config){ .gateway = "", .topics = "t = 1\n", .in_memory = true }));
	return true;
}

START_TEST(a_post_takes_seven_calls)
{
	struct procs_tracer tracer;
	struct web web;
	int64_t began_ms;

	if (!start_session())
		return;
	web = web_open();
	post_record(&web, requests[_i]);
	began_ms = wire_now_ms();
	procs_trace(&tracer, &broker, broker_gateway(&broker), "-e trace=%network,/^epoll_");
	for (int i = 0; i < POSTS; i++)
		post_record(&web, requests[_i]);
	procs_untrace(&tracer);
	ck_assert_int_ge(procs_count_lines(tracer.path, "HTTP/1.1 204", NULL), POSTS - 1);
	ck_assert_int_le(procs_count_lines(tracer.path, "(", NULL),
	    POSTS * CALLS_FOR_A_POST + OTHER_CALLS + (wire_now_ms() - began_ms) / OTHER_CALL_MS);
	web_close(&web);
	session_end();
}
END_TEST

START_TEST(posts_that_arrive_together_share_a_write)
{
	static struct web clients[CLIENTS];
	struct procs_tracer tracer;
	pid_t gateway;

	clockhold_stop();
	if (!start_session())
		return;
	gateway = broker_gateway(&broker);
	for (int i = 0; i < CLIENTS; i++) {
		clients[i] = web_open();
		post_record(&clients[i], requests[0]);
	}
	ck_assert_int_eq(kill(gateway, SIGSTOP), 0);
	procs_trace(&tracer, &broker, gateway, "-s 200 -e trace=sendmsg");
	for (int i = 0; i < CLIENTS; i++)
		ck_assert_int_eq(web_send(&clients[i], requests[0], NULL, "together", 8), 0);
	ck_assert_int_eq(kill(gateway, SIGCONT), 0);
	for (int i = 0; i < CLIENTS; i++) {
		web_expect(&clients[i], 204, NULL);
		web_close(&clients[i]);
	}
	procs_untrace(&tracer);
	ck_assert_int_ge(procs_count_lines(tracer.path, "together", NULL), 1);
	ck_assert_int_le(procs_count_lines(tracer.path, "together", NULL), CLIENTS / 4);
	clockhold_resume();
	session_end();
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("gateway_calls");
	TCase *tests = unit_add_case(suite, "calls", 120);

	tcase_add_loop_test(tests, a_post_takes_seven_calls, 0, sizeof(requests) / sizeof(requests[0]));
	tcase_add_test(tests, posts_that_arrive_together_share_a_write);
	return broker_main(suite);
}
