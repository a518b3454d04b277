/* A reload finds changes that need a restart of the service, or that would harm the next start. */
#include <unistd.h>

#include "tests/kit/admin.h"
#include "tests/kit/session.h"

START_TEST(a_pending_restart_is_shown_until_the_change_is_taken_back)
{
	static const char text[] = "restart pending: workers, [topic t] group, [topics] u\n";
	int manager;

	broker_prepare(&broker, &(struct broker_config){ .log = "visibility = written\n" });
	manager = admin_start_unit(&broker);
	admin_run(&broker, "cp broker.ini first; sed -i 's/^workers.*/workers = 3\\nmax_connections = 50/' broker.ini; "
	    "sed -i '/^t = /a u = 1' broker.ini; printf '[topic t]\\ngroup = 0\\n' >>broker.ini; "
	    "logbroker reload; logbroker reload");
	admin_run(&broker, "echo typo >>broker.ini; ! logbroker reload");
	admin_wait_page(&broker, "/status", text);
	admin_wait_page(&broker, "/status.json", "\"restart_pending\":[\"workers\",\"[topic t] group\",\"[topics] u\"]");
	admin_wait_page(&broker, "/metrics", "\nlogbroker_restart_pending 1\n");
	admin_wait_page(&broker, "/metrics", "\nlogbroker_restart_pending_key{key=\"[topics] u\"} 1\n");
	admin_wait_page(&broker, "/healthz", "ok\n");
	admin_wait_unit(manager, text);
	admin_run(&broker, "cp first broker.ini; logbroker reload");
	admin_wait_page(&broker, "/status.json", "\"restart_pending\":[]");
	admin_wait_page(&broker, "/metrics", "\nlogbroker_restart_pending 0\n");
	session_end();
	close(manager);
}
END_TEST

START_TEST(keys_that_do_not_fit_the_line_are_counted)
{
	broker_start(&broker, NULL);
	admin_run(&broker, "seq -f 'u%0199g = 1' 40 >>broker.ini; logbroker reload >report 2>&1; "
	    "grep -q '38 more; .* by hand, run .kill [1-9][0-9]*., wait' report");
	admin_wait_page(&broker, "/status", "02 and 38 more\n");
	session_end();
}
END_TEST

static void
wait_invalid(void)
{
	admin_wait_page(&broker, "/metrics", "\nlogbroker_config_invalid 1\n");
	admin_wait_page(&broker, "/status.json", "\"config_invalid\":true");
	admin_run(&broker, "until logbroker status | grep '^NOTICE .*broker.ini has an error'; do sleep 0.05; done");
	admin_run(&broker, "logbroker status --check");
}

static void
reload_valid(void)
{
	admin_run(&broker, "logbroker reload; while logbroker status | grep 'has an error'; do sleep 0.05; done");
	admin_wait_page(&broker, "/metrics", "\nlogbroker_config_invalid 0\n");
	admin_wait_page(&broker, "/status.json", "\"config_invalid\":false");
}

static const char *const spoilers[] = {
	"echo typo >>broker.ini; kill -HUP $(logbroker status | sed -n '1s/.*pid \\([0-9]*\\),.*/\\1/p')",
	"echo typo >>broker.ini; ! logbroker reload",
	"rm broker.ini; ! logbroker reload",
	"echo x | logbroker produce -b unix:$PWD/sock t; printf '[topic t]\\nrecord_format = plain\\n' >>broker.ini\n"
	"logsupervisor -t -f broker.ini 2>err || status=$?; test $status = 78; grep 'is plain, but .*/t-[0-9]* are crc32c' err\n"
	"logbroker reload 2>&1 | grep 'is plain, but'",
};

START_TEST(a_failed_reload_is_shown_until_one_succeeds)
{
	broker_start(&broker, NULL);
	admin_run(&broker, "cp broker.ini first");
	admin_run(&broker, spoilers[_i]);
	wait_invalid();
	admin_run(&broker, "cp first broker.ini");
	reload_valid();
	session_end();
}
END_TEST

START_TEST(an_empty_topic_may_change_its_format)
{
	broker_start(&broker, NULL);
	admin_run(&broker, "printf '[topic t]\\nrecord_format = plain\\n' >>broker.ini; logsupervisor -t -f broker.ini");
	reload_valid();
	session_end();
}
END_TEST

START_TEST(an_unknown_name_matches_no_one_and_does_not_stop_the_start)
{
	char rules[128];

	snprintf(rules, sizeof(rules), "allow_read = user:no-such-user\nallow_write = group:no-such-group, user:%u\n", geteuid());
	broker_start(&broker, &(struct broker_config){ .log = rules });
	ck_assert_int_eq(broker_count_log(&broker, "matches no one"), 2);
	wait_invalid();
	admin_run(&broker, "echo x | logbroker produce -b unix:$PWD/sock t\n"
	    "logbroker consume -b unix:$PWD/sock t 2>&1 | grep -i 'denied\\|allow_read'\n"
	    "logsupervisor -t -f broker.ini || status=$?; test $status = 78; ! logbroker reload");
	admin_run(&broker, "sed -i 's/[a-z]*:no-such-[a-z]*/user:1/' broker.ini");
	broker.workers_may_die = true;
	reload_valid();
	session_end();
}
END_TEST

START_TEST(the_lone_gateway_starts_with_an_unknown_name)
{
	broker_start(&broker, NULL);
	admin_run(&broker, "test -x \"$(command -v loggateway)\" || exit 0\n"
	    "printf '[topics]\\nt = 1\\n[log]\\nallow_read = user:no-such-user\\n[gateway]\\nlisten = 127.0.0.1:0\\n' >lone.ini\n"
	    ": >err; loggateway -f lone.ini -b unix:$PWD/sock >>err 2>&1 &\n"
	    "until grep ready err; do kill -0 $!; sleep 0.05; done; kill $!; wait $!; grep 'matches no one' err");
	session_end();
}
END_TEST

START_TEST(root_is_warned_of_another_users_data_dir)
{
	broker_prepare(&broker, NULL);
	admin_run(&broker, "mkdir -p data");
	if (geteuid() != 0 || chown(broker.data_dir, 1, 2) != 0) {
		unit_skip("cannot change owners");
		broker_end(&broker);
		return;
	}
	broker_restart(&broker, NULL);
	ck_assert_int_eq(broker_count_log(&broker, "run: chown -R 1:2 '/"), 1);
	session_end();
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("pending");
	TCase *tests = unit_add_case(suite, "pending", 120);

	tcase_add_test(tests, a_pending_restart_is_shown_until_the_change_is_taken_back);
	tcase_add_test(tests, keys_that_do_not_fit_the_line_are_counted);
	tcase_add_loop_test(tests, a_failed_reload_is_shown_until_one_succeeds, 0, sizeof(spoilers) / sizeof(spoilers[0]));
	tcase_add_test(tests, an_empty_topic_may_change_its_format);
	tcase_add_test(tests, an_unknown_name_matches_no_one_and_does_not_stop_the_start);
	tcase_add_test(tests, the_lone_gateway_starts_with_an_unknown_name);
	tcase_add_test(tests, root_is_warned_of_another_users_data_dir);
	return broker_main(suite);
}
