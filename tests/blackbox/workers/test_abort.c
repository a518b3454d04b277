/* SIGABRT from systemd's watchdog, and from a worker itself. */
#include <signal.h>
#include <sys/resource.h>
#include <unistd.h>

#include "tests/kit/admin.h"
#include "tests/kit/session.h"

/* Returns a connection that has written one record, which is not flushed. */
static int
start_broker(void)
{
	int fd;

	ck_assert_int_eq(setrlimit(RLIMIT_CORE, &(struct rlimit){ 0, 0 }), 0);
	fd = session_open(&(struct broker_config){ .log = "visibility = written\nflush_interval = off\n",
	    .environment = admin_stall_environment() });
	ck_assert_int_eq(wire_produce_one(fd, "t", 0, WIRE_WRITTEN, "x", 1, NULL), WIRE_OK);
	return fd;
}

START_TEST(workers_flush_and_exit_when_the_watchdog_fires)
{
	close(start_broker());
	broker_freeze(broker.pid);
	kill(broker.pid, SIGABRT);
	kill(broker.workers[0], SIGABRT);
	ck_assert(broker_wait_gone(broker.workers[0], ADMIN_WAIT_MS));
	/* The clean-stop marker lists only partitions that are flushed to their end. */
	admin_run(&broker, "grep -qa t-0 data/worker-0.stopped");
	kill(broker.pid, SIGCONT);
	ck_assert_int_eq(broker_wait_exit(&broker, ADMIN_WAIT_MS), 128 + SIGABRT);
	broker_end(&broker);
}
END_TEST

static const char *const aborts[] = { "touch write.abort", "touch flush.abort" };

START_TEST(abort_in_the_loop_or_in_a_job_is_a_crash)
{
	int fd = start_broker();

	admin_run(&broker, aborts[_i]);
	ck_assert_int_eq(wire_produce_one(fd, "t", 0, WIRE_FORCED, "x", 1, NULL), WIRE_LOST);
	ck_assert(broker_wait_log(&broker, "died (signal 6), restarting", ADMIN_WAIT_MS));
	close(fd);
	admin_run(&broker, "rm ./*.abort");
	admin_wait_page(&broker, "/healthz", "ok\n");
	broker.workers_may_die = true;
	session_end();
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("abort");
	TCase *tests = unit_add_case(suite, "abort", 120);

	tcase_add_test(tests, workers_flush_and_exit_when_the_watchdog_fires);
	tcase_add_loop_test(tests, abort_in_the_loop_or_in_a_job_is_a_crash, 0, sizeof(aborts) / sizeof(aborts[0]));
	return broker_main(suite);
}
