/* Which bytes of a pipe count as processed. */
#include "client/tool/delivery/drain.h"

#include <sys/socket.h>

#include <unistd.h>

#include "common/clock.h"
#include "tests/kit/unit.h"

static struct output output;
static struct drain drain;
static int reader;

static void
write_ten_bytes(const int ends[2])
{
	reader = ends[0];
	ck_assert_int_eq(output_open(&output, ends[1]), 0);
	drain_open(&drain, &output);
	output_put_text(&output, "0123456789");
	ck_assert_int_eq(output_flush(&output), 0);
}

static void
open_pipe(void)
{
	int ends[2];

	ck_assert_int_eq(pipe(ends), 0);
	write_ten_bytes(ends);
}

static void
close_pipe(void)
{
	close(output.fd);
	output_free(&output);
	if (reader >= 0)
		close(reader);
}

static void
take_bytes(int count)
{
	char bytes[10];

	ck_assert_int_eq(read(reader, bytes, (size_t)count), count);
	drain_measure(&drain, &output);
}

START_TEST(bytes_are_done_when_the_reader_takes_more)
{
	take_bytes(4);
	drain_measure(&drain, &output);
	ck_assert_int_eq(drain.done_bytes, 0);
	take_bytes(6);
	ck_assert_int_eq(drain.done_bytes, 4);
}
END_TEST

START_TEST(bytes_of_another_writer_confirm_nothing)
{
	take_bytes(4);
	ck_assert_int_eq(write(output.fd, "abc", 3), 3);
	drain_measure(&drain, &output);
	ck_assert_int_eq(drain.done_bytes, 0);
	take_bytes(9);
	ck_assert_int_eq(drain.done_bytes, 4);
	ck_assert_int_eq(drain.taken_bytes, 10);
}
END_TEST

static const struct {
	int taken_bytes, idle_s;
	bool exited;
	int done_bytes;
} idlers[] = { { 10, 60, false, 10 }, { 10, 30, false, 0 }, { 10, 60, true, 0 }, { 9, 3600, false, 0 } };

START_TEST(all_is_done_when_a_live_reader_has_had_an_empty_pipe_for_a_minute)
{
	take_bytes(idlers[_i].taken_bytes);
	drain.taken_ns -= idlers[_i].idle_s * (int64_t)CLOCK_NS_PER_S;
	if (idlers[_i].exited) {
		close(reader);
		reader = -1;
	}
	drain_measure(&drain, &output);
	ck_assert_int_eq(drain.done_bytes, idlers[_i].done_bytes);
}
END_TEST

START_TEST(a_socket_that_is_closed_unread_confirms_nothing)
{
	bool reads_all = _i == 1;
	int ends[2];

	close_pipe();
	ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM, 0, ends), 0);
	write_ten_bytes(ends);
	take_bytes(10);
	output_put_text(&output, "last");
	ck_assert_int_eq(output_flush(&output), 0);
	ck_assert_int_eq(read(reader, (char[4]){ 0 }, reads_all ? 4 : 0), reads_all ? 4 : 0);
	close(reader);
	reader = -1;
	drain_measure(&drain, &output);
	ck_assert_int_eq(drain.done_bytes, reads_all ? 10 : 0);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("drain");
	TCase *tests = unit_add_case(suite, "drain", UNIT_TIMEOUT_S);

	tcase_add_checked_fixture(tests, open_pipe, close_pipe);
	tcase_add_test(tests, bytes_are_done_when_the_reader_takes_more);
	tcase_add_test(tests, bytes_of_another_writer_confirm_nothing);
	tcase_add_loop_test(tests, all_is_done_when_a_live_reader_has_had_an_empty_pipe_for_a_minute, 0,
	    sizeof(idlers) / sizeof(idlers[0]));
	tcase_add_loop_test(tests, a_socket_that_is_closed_unread_confirms_nothing, 0, 2);
	return unit_run(suite);
}
