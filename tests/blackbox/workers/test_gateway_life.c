/* How the supervisor starts, watches and stops loggateway. dev.sh tests --dev, and other_release.sh an upgrade. */
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "tests/kit/admin.h"
#include "tests/kit/clockhold.h"
#include "tests/kit/session.h"

static void
wait_metric(const char *name, double value)
{
	ck_assert(broker_wait_metric(&broker, name, NULL, value, WIRE_DEADLINE_MS));
}

/* Returns the connection on which the answer will come. */
static int
send_append(void)
{
	static const char request[] = "POST /topics/t/0 HTTP/1.1\r\nHost: localhost\r\nContent-Length: 4\r\n\r\na\nb\n";
	int fd = session_connect_gateway();

	ck_assert_int_eq(wire_send(fd, request, strlen(request)), 0);
	return fd;
}

static void
expect_status(int fd, int status)
{
	char answer[1024] = "";

	ck_assert_int_gt(wire_receive(fd, answer, sizeof(answer) - 1, WIRE_DEADLINE_MS), 0);
	ck_assert_msg(strtol(answer + strlen("HTTP/1.1"), NULL, 10) == status, "%s", answer);
	close(fd);
}

START_TEST(a_killed_gateway_is_restarted_with_a_growing_delay)
{
	int fd;

	if (!session_need_gateway())
		return;
	fd = session_open(&(struct broker_config){ .gateway = "" });
	for (int round = 1; round <= 2; round++) {
		expect_status(send_append(), 204);
		wait_metric("logbroker_gateway_records_appended_total", 2 * round);
		ck_assert_int_eq(broker_fd_count_of(broker_gateway(&broker), broker.data_dir), 0);
		ck_assert_int_eq(kill(broker_gateway(&broker), SIGKILL), 0);
		wait_metric("logbroker_gateway_restarts_total", round);
	}
	expect_status(send_append(), 204);
	ck_assert_int_eq(broker_count_log(&broker, "signal 9 (Killed); restarting it in 200 ms"), 1);
	ck_assert_int_eq(wire_high_watermark(fd, "t", 0), 6);
	ck_assert(broker_wait_metric(&broker, "logbroker_gateway_answers_total", "code=\"204\"", 3, WIRE_DEADLINE_MS));
	admin_run(&broker, "logbroker status | grep -q '^gateway  *serving on 127.0.0.1:[0-9]*, pid [0-9]*, 2 restarts'");
	session_close(fd);
}
END_TEST

/* Moves the held clock, and lets the worker and the supervisor run their timers. */
static void
pass_seconds(int fd, int seconds)
{
	clockhold_advance(seconds * 1000);
	for (int turn = 0; turn < 2; turn++) {
		ck_assert_int_ge(wire_high_watermark(fd, "t", 0), 0);
		free(broker_http_poll(&broker, "/readyz", NULL));
	}
}

/* In row 1 the whole machine seems to pause first. */
START_TEST(a_stalled_gateway_is_reported_and_killed)
{
	int fd;

	if (!session_need_gateway())
		return;
	clockhold_stop();
	clockhold_resume();
	fd = session_open(&(struct broker_config){ .gateway = "" });
	expect_status(send_append(), 204);
	broker_freeze(broker_gateway(&broker));
	clockhold_stop();
	if (_i == 1)
		pass_seconds(fd, 60);
	for (int second = 0; second < (_i == 1 ? 3 : 6); second++)
		pass_seconds(fd, 1);
	admin_wait_page(&broker, "/healthz", "gateway: not responding");
	admin_wait_page(&broker, "/readyz", "ready");
	ck_assert_int_eq(broker_count_log(&broker, "killing it"), 0);
	for (int second = 0; second < 6; second++)
		pass_seconds(fd, 1);
	ck_assert_int_eq(broker_count_log(&broker, "the gateway is not responding"), 1);
	clockhold_resume();
	expect_status(send_append(), 204);
	session_close(fd);
}
END_TEST

