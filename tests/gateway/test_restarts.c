/* Restarts under a service manager that keeps the listening sockets. Each test has a network namespace, so its ports are free. */
#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "tests/gateway/manager.h"
#include "tests/kit/web.h"
#include "tests/kit/writers.h"

enum { BROKER_PORT = 9092, GATEWAY_PORT = 9094, WRITERS = 6, RESTARTS = 50, PAUSE_US = 2000, KEPT_MS = 200 };

#define BROKER "127.0.0.1:9092"
#define GATEWAY "127.0.0.1:9094"

static struct writer {
	pthread_t thread;
	atomic_long sent;	/* Each of these requests got 204. */
	atomic_int failure;	/* the result of the first request that failed, or 0 */
	long found, stalls;
} writers[WRITERS];
static atomic_bool writing;

/*
 * Odd writers keep their connection. The gateway promises a kept connection 250 ms, and a new one a second. So a lost request is
 * repeated only if the machine has stalled this thread before it could send; the log then shows that it was not stored.
 */
static void *
write_records(void *context)
{
	struct writer *writer = context;
	int number = (int)(writer - writers);
	struct web web = { .fd = -1 };
	char line[WEB_TEXT_BYTES], body[WEB_TEXT_BYTES];
	int64_t last_sent_ms = 0;

	snprintf(line, sizeof(line), "POST /topics/t/%d?ack=%s", number / 2 % 2, number < 2 ? "forced" : "written");
	for (; writing && writer->failure == 0; usleep(PAUSE_US)) {
		int64_t active_ms = last_sent_ms;

		snprintf(body, sizeof(body), "%d %ld", number, (long)writer->sent);
		last_sent_ms = wire_now_ms();
		if (web.fd < 0) {
			active_ms = last_sent_ms;
			web.fd = wire_connect_tcp(GATEWAY_PORT);
		}
		if (web.fd >= 0)
			web_send(&web, line, NULL, body, strlen(body));
		active_ms = wire_now_ms() - active_ms;
		if (web.fd >= 0 && web_receive(&web) == 204)
			writer->sent++;
		else if (web.fd >= 0 && web.status == WIRE_LOST && active_ms > KEPT_MS)
			writer->stalls++;
		else
			writer->failure = web.fd < 0 ? ECONNREFUSED : web.status;
		if (number % 2 == 0 || web.status != 204 || strstr(web.head, "Connection: close") != NULL)
			web_close(&web);
	}
	web_close(&web);
	return NULL;
}

static long
count_acks(int writer)
{
	return writers[writer].failure == 0 ? writers[writer].sent : -1;
}

static void
wait_progress(void)
{
	writers_wait_progress(WRITERS, count_acks, 3, WIRE_DEADLINE_MS);
	for (int i = 0; i < WRITERS; i++)
		ck_assert_msg(writers[i].failure == 0, "a POST of writer %d failed with %d", i, (int)writers[i].failure);
}

/* Each writer uses one partition, so its records are there in order, each once. */
static void
check_record(const char *text)
{
	char *next;
	struct writer *writer = &writers[strtol(text, &next, 10)];

	if (strtol(next, NULL, 10) != writer->found++)
		ck_abort_msg("the record '%s' is doubled or out of order", text);
}

/* Counts the descriptors of the processes that get the sockets, and of the manager, after one request. */
static int
count_descriptors(void)
{
	struct web web = { .fd = wire_connect_tcp(GATEWAY_PORT) };
	int count;

	ck_assert_int_eq(web_ask(&web, "OPTIONS /topics", NULL, NULL), 204);
	count = broker_socket_count(broker.pid) + broker_socket_count(broker_gateway(&broker)) + manager_count_stored();
	web_close(&web);
	return count;
}

START_TEST(no_post_fails_or_is_doubled_in_50_restarts)
{
	long sent = 0, stalls = 0;
	int descriptors, fd;

	if (!manager_begin())
		return;
	manager_configure(BROKER, GATEWAY, "");
	ck_assert_int_eq(manager_start(NULL), 0);
	descriptors = count_descriptors();
	writing = true;
	for (int i = 0; i < WRITERS; i++)
		ck_assert_int_eq(pthread_create(&writers[i].thread, NULL, write_records, &writers[i]), 0);
	for (int round = 0; round < RESTARTS * broker_scale(); round++) {
		wait_progress();
		manager_configure(BROKER, GATEWAY, round % 2 == 0 ? "new = 1\n" : "");
		manager_stop();
		ck_assert_int_eq(manager_start(NULL), 0);
	}
	wait_progress();
	writing = false;
	for (int i = 0; i < WRITERS; i++)
		pthread_join(writers[i].thread, NULL);
	manager_stop();
	ck_assert_int_eq(manager_start(NULL), 0);
	ck_assert_int_eq(count_descriptors(), descriptors);
	fd = wire_connect_tcp(BROKER_PORT);
	writers_visit_log(fd, 0, check_record);
	writers_visit_log(fd, 1, check_record);
	for (int i = 0; i < WRITERS; i++) {
		ck_assert_int_eq(writers[i].found, writers[i].sent);
		sent += writers[i].sent;
		stalls += writers[i].stalls;
	}
	printf("%ld POSTs in %d restarts; the machine stalled %ld\n", sent, RESTARTS * broker_scale(), stalls);
	close(fd);
	manager_stop();
	broker_end(&broker);
}
END_TEST

