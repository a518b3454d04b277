/* Accepting, pausing and resuming. */
#include "common/service/acceptor.h"

#include <errno.h>
#include <event2/event.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "tests/kit/unit.h"

enum { CLIENTS = 3 };

static const struct {
	int error, before_resume, after_resume;
} rows[] = { { 0, CLIENTS, CLIENTS }, { EMFILE, 1, 2 } };

static int take_error, taken;

static int
take_client(int fd)
{
	close(fd);
	taken++;
	return take_error;
}

static void *
check_memory(void *memory)
{
	ck_assert_ptr_nonnull(memory);
	return memory;
}

static void
connect_clients(int listener)
{
	struct sockaddr_un address;
	socklen_t length = sizeof(address);

	ck_assert_int_eq(getsockname(listener, (struct sockaddr *)&address, &length), 0);
	for (int i = 0; i < CLIENTS; i++) {
		int fd = socket(AF_UNIX, SOCK_STREAM, 0);

		ck_assert_int_eq(connect(fd, (struct sockaddr *)&address, length), 0);
		close(fd);
	}
}

START_TEST(an_error_pauses_the_listener_until_it_is_resumed)
{
	struct acceptor acceptor = { .take = take_client, .advice = "" };
	struct event_base *base = check_memory(event_base_new());

	take_error = rows[_i].error;
	taken = 0;
	ck_assert_int_eq(endpoints_open_private(&acceptor.endpoints), 0);
	acceptor_start(&acceptor, base, check_memory);
	connect_clients(acceptor.endpoints.list[0].descriptor);
	event_base_loop(base, EVLOOP_NONBLOCK);
	ck_assert_int_eq(taken, rows[_i].before_resume);
	acceptor_resume(&acceptor);
	event_base_loop(base, EVLOOP_NONBLOCK);
	ck_assert_int_eq(taken, rows[_i].after_resume);
	acceptor_close(&acceptor);
	acceptor_resume(&acceptor);	/* the timer of a stopping server still calls it */
	acceptor_close(&acceptor);
	event_base_free(base);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("acceptor");
	TCase *tests = unit_add_case(suite, "acceptor", UNIT_TIMEOUT_S);

	tcase_add_loop_test(tests, an_error_pauses_the_listener_until_it_is_resumed, 0, sizeof(rows) / sizeof(rows[0]));
	return unit_run(suite);
}
