/* Access rules on the wire. */
#include <arpa/inet.h>
#include <sched.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/kit/admin.h"
#include "tests/kit/session.h"

enum { FIND = 4, GAP = 6, DENIED = 7 };

/* On a Unix socket, the test appends its user or group ID to `own`. */
static const struct {
	int family;
	const char *own, *others;
} peers[] = {
	{ AF_UNIX, "user:", "user:4000000 0.0.0.0/0 ::/0" },
	{ AF_UNIX, "group:", "group:4000000" },
	{ AF_INET, "127.0.0.0/8", "127.0.0.2 ::/0 user:0 group:0" },
	{ AF_INET, "::ffff:127.0.0.1", "none" },
	{ AF_INET6, "::1", "::2/127 0.0.0.0/0" },
};

static const struct topic_row {
	const char *name;
	int read, write, describe;
} topics[] = {
	{ "both", WIRE_OK, WIRE_OK, WIRE_OK },
	{ "read", WIRE_OK, DENIED, WIRE_OK },
	{ "write", DENIED, WIRE_OK, WIRE_OK },
	{ "neither", DENIED, DENIED, DENIED },
};

static int refusals;

static bool
has_ipv6(void)
{
	struct sockaddr_in6 address = { .sin6_family = AF_INET6, .sin6_addr = in6addr_loopback };
	int fd = socket(AF_INET6, SOCK_STREAM, 0), result = bind(fd, (struct sockaddr *)&address, sizeof(address));

	close(fd);
	return result == 0;
}

static int
connect_ipv6(void)
{
	char *log = broker_copy_log(&broker);
	struct sockaddr_in6 address = { .sin6_family = AF_INET6, .sin6_addr = in6addr_loopback };
	int fd = socket(AF_INET6, SOCK_STREAM, 0);

	address.sin6_port = htons((uint16_t)strtol(strstr(log, "[::1]:") + 6, NULL, 10));
	free(log);
	ck_assert_int_eq(connect(fd, (struct sockaddr *)&address, sizeof(address)), 0);
	return fd;
}

static int
open_as_peer(int family, const char *entry, const char *others)
{
	static char sections[512];
	char own[32];

	snprintf(own, sizeof(own), "%s", entry);
	if (family == AF_UNIX)
		snprintf(own, sizeof(own), "%s%u", entry, *entry == 'u' ? geteuid() : getegid());
	snprintf(sections, sizeof(sections), "[log]\nallow_read = %s\nallow_write = %s\n[topic both]\nallow_write = ::9, %s\n"
	    "[topic write]\nallow_read = %s\nallow_write = all\n[topic neither]\nallow_read = %s\n",
	    own, others, own, others, others);
	broker_start(&broker, &(struct broker_config){ .topics = "both = 2\nread = 2\nwrite = 2\nneither = 2\n", .workers = 2,
	    .sections = sections, .broker = family == AF_INET6 ? "listen = 127.0.0.1:0, [::1]:0\n" : NULL });
	return family == AF_UNIX ? wire_connect_unix(broker.unix_path) : family == AF_INET ? session_connect() : connect_ipv6();
}

static void
expect_answer(int fd, struct wire_bytes *request, int code)
{
	ck_assert_int_eq(wire_ask(fd, request, NULL), code);
	wire_bytes_free(request);
	refusals += code == DENIED;
}

static void
try_each_request(int fd, const struct topic_row *topic, int32_t partition)
{
	struct wire_bytes request = { 0 };

	wire_produce_one(fd, topic->name, partition, WIRE_NONE, "x", 1, NULL);
	refusals += topic->write == DENIED;
	for (int ack = WIRE_WRITTEN; ack <= WIRE_FORCED; ack++) {
		wire_put_produce_one(&request, 1, topic->name, partition, ack, "x", 1);
		expect_answer(fd, &request, topic->write);
	}
	wire_put_fetch_v1(&request, 2, topic->name, partition, 0, 100);
	expect_answer(fd, &request, topic->read);
	wire_put_fetch(&request, 3, topic->name, partition, 0, 100, 1, 1);
	expect_answer(fd, &request, topic->read);
	for (int key = FIND; key <= (broker_is_serve() ? FIND : GAP); key += GAP - FIND) {
		wire_begin(&request, (int16_t)key, 1, 4);
		wire_put_name(&request, topic->name);
		wire_put_i32(&request, partition);
		wire_put_i64(&request, 0);
		wire_end(&request, 0);
		expect_answer(fd, &request, topic->read);
	}
	if (!broker_is_serve()) {
		wire_put_report(&request, 7, topic->name, partition, 0, "job");
		expect_answer(fd, &request, topic->read);
	}
	wire_put_times(&request, 6, topic->name, partition, 0, 1);
	expect_answer(fd, &request, topic->read);
	for (int version = 1; version <= 3; version++) {
		wire_put_metadata(&request, 5, version, topic->name);
		expect_answer(fd, &request, topic->describe);
	}
}