/* Connects to the gateway's private socket. Its name is the gateway's last argument. */
static int
connect_private(void)
{
	struct sockaddr_un name = { .sun_family = AF_UNIX };
	char path[64], arguments[256] = "", *at;
	int fd = socket(AF_UNIX, SOCK_STREAM, 0);
	socklen_t length = offsetof(struct sockaddr_un, sun_path) + 1;
	FILE *file;

	snprintf(path, sizeof(path), "/proc/%d/cmdline", (int)broker_gateway(&broker));
	file = fopen(path, "re");
	ck_assert_ptr_nonnull(file);
	at = memchr(arguments, '@', fread(arguments, 1, sizeof(arguments) - 1, file));
	fclose(file);
	ck_assert_ptr_nonnull(at);
	length += (socklen_t)snprintf(name.sun_path + 1, sizeof(name.sun_path) - 1, "%s", at + 1);
	ck_assert_int_eq(connect(fd, (struct sockaddr *)&name, length), 0);
	return fd;
}

/* The rule names no user, so the gateway's own connection passes only because it is exempt. */
START_TEST(only_the_gateway_is_exempt_and_it_gets_each_reload)
{
	int fd;

	if (!session_need_gateway())
		return;
	broker_start(&broker, &(struct broker_config){ .gateway = "", .log = "allow_write = 127.0.0.1\n" });
	expect_status(send_append(), 204);
	fd = connect_private();
	ck_assert_int_eq(wire_produce_one(fd, "t", 0, WIRE_WRITTEN, "x", 1, NULL), WIRE_LOST);
	ck_assert_int_eq(broker_count_log(&broker, "on the gateway's private socket"), 1);
	broker.workers_may_die = true;
	admin_run(&broker, "sed -i 's/^allow_write.*/allow_write = none/' broker.ini && logbroker reload >/dev/null");
	expect_status(send_append(), 403);
	wait_metric("logbroker_gateway_restarts_total", 0);
	session_close(fd);
}
END_TEST

/* systemd sends SIGTERM to the workers too. */
START_TEST(the_workers_serve_until_the_gateway_has_stopped)
{
	pid_t gateway;
	int fd;

	if (!session_need_gateway())
		return;
	fd = session_open(&(struct broker_config){ .gateway = "", .broker = "drain_timeout = 1min\n" });
	expect_status(send_append(), 204);
	gateway = broker_gateway(&broker);
	broker_freeze(gateway);
	kill(broker.pid, SIGTERM);
	admin_wait_page(&broker, "/readyz", "stopping");
	kill(broker.workers[0], SIGTERM);
	ck_assert_int_eq(wire_produce_one(fd, "t", 0, WIRE_FORCED, "x", 1, NULL), WIRE_OK);
	ck_assert_int_eq(wire_high_watermark(fd, "t", 0), 3);
	close(fd);
	kill(gateway, SIGCONT);
	ck_assert_int_eq(broker_wait_exit(&broker, BROKER_STOP_MS), 0);
	ck_assert_int_eq(broker_count_log(&broker, "the gateway"), 0);
	broker_end(&broker);
}
END_TEST

START_TEST(a_stop_kills_the_gateway_after_drain_timeout)
{
	if (!session_need_gateway())
		return;
	broker_start(&broker, &(struct broker_config){ .gateway = "", .broker = "drain_timeout = 100ms\n", .in_memory = true });
	broker_freeze(broker_gateway(&broker));
	broker_stop(&broker);
	ck_assert_int_eq(broker_count_log(&broker, "did not stop within drain_timeout"), 1);
	broker_end(&broker);
}
END_TEST

/* broker_wait_exit fails if a process of the broker remains. */
START_TEST(the_gateway_ends_with_a_killed_supervisor)
{
	if (!session_need_gateway())
		return;
	broker_start(&broker, &(struct broker_config){ .gateway = "" });
	expect_status(send_append(), 204);
	kill(broker.pid, SIGKILL);
	ck_assert_int_eq(broker_wait_exit(&broker, BROKER_STOP_MS), 128 + SIGKILL);
	broker_end(&broker);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("gateway_life");
	TCase *life = unit_add_case(suite, "life", 120);

	tcase_add_test(life, a_killed_gateway_is_restarted_with_a_growing_delay);
	tcase_add_loop_test(life, a_stalled_gateway_is_reported_and_killed, 0, 2);
	tcase_add_test(life, only_the_gateway_is_exempt_and_it_gets_each_reload);
	tcase_add_test(life, the_workers_serve_until_the_gateway_has_stopped);
	tcase_add_test(life, a_stop_kills_the_gateway_after_drain_timeout);
	tcase_add_test(life, the_gateway_ends_with_a_killed_supervisor);
	return broker_main(suite);
}
