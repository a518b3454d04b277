/* The test kit waits until programs are idle before it counts descriptors, and before it moves a clock. */
#include <poll.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "tests/kit/broker.h"
#include "tests/kit/clockhold.h"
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

/* Works for 50 ms on each byte, and passes it on. */
static pid_t
start_relay(int from, int to)
{
	pid_t pid = fork();
	char byte;

	ck_assert_int_ge(pid, 0);
	if (pid > 0)
		return pid;
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	while (read(from, &byte, 1) == 1) {
		for (int64_t until_ms = wire_now_ms() + 50; wire_now_ms() < until_ms;)
			continue;
		if (write(to, &byte, 1) != 1)
			break;
	}
	_exit(1);
}

/* A byte passes through two programs. In the second row, the last program is frozen and must not block the clock forever. */
START_TEST(the_clock_moves_after_the_programs_have_taken_their_input)
{
	int in[2], between[2], out[2];
	bool frozen = _i == 1;
	pid_t first, last;

	ck_assert(pipe(in) == 0 && pipe(between) == 0 && socketpair(AF_UNIX, SOCK_STREAM, 0, out) == 0);
	last = start_relay(between[0], out[1]);
	first = start_relay(in[0], between[1]);
	if (frozen)
		broker_freeze(last);
	clockhold_stop();
	ck_assert_int_eq(write(in[1], "a", 1), 1);
	clockhold_advance(1);
	ck_assert_int_eq(poll(&(struct pollfd){ .fd = frozen ? between[0] : out[0], .events = POLLIN }, 1, 0), 1);
	broker_end_holder(first);
	broker_end_holder(last);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("rest");
	TCase *tests = unit_add_case(suite, "rest", 120);

	tcase_add_loop_test(tests, short_lived_descriptors_are_not_counted, 0, sizeof(measures) / sizeof(*measures));
	tcase_add_loop_test(tests, the_clock_moves_after_the_programs_have_taken_their_input, 0, 2);
	return unit_run(suite);
}