START_TEST(each_request_needs_its_right_in_each_worker)
{
	struct wire_topics listed;
	int fd;

	if (peers[_i].family == AF_INET6 && !has_ipv6()) {
		unit_skip("no IPv6");
		return;
	}
	fd = open_as_peer(peers[_i].family, peers[_i].own, peers[_i].others);
	for (size_t i = 0; i < sizeof(topics) / sizeof(topics[0]); i++)
		for (int32_t partition = 0; partition < 2; partition++)
			try_each_request(fd, &topics[i], partition);
	ck_assert_int_eq(wire_metadata(fd, 2, NULL, &listed), WIRE_OK);
	ck_assert_int_eq(listed.topic_count, 3);
	for (size_t i = 0; i < listed.count; i++)
		ck_assert_int_eq(listed.list[i].high_watermark, strcmp(listed.list[i].topic, "read") == 0 ? 0 : 3);
	wire_topics_free(&listed);
	if (!broker_is_serve()) {
		ck_assert(broker_wait_metric(&broker, "logbroker_access_denied_total", NULL, refusals, ADMIN_WAIT_MS));
		ck_assert(broker_wait_metric_least(&broker, "logbroker_connection_handoffs_total", NULL, 4, ADMIN_WAIT_MS));
	}
	ck_assert_int_ge(broker_count_log(&broker, "is not in allow_write of topic 'read'"), 1);
	session_close(fd);
}
END_TEST

START_TEST(a_reload_ends_only_the_held_fetch_that_lost_its_right)
{
	int tcp = session_open(NULL), fds[2] = { tcp, wire_connect_unix(broker.unix_path) }, writer = session_connect();
	struct wire_bytes request = { 0 };

	broker.workers_may_die = true;
	for (int i = 0; i < 2; i++) {
		wire_put_fetch(&request, 1, "t", 0, 0, 100, 60000, 1);
		session_send(fds[i], &request);
	}
	ck_assert(broker_wait_metric(&broker, "logbroker_fetch_held", NULL, 2, ADMIN_WAIT_MS));
	admin_run(&broker, "printf '[topic t]\\nallow_read = 127.0.0.1\\n' >>broker.ini; logbroker reload >out; "
	    "grep 'allow_read: all -> 127.0.0.1' out");
	ck_assert_int_eq(wire_expect(fds[1], 1), DENIED);
	ck_assert_int_eq(wire_produce_one(writer, "t", 0, WIRE_WRITTEN, "x", 1, NULL), WIRE_OK);
	ck_assert_int_eq(wire_expect(tcp, 1), WIRE_OK);
	session_disconnect(fds, 2);
	session_close(writer);
}
END_TEST

START_TEST(an_open_connection_follows_each_valid_reload)
{
	static const struct {
		const char *command;
		int code;
	} steps[] = {
		{ "sed -i '/^allow/ s/1$/2/' broker.ini; logbroker reload", DENIED },
		{ "sed -i '/^allow/ s/2$/1 user:no-such-user/' broker.ini; ! logbroker reload", DENIED },
		{ "sed -i '/^allow/ s/=.*/= all/' broker.ini; logbroker reload", WIRE_OK },
	};
	int fd = session_open(&(struct broker_config){ .topics = "t = 2\n", .log = "allow_write = ::1 127.0.0.1\n" });

	broker.workers_may_die = true;
	for (size_t i = 0; i < sizeof(steps) / sizeof(steps[0]); i++) {
		admin_run(&broker, steps[i].command);
		for (int32_t partition = 0; partition < 2; partition++)
			ck_assert_int_eq(wire_produce_one(fd, "t", partition, WIRE_WRITTEN, "x", 1, NULL), steps[i].code);
	}
	session_close(fd);
}
END_TEST

#define EXPOSED "listen = 0.0.0.0:0, 0.0.0.0:0\nhttp = off\n"

static const struct {
	struct broker_config config;
	int warnings;
} exposures[] = {
	{ { .broker = "listen = 127.0.0.1:0\nhttp = off\n" }, 0 },
	{ { .broker = EXPOSED }, 1 },
	{ { .broker = EXPOSED, .log = "allow_write = all\n" }, 0 },
	{ { .broker = EXPOSED, .log = "allow_read = none\n" }, 1 },
	{ { .broker = EXPOSED, .sections = "[topic t]\nallow_write = none\n" }, 0 },
	{ { .broker = EXPOSED, .sections = "[topic t]\nallow_write = none\n", .topics = "t = 1\nu = 1\n" }, 1 },
};

START_TEST(listening_beyond_loopback_without_rules_gives_one_warning)
{
	if (strcmp(exposures[_i].config.broker, EXPOSED) == 0 && (!procs_may_mount() || unshare(CLONE_NEWNET) != 0)) {
		unit_skip("no network namespace");
		return;
	}
	broker_start(&broker, &exposures[_i].config);
	ck_assert_int_eq(broker_count_log(&broker, "without access rules"), exposures[_i].warnings);
	session_end();
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("access");
	TCase *tests = unit_add_case(suite, "access", 120);

	tcase_add_loop_test(tests, each_request_needs_its_right_in_each_worker, 0, sizeof(peers) / sizeof(peers[0]));
	tcase_add_test(tests, a_reload_ends_only_the_held_fetch_that_lost_its_right);
	tcase_add_test(tests, an_open_connection_follows_each_valid_reload);
	tcase_add_loop_test(tests, listening_beyond_loopback_without_rules_gives_one_warning, 0,
	    sizeof(exposures) / sizeof(exposures[0]));
	return broker_main(suite);
}
