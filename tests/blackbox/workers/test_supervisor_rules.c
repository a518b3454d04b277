/* Tests the supervisor with fake workers (supervised.h) that send malformed messages or fail to start. */
#include <check.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/blackbox/workers/supervised.h"
#include "tests/kit/broker.h"
#include "tests/kit/clockhold.h"
#include "tests/kit/unit.h"
#include "tests/kit/wire.h"

static const char bad_messages[] = "usgniIdteExzkfaAhSplPRNDH";

START_TEST(a_malformed_message_costs_the_sender_only)
{
	struct broker broker;
	char bad[8] = { 'b', bad_messages[_i], '\0' };
	pid_t before, other_before, after, other;
	int fd, neighbour;

	start(&broker, &two_workers, "serve");
	fd = connect_to(&broker);
	neighbour = connect_to(&broker);
	ck_assert_int_eq(who_serves(fd, "g0i", &before), 0);
	ck_assert_int_eq(who_serves(neighbour, "g1i", &other_before), 1);
	send_text(fd, bad);
	ck_assert(wire_ended(fd, SOON_MS));
	close(fd);
	ck_assert(metric_becomes(&broker, "logbroker_worker_restarts_total", "worker=\"0\",reason=\"protocol\"", 1));
	ck_assert(broker_wait_log(&broker, "; killing it", SOON_MS));
	ck_assert_int_eq(who_serves(neighbour, "i", &other), 1);
	ck_assert_int_eq(other, other_before);
	ck_assert_int_eq(who_serves(neighbour, "g0i", &after), 0);
	ck_assert_int_ne(after, before);
	close(neighbour);
	stop(&broker);
}
END_TEST

static const struct {
	const char *mode, *reason, *said;
} bad_starts[] = {
	{ "version", "handshake", "restart the service to finish the upgrade; killing it" },
	{ "badhello", "protocol", "malformed HELLO" },
	{ "first", "protocol", "SERVING before START" },
	{ "early", "protocol", "PREPARED before its settings" },
	{ "badprepared", "protocol", "malformed PREPARED" },
	{ "prepared2", "protocol", "a second PREPARED" },
	{ "unstarted", "protocol", "SERVING before START" },
	{ "diepreparing", "exited", "exited (status 5) before it served" },
	{ "dieprepared", "exited", "exited (status 6) before it served" },
	{ "counts", "protocol", "another number of partitions" },
	{ "exit", "exited", "exited (status 1) before it served" },
	{ "kill", "killed", "died (signal 9) before it served" },
	{ "dieopening", "exited", "exited (status 4) before it served" },
	{ "silent", "handshake", "has not sent HELLO within 10 s" },
};

/* The worker's first start fails in one of the ways in bad_starts. The second start succeeds. */
START_TEST(a_bad_start_is_tried_again)
{
	struct broker broker;
	char script[64], labels[64];

	snprintf(script, sizeof(script), "%s serve", bad_starts[_i].mode);
	start(&broker, &one_worker, script);
	ck_assert(broker_wait_log(&broker, bad_starts[_i].said, SOON_MS));
	snprintf(labels, sizeof(labels), "reason=\"%s\"", bad_starts[_i].reason);
	ck_assert(broker_metric(&broker, "logbroker_worker_restarts_total", labels) == 1);
	ck_assert(broker_metric(&broker, "logbroker_worker_restarts_total", NULL) == 1);
	ck_assert(broker_count_log(&broker, "ready: listen=") == 1);
	stop(&broker);
}
END_TEST

START_TEST(D05_a_worker_that_dies_at_every_start)
{
	struct broker broker;
	int status;
	char *body;

	start(&broker, &one_worker, "exit");
	ck_assert(broker_count_log(&broker, "3 times in a row: failing") == 1);
	body = broker_http_get(&broker, "/healthz", &status);
	ck_assert_int_eq(status, 503);
	ck_assert_ptr_nonnull(strstr(body, "worker 0: failing, died "));
	free(body);
	body = broker_http_get(&broker, "/readyz", &status);
	ck_assert_int_eq(status, 200);
	free(body);
	ck_assert(broker_metric(&broker, "logbroker_worker_up", "worker=\"0\"") == 0);
	ck_assert(broker_count_log(&broker, "ready: listen=") == 1);
	stop(&broker);
}
END_TEST

/*
 * The worker's program is missing, is not executable, or has an invalid format. The supervisor logs its path and retries with
 * growing delays. Once the file is restored, the worker starts without a restart of the broker.
 */
static const struct {
	const char *spoil, *why;
} bad_programs[] = {
	{ "rm logworker", "No such file or directory" },
	{ "chmod 0 logworker", "Permission denied" },
	{ "echo spoilt > new && chmod 755 new && mv new logworker", "Exec format error" },
};