static bool
is_refused(int port)
{
	int fd = wire_connect_tcp(port);
	bool refused = fd < 0 && errno == ECONNREFUSED;

	close(fd);
	return refused;
}

/* `waiting` is a port on which a client connects during the restart and must be served. `freed` must refuse afterwards. */
static const struct { const char *listen, *gateway; int stored, waiting, freed; } changes[] = {
	{ BROKER, "127.0.0.1:9095, 127.0.0.1:9097", 3, 9095, GATEWAY_PORT },
	{ BROKER, "127.0.0.1:9097, " GATEWAY ", 127.0.0.1:9095", 4, GATEWAY_PORT, 0 },
	{ BROKER, GATEWAY, 2, GATEWAY_PORT, 9095 },
	{ BROKER, "off", 1, 0, GATEWAY_PORT },
	{ "0.0.0.0:9092", "0.0.0.0:9094, 127.0.0.1:9095", 3, 9095, 0 },
	{ "127.0.0.1:0", GATEWAY, 1, GATEWAY_PORT, BROKER_PORT },
	{ "127.0.0.1:9095", GATEWAY, 2, GATEWAY_PORT, BROKER_PORT },
};

START_TEST(an_address_can_be_changed_added_and_removed)
{
	struct web web = { .fd = -1 };

	if (!manager_begin())
		return;
	manager_configure(BROKER, GATEWAY ", 127.0.0.1:9095", "");
	ck_assert_int_eq(manager_start(NULL), 0);
	manager_stop();
	if (changes[_i].waiting != 0)
		web.fd = wire_connect_tcp(changes[_i].waiting);
	manager_configure(changes[_i].listen, changes[_i].gateway, "");
	ck_assert_int_eq(manager_start(NULL), 0);
	ck_assert(changes[_i].freed == 0 || is_refused(changes[_i].freed));
	ck_assert(changes[_i].waiting == 0 || web_ask(&web, "POST /topics/t", NULL, "a") == 204);
	ck_assert_int_eq(manager_count_stored(), changes[_i].stored);
	web_close(&web);
	manager_stop();
	manager_release();
	ck_assert(is_refused(BROKER_PORT) && is_refused(GATEWAY_PORT) && is_refused(9095));
	broker_end(&broker);
}
END_TEST

/* The last row's start finds the data directory locked. */
static const struct { const char *gateway, *rest, *option; int status; } failures[] = {
	{ GATEWAY, "typo\n", NULL, 78 },
	{ GATEWAY, "", "--typo", 64 },
	{ GATEWAY ", unix:/nonexistent/web", "", NULL, 1 },
	{ GATEWAY ", 0.0.0.0:9092", "", NULL, 1 },
	{ GATEWAY, "", NULL, 75 },
};

/* The manager passes the dead sockets again, as systemd may. */
START_TEST(clients_are_refused_while_starts_fail)
{
	char path[2 * BROKER_PATH_BYTES];
	int waiting, lock;

	if (!manager_begin())
		return;
	manager_configure(BROKER, GATEWAY, "");
	ck_assert_int_eq(manager_start(NULL), 0);
	manager_stop();
	waiting = wire_connect_tcp(GATEWAY_PORT);
	ck_assert_int_ge(waiting, 0);
	snprintf(path, sizeof(path), "%s/lock", broker.data_dir);
	lock = open(path, O_RDWR | O_CLOEXEC);
	ck_assert(failures[_i].status != 75 || flock(lock, LOCK_EX) == 0);
	manager_configure(BROKER, failures[_i].gateway, failures[_i].rest);
	for (int i = 0; i < (failures[_i].status == 1 ? 2 : 1); i++) {
		ck_assert_int_eq(manager_start(failures[_i].option), failures[_i].status);
		ck_assert(is_refused(BROKER_PORT) && is_refused(GATEWAY_PORT));
	}
	ck_assert(wire_ended(waiting, WIRE_DEADLINE_MS));
	close(waiting);
	close(lock);
	manager_configure(BROKER, GATEWAY, "");
	ck_assert_int_eq(manager_start(NULL), 0);
	ck_assert_int_eq(manager_count_stored(), 2);
	manager_stop();
	ck_assert(!is_refused(BROKER_PORT) && !is_refused(GATEWAY_PORT));
	broker_end(&broker);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("gateway_restarts");
	TCase *restarts = unit_add_case(suite, "restarts", 300.0 * broker_scale());

	tcase_add_test(restarts, no_post_fails_or_is_doubled_in_50_restarts);
	tcase_add_loop_test(restarts, an_address_can_be_changed_added_and_removed, 0, sizeof(changes) / sizeof(changes[0]));
	tcase_add_loop_test(restarts, clients_are_refused_while_starts_fail, 0, sizeof(failures) / sizeof(failures[0]));
	return broker_main(suite);
}
