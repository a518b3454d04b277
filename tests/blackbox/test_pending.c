/* A reload finds changes that need a restart of the service. */
#include <unistd.h>

#include "tests/kit/admin.h"
#include "tests/kit/session.h"

START_TEST(a_pending_restart_is_shown_until_the_change_is_taken_back)
{
	static const char text[] = "restart pending: workers, [topic t] group, [topics] u\n";
	int manager;

	broker_prepare(&broker, NULL);
	manager = admin_start_unit(&broker);
	admin_run(&broker, "cp broker.ini first; sed -i 's/^workers.*/workers = 3\\nmax_connections = 50/' broker.ini; "
	    "printf 'u = 1\\n[topic t]\\ngroup = 0\\n' >>broker.ini; logbroker reload; logbroker reload");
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

int
main(void)
{
	Suite *suite = suite_create("pending");
	TCase *tests = unit_add_case(suite, "pending", 120);

	tcase_add_test(tests, a_pending_restart_is_shown_until_the_change_is_taken_back);
	tcase_add_test(tests, keys_that_do_not_fit_the_line_are_counted);
	return broker_main(suite);
}
