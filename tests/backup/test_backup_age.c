/* The broker's side of the continuous backup: POST /backup, and max_backup_age. unit/test_pages.c has the texts of each state. */
#include "tests/kit/admin.h"
#include "tests/kit/web.h"

static void
expect_answer(const char *line, int status, const char *text)
{
	struct web web = { .fd = wire_connect_unix(broker.control_path) };

	ck_assert_int_eq(web_send(&web, line, "Accept: application/json\r\n", NULL, 0), 0);
	web_expect(&web, status, text);
	web_close(&web);
}

START_TEST(a_backup_that_never_ran_fails_the_check_but_the_broker_serves)
{
	broker_start(&broker, &(struct broker_config){ .broker = "max_backup_age = 1s\n" });
	admin_wait_page(&broker, "/status.json", "\"age_known\":false,\"max_age_seconds\":1.000000,\"overdue\":true");
	admin_run(&broker, "logbroker status >status; grep '^backup  *no report' status; grep '^NOTICE.*max_backup_age' status");
	admin_run(&broker, "logbroker status --check >out || status=$?; test $status = 3; grep 'max_backup_age = off' out");
	admin_run(&broker, "logbroker status --serving");
	admin_wait_page(&broker, "/healthz", "ok\n");
	session_end();
}
END_TEST

/* session_end fails if a worker was replaced. */
START_TEST(a_reload_sets_and_removes_the_limit_and_keeps_the_age)
{
	broker_start(&broker, NULL);
	expect_answer("POST /backup?age_ms=2592000000&from_a_later_release=x", 200, "{\"done\":true}");
	admin_run(&broker, "sed -i '/^.broker/a max_backup_age = 1d' broker.ini; logbroker reload >report 2>&1; "
	    "grep -F 'max_backup_age: auto -> 1d (applied)' report");
	admin_wait_page(&broker, "/status.json", "\"max_age_seconds\":86400.000000,\"overdue\":true");
	admin_run(&broker, "sed -i '/max_backup_age/s/1d/off/' broker.ini; logbroker reload");
	admin_wait_page(&broker, "/status.json", "\"max_age_seconds\":null,\"overdue\":false");
	admin_wait_page(&broker, "/status", "30d 0h old");
	session_end();
}
END_TEST

START_TEST(the_progress_of_a_large_copy_lasts_until_the_next_report)
{
	broker_start(&broker, NULL);
	expect_answer("POST /backup?copied_bytes=5368709120&total_bytes=2199023255552", 200, NULL);
	admin_wait_page(&broker, "/status", "not complete yet; copied 5.0 GiB of 2.0 TiB");
	expect_answer("POST /backup", 200, NULL);
	admin_wait_page(&broker, "/status", "not complete yet; last report");
	session_end();
}
END_TEST

START_TEST(each_report_replaces_the_problems_and_the_broker_stays_healthy)
{
	broker_start(&broker, NULL);
	expect_answer("POST /backup?age_ms=0&problems=unreadable,unreachable,unreadable", 200, NULL);
	admin_wait_page(&broker, "/status.json", "\"},{\"name\":\"unreadable\",\"late\":false,");
	admin_run(&broker, "logbroker status >status; grep '^NOTICE       the backup is late: .*unreachable' status; "
	    "test $(grep -c '^NOTICE       the backup is doubtful: ' status) = 1");
	admin_run(&broker, "logbroker status --check");
	expect_answer("POST /backup?problems=rival", 200, NULL);
	admin_wait_page(&broker, "/metrics", "{name=\"rival\"} 1");
	admin_wait_page(&broker, "/metrics", "{name=\"unreadable\"} 0");
	expect_answer("POST /backup", 200, NULL);
	admin_wait_page(&broker, "/status.json", "\"problems\":[]");
	session_end();
}
END_TEST

START_TEST(unknown_problems_are_ignored)
{
	broker_start(&broker, NULL);
	expect_answer("POST /backup?problems=,stop,stopped_again,RIVAL,,%3Cb%3E", 200, NULL);
	admin_wait_page(&broker, "/status.json", "\"problems\":[]");
	expect_answer("POST /backup?problems=from_a_later_release%2Cbehind", 200, NULL);
	admin_wait_page(&broker, "/status.json", "\"problems\":[{\"name\":\"behind\",");
	expect_answer("POST /backup?problems=", 200, NULL);
	admin_wait_page(&broker, "/status.json", "\"problems\":[]");
	session_end();
}
END_TEST

START_TEST(a_refused_report_changes_nothing)
{
	static const char *const refusals[][2] = {
		{ "POST /backup?age_ms=", "age_ms must" },
		{ "POST /backup?age_ms=-1", "age_ms must" },
		{ "POST /backup?age_ms=10s", "age_ms must" },
		{ "POST /backup?age_ms=9223372036854775807", "age_ms must" },
		{ "POST /backup?age_ms=000000000000000000000000000001", "age_ms must" },
		{ "POST /backup?age_ms=1&every_ms=3153600000000", "every_ms must" },
		{ "POST /backup?age_ms=1&copied_bytes=x&total_bytes=1", "copied_bytes must" },
		{ "POST /backup?copied_bytes=1&total_bytes=9223372036854775808", "total_bytes must" },
		{ "POST /backup?copied_bytes=2&total_bytes=1", "needs a total_bytes" },
		{ "POST /backup?copied_bytes=0", "needs a total_bytes" },
	};
	struct web status_port = { 0 };

	broker_start(&broker, NULL);
	for (size_t i = 0; i < sizeof(refusals) / sizeof(refusals[0]); i++)
		expect_answer(refusals[i][0], 400, refusals[i][1]);
	expect_answer("GET /backup?age_ms=1", 405, NULL);
	status_port.fd = wire_connect_tcp(broker.http_port);
	ck_assert_int_ge(web_ask(&status_port, "POST /backup?age_ms=1", NULL, NULL), 400);
	web_close(&status_port);
	admin_wait_page(&broker, "/status.json", "\"backup\":null");
	session_end();
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("backup_age");
	TCase *tests = unit_add_case(suite, "backup_age", 120);

	tcase_add_test(tests, a_backup_that_never_ran_fails_the_check_but_the_broker_serves);
	tcase_add_test(tests, a_reload_sets_and_removes_the_limit_and_keeps_the_age);
	tcase_add_test(tests, the_progress_of_a_large_copy_lasts_until_the_next_report);
	tcase_add_test(tests, each_report_replaces_the_problems_and_the_broker_stays_healthy);
	tcase_add_test(tests, unknown_problems_are_ignored);
	tcase_add_test(tests, a_refused_report_changes_nothing);
	return broker_main(suite);
}
