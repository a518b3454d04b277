/* The tool and the library work with one right, and report a refusal without retrying. */
#include <string.h>

#include "client/lib/logbroker.h"
#include "tests/kit/admin.h"
#include "tests/kit/runtool.h"
#include "tests/kit/session.h"

static char address[32];

static const struct {
	const char *command;
	int code;
} commands[] = {
	{ "topics", 0 },
	{ "produce write", 0 },
	{ "produce -a none write", 0 },
	{ "bench produce write -n 10 -a none", 0 },
	{ "consume read --since 1h", 0 },
	{ "produce --retry read", 3 },
	{ "produce -a none read", 3 },
	{ "produce --retry neither", 3 },
	{ "bench produce read -n 10 -a none", 3 },
	{ "bench fetch write -n 10", 3 },
	{ "consume write", 3 },
	{ "consume write --since 1h", 3 },
	{ "follow write", 3 },
	{ "follow neither", 3 },
};

static void
start_broker(void)
{
	broker_start(&broker, &(struct broker_config){ .topics = "read = 2\nwrite = 1\nneither = 1\n",
	    .log = "allow_read = none\nallow_write = none\n",
	    .sections = "[topic read]\nallow_read = all\n[topic write]\nallow_write = all\n" });
	snprintf(address, sizeof(address), "127.0.0.1:%d", broker.port);
}

static bool
names_refusal_once(const char *text)
{
	const char *first = strstr(text, "ACCESS_DENIED");

	return first != NULL && strstr(first + 1, "ACCESS_DENIED") == NULL;
}

START_TEST(each_verb_works_with_its_right_and_names_a_refusal)
{
	struct run run = { 0 };

	for (size_t i = 0; i < sizeof(commands) / sizeof(commands[0]); i++) {
		run_tool(&run, address, commands[i].command, "x\ny\nz\n", 6);
		ck_assert_msg(run.code == commands[i].code && (run.code == 0 || names_refusal_once(run.err)),
		    "%s: exit code %d: %s", commands[i].command, run.code, run.err);
	}
	run_free(&run);
}
END_TEST

static void
note_outcome(void *code, const struct lb_receipt *receipt, const struct lb_error *error)
{
	(void)receipt;
	*(int *)code = error != NULL ? error->code : LB_OK;
}

static int
send_record(struct lb_threaded *producer)
{
	int code = LB_TIMED_OUT;

	ck_assert_int_eq(lb_threaded_send(producer, NULL, 0, "x", 1, ADMIN_WAIT_MS, note_outcome, &code, NULL), LB_OK);
	ck_assert_int_eq(lb_threaded_flush(producer, ADMIN_WAIT_MS / 2, NULL), LB_OK);
	return code;
}

START_TEST(a_threaded_producer_does_not_wait_for_a_refused_topic)
{
	struct lb_threaded *producer;

	ck_assert_int_eq(lb_threaded_open(&producer, address, "neither", NULL, NULL), LB_OK);
	ck_assert_int_eq(send_record(producer), LB_ACCESS_DENIED);
	lb_threaded_free(producer);
}
END_TEST

static bool
is_refused(void *producer)
{
	return send_record(producer) == LB_ACCESS_DENIED;
}

START_TEST(a_producer_with_ack_none_notices_that_it_lost_its_right)
{
	struct lb_producer_options options = lb_producer_defaults();
	struct lb_threaded *producer;

	options.ack = LB_ACK_NONE;
	broker.workers_may_die = true;
	ck_assert_int_eq(lb_threaded_open(&producer, address, "write", &options, NULL), LB_OK);
	ck_assert_int_eq(send_record(producer), LB_OK);
	admin_run(&broker, "sed -i 's/= all$/= none/' broker.ini; logbroker reload");
	ck_assert(broker_wait(is_refused, producer, ADMIN_WAIT_MS));
	lb_threaded_free(producer);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("access_clients");
	TCase *tests = unit_add_case(suite, "access_clients", 120);

	tcase_add_checked_fixture(tests, start_broker, session_end);
	tcase_add_test(tests, each_verb_works_with_its_right_and_names_a_refusal);
	tcase_add_test(tests, a_threaded_producer_does_not_wait_for_a_refused_topic);
	tcase_add_test(tests, a_producer_with_ack_none_notices_that_it_lost_its_right);
	return broker_main(suite);
}
