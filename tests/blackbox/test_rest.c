/* The kit's counts of descriptors, on which the tests for leaks depend. */
#include <signal.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "tests/kit/broker.h"
#include "tests/kit/procs.h"
#include "tests/kit/unit.h"
#include "tests/kit/wire.h"

static int (*const measures[])(pid_t) = { broker_fd_count, broker_socket_count, procs_lowest_free_fd };

/* Holds one more socket while it runs, which is most of the time. */
static _Noreturn void
open_and_close_sockets(void)
{
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	for (;; usleep(1000)) {
		int fd = socket(AF_UNIX, SOCK_STREAM, 0);

		for (int64_t until_ms = wire_now_ms() + 3; wire_now_ms() < until_ms;)
			continue;
		close(fd);
	}
}

START_TEST(short_lived_descriptors_are_not_counted)
{
	pid_t idle = broker_fork_holder(), busy = fork();
	int expected;

	if (busy == 0)
		open_and_close_sockets();
	ck_assert_int_gt(busy, 0);
	expected = measures[_i](idle);
	for (int round = 0; round < 20; round++, usleep(700))
		ck_assert_int_eq(measures[_i](busy), expected);
	broker_end_holder(busy);
	broker_end_holder(idle);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("rest");
	TCase *tests = unit_add_case(suite, "rest", 120);

	tcase_add_loop_test(tests, short_lived_descriptors_are_not_counted, 0, sizeof(measures) / sizeof(*measures));
	return unit_run(suite);
}