START_TEST(D05_a_program_that_cannot_be_executed)
{
	struct broker broker;
	char command[512], said[256], *body;
	pid_t next;
	int fd, neighbour, status;

	use_own_programs();
	start(&broker, &two_workers, "serve");
	fd = connect_to(&broker);
	neighbour = connect_to(&broker);
	ck_assert_int_eq(who_serves(fd, "g1i", NULL), 1);
	ck_assert_int_eq(who_serves(neighbour, "g0i", NULL), 0);
	snprintf(command, sizeof(command), "cp -p '%s/logworker' '%s/kept'", programs, programs);
	ck_assert_int_eq(system(command), 0);
	snprintf(command, sizeof(command), "cd '%s' && %s", programs, bad_programs[_i].spoil);
	ck_assert_int_eq(system(command), 0);
	send_text(fd, "x");
	ck_assert(wire_ended(fd, SOON_MS));
	close(fd);
	ck_assert(broker_wait_log(&broker, "worker 1: exited (status 127) before it served, 3 times in a row: failing", SOON_MS));
	snprintf(said, sizeof(said), "cannot start %s/logworker: %s", programs, bad_programs[_i].why);
	ck_assert_int_ge(broker_count_log(&broker, said), 3);
	ck_assert_int_eq(broker_count_log(&broker, "1 time in a row; next try in 100 ms"), 1);
	ck_assert_int_eq(broker_count_log(&broker, "2 times in a row; next try in 200 ms"), 1);
	ck_assert_int_eq(who_serves(neighbour, "i", NULL), 0);
	body = broker_http_get(&broker, "/healthz", &status);
	ck_assert_int_eq(status, 503);
	ck_assert_int_eq(strncmp(body, "worker 1: failing, died ", 24), 0);
	free(body);
	send_text(neighbour, "g1i");	/* this connection waits for worker 1 */
	snprintf(command, sizeof(command), "mv '%s/kept' '%s/logworker'", programs, programs);
	ck_assert_int_eq(system(command), 0);
	read_identity(neighbour, &status, &next);
	ck_assert_int_eq(status, 1);
	ck_assert(metric_becomes(&broker, "logbroker_worker_up", NULL, 2));
	close(neighbour);
	stop(&broker);
}
END_TEST

/*
 * A worker repeatedly serves and dies. The supervisor restarts it immediately twenty times. After that, it delays the restarts and
 * limits its log messages.
 */
START_TEST(at_once_twenty_times)
{
	struct broker broker;

	clockhold_stop();
	start(&broker, &one_worker, "serve");
	for (int round = 0; round <= 20; round++) {
		int fd = connect_to(&broker);

		send_text(fd, "k");
		ck_assert(wire_ended(fd, SOON_MS));
		close(fd);
	}
	ck_assert(broker_wait_log(&broker, "too often", SOON_MS));
	ck_assert_int_eq(broker_count_log(&broker, ", restarting"), 20);
	ck_assert(metric_becomes(&broker, "logbroker_connections", NULL, 0));
	stop(&broker);
}
END_TEST

/* If the supervisor cannot send a worker its settings, it logs the error and counts a failed start. It does not retry silently. */
START_TEST(settings_that_cannot_be_sent)
{
	struct broker_config config = one_worker;
	struct broker broker;
	char options[2048];
	size_t used;

	if (!broker_have_strace()) {
		unit_skip("no strace");
		return;
	}
	/* Make every open of /proc/self/fd/N fail, so that no board can be opened for reading, whichever descriptor it has. */
	used = (size_t)snprintf(options, sizeof(options), "-e trace=openat -e inject=openat:error=EACCES");
	for (int i = 3; i < 40; i++)
		used += (size_t)snprintf(options + used, sizeof(options) - used, " -P /proc/self/fd/%d", i);
	config.strace = options;
	start(&broker, &config, "serve");
	ck_assert_int_ge(broker_count_log(&broker, "cannot be sent its settings: Permission denied; killing it"), 3);
	ck_assert(broker_metric(&broker, "logbroker_worker_restarts_total", "reason=\"spawn\"") >= 3);
	stop(&broker);
}
END_TEST

START_TEST(a_worker_that_shuts_its_channel_down_is_killed)
{
	struct broker broker;
	pid_t pid, next;
	int fd;

	start(&broker, &one_worker, "serve");
	fd = connect_to(&broker);
	who_serves(fd, "i", &pid);
	send_text(fd, "c");
	ck_assert(broker_wait_log(&broker, "has shut down its channel", SOON_MS));
	ck_assert(broker_wait_gone(pid, SOON_MS));
	close(fd);
	fd = connect_to(&broker);
	who_serves(fd, "i", &next);
	ck_assert_int_ne(pid, next);
	close(fd);
	stop(&broker);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("supervisor: rules");
	TCase *tcase = unit_add_case(suite, "supervisor", 120);

	tcase_add_unchecked_fixture(tcase, install_programs, remove_programs);
	tcase_add_loop_test(tcase, a_malformed_message_costs_the_sender_only, 0, (int)sizeof(bad_messages) - 1);
	tcase_add_loop_test(tcase, a_bad_start_is_tried_again, 0, (int)(sizeof(bad_starts) / sizeof(bad_starts[0])));
	tcase_add_test(tcase, D05_a_worker_that_dies_at_every_start);
	tcase_add_loop_test(tcase, D05_a_program_that_cannot_be_executed, 0,
	    (int)(sizeof(bad_programs) / sizeof(bad_programs[0])));
	tcase_add_test(tcase, at_once_twenty_times);
	tcase_add_test(tcase, settings_that_cannot_be_sent);
	tcase_add_test(tcase, a_worker_that_shuts_its_channel_down_is_killed);
	return broker_main(suite);
}
