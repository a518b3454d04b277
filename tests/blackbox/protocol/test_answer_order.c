/*
 * The order in which a worker sends the answers of one turn. A Unix socket is readable before send returns, and epoll lists
 * descriptors in the order in which they became readable.
 */
#include <poll.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "tests/kit/rest.h"
#include "tests/kit/session.h"

enum { CLIENTS_MAX = 8, SMALL_BYTES = 100, LARGE_BYTES = 20000 };

/*
 * A letter is a client: P produces, Q produces after an earlier FETCH, F waits at the end of the log, and R reads the first record.
 * The requests arrive in the order of `clients`.
 */
static const struct {
	const char *clients;
	size_t record_bytes;
	const char *answers;
} turns[] = {
	{ "FP", SMALL_BYTES, "FP" },
	{ "FQ", SMALL_BYTES, "FQ" },
	{ "FPP", SMALL_BYTES, "FPP" },
	{ "FP", LARGE_BYTES, "PF" },
	{ "FFFP", SMALL_BYTES, "PFFF" },
	{ "RP", LARGE_BYTES, "PR" },
	{ "RRP", SMALL_BYTES, "PRR" },
	{ "FRP", SMALL_BYTES, "PRF" },
};

static const char payload[LARGE_BYTES];

/* The answer to the first request shows that the connection has reached the worker. */
static int
connect_client(char kind)
{
	struct wire_bytes request = { 0 };
	int fd = wire_connect_unix(broker.unix_path);

	if (kind == 'Q')
		wire_put_fetch(&request, 1, "t", 0, 1, 1, 0, 0);
	else
		wire_put_metadata(&request, 1, 1, "t");
	session_send(fd, &request);
	ck_assert_int_eq(wire_expect(fd, 1), WIRE_OK);
	return fd;
}

static void
send_request(int fd, char kind, size_t record_bytes)
{
	struct wire_bytes request = { 0 };

	if (kind == 'P' || kind == 'Q')
		wire_put_produce_one(&request, 2, "t", 0, WIRE_WRITTEN, payload, record_bytes);
	else
		wire_put_fetch(&request, 2, "t", 0, kind == 'F' ? 1 : 0, 2 * LARGE_BYTES, WIRE_DEADLINE_MS, 1);
	session_send(fd, &request);
}

static void
expect_order(int epoll_fd, const int *fds, const char *expected)
{
	struct epoll_event events[CLIENTS_MAX];
	char order[CLIENTS_MAX + 1] = { 0 };
	int count = (int)strlen(expected);

	for (int i = 0; i < count; i++)
		ck_assert_int_eq(poll(&(struct pollfd){ .fd = fds[i], .events = POLLIN }, 1, WIRE_DEADLINE_MS), 1);
	rest_await_programs();
	ck_assert_int_eq(epoll_wait(epoll_fd, events, CLIENTS_MAX, 0), count);
	for (int i = 0; i < count; i++)
		order[i] = (char)events[i].data.u32;
	ck_assert_str_eq(order, expected);
}

START_TEST(only_a_lone_small_batch_leaves_before_an_acknowledgement)
{
	const char *clients = turns[_i].clients;
	int first = session_open(&(struct broker_config){ .workers = 1, .log = "visibility = written\nflush_interval = off\n" });
	int fds[CLIENTS_MAX], count = (int)strlen(clients), epoll_fd = epoll_create1(EPOLL_CLOEXEC);

	ck_assert_int_eq(wire_produce_one(first, "t", 0, WIRE_FORCED, payload, turns[_i].record_bytes, NULL), WIRE_OK);
	for (int i = 0; i < count; i++)
		fds[i] = connect_client(clients[i]);
	rest_await_programs();
	broker_freeze_worker(&broker, broker.workers[0]);
	for (int i = 0; i < count; i++) {
		struct epoll_event event = { EPOLLIN, { .u32 = (uint32_t)clients[i] } };

		ck_assert_int_eq(epoll_ctl(epoll_fd, EPOLL_CTL_ADD, fds[i], &event), 0);
		send_request(fds[i], clients[i], turns[_i].record_bytes);
	}
	broker_thaw_worker(&broker, broker.workers[0]);
	expect_order(epoll_fd, fds, turns[_i].answers);
	close(epoll_fd);
	session_disconnect(fds, count);
	session_close(first);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("answer_order");
	TCase *tests = unit_add_case(suite, "order", UNIT_TIMEOUT_S);

	tcase_add_loop_test(tests, only_a_lone_small_batch_leaves_before_an_acknowledgement, 0, sizeof(turns) / sizeof(turns[0]));
	return broker_main(suite);
}
