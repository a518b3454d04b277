/* logbroker trim while a client's request waits in the broker. trim.sh has the cases that need no wire client. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/kit/runtool.h"
#include "tests/kit/session.h"

enum { STATUS_BUSY = 9 };

static struct run run;

static void
start_tool(struct run *tool, const char *words, const char *input)
{
	char address[BROKER_PATH_BYTES + 8];
	int fd = run_file(input, strlen(input));

	snprintf(address, sizeof(address), "unix:%s", broker.unix_path);
	setenv("LOGBROKER_CONTROL", broker.control_path, 1);
	run_start(tool, address, words, fd);
	close(fd);
}

/* The tool succeeds, and prints `text`. */
static void
expect_output(const char *words, const char *input, const char *text)
{
	start_tool(&run, words, input);
	run_end(&run);
	ck_assert_msg(run.code == 0 && strstr(run.out, text) != NULL, "%s exited with %d: %s%s", words, run.code, run.out, run.err);
}

/* With its header, each record takes 100 bytes. */
static void
put_records(int first, int last)
{
	char input[2048];
	size_t used = 0;

	for (int number = first; number <= last; number++)
		used += (size_t)snprintf(input + used, sizeof(input) - used, "%092d\n", number);
	expect_output("produce -a forced --batch-records 5 --linger 20s t", input, "");
}

START_TEST(a_held_fetch_below_the_limit_ends_and_one_at_the_end_waits)
{
	int behind = session_open(&(struct broker_config){ .log = "segment_bytes = 1KiB\n", .in_memory = true });
	int ahead = session_connect();
	struct wire_bytes request = { 0 };
	const char *reader;

	put_records(0, 14);
	wire_put_fetch(&request, 1, "t", 0, 12, 4096, WIRE_DEADLINE_MS, 4096);
	session_send(behind, &request);
	wire_put_fetch(&request, 2, "t", 0, 15, 4096, WIRE_DEADLINE_MS, 1);
	session_send(ahead, &request);
	session_settle("logbroker_fetch_held", NULL, 2);
	expect_output("trim t --all", "", "at offset 12 would lose up to 3 records");
	reader = strstr(run.out, "t/0: reader 127.0.0.1:");
	ck_assert_ptr_nonnull(reader);
	ck_assert_ptr_null(strstr(reader + 1, "t/0: reader 127.0.0.1:"));
	expect_output("trim t --all -o json", "", "\"pid\":null,\"position\":12,\"loses\":3}]");
	expect_output("trim t --before 14 -o json", "", "\"readers\":[]");
	expect_output("trim t --all --apply", "", "starts at offset 15");
	ck_assert_int_eq(wire_expect(behind, 1), WIRE_OFFSET_OUT_OF_RANGE);
	session_settle("logbroker_fetch_held", NULL, 1);
	put_records(15, 15);
	ck_assert_int_eq(wire_expect(ahead, 2), WIRE_OK);
	run_free(&run);
	close(ahead);
	session_close(behind);
}
END_TEST

/* A preview is refused as busy only after the trim has begun. The preview may win the race, so the trim retries. */
static void
begin_trim(struct run *trim)
{
	start_tool(trim, "trim t --all --apply", "");
	do {
		if (run_has_ended(trim)) {
			run_end(trim);
			ck_assert_int_eq(trim->code, STATUS_BUSY);
			start_tool(trim, "trim t --all --apply", "");
		}
		usleep(10000);
		start_tool(&run, "trim t --all", "");
		run_end(&run);
	} while (run.code != STATUS_BUSY);
}

START_TEST(records_that_arrive_before_the_roll_stay)
{
	int fd;
	struct wire_bytes request = { 0 };
	struct run trim = { 0 };

	procs_start_with_badsync(&broker, &(struct broker_config){ .log = "visibility = written\nflush_interval = off\n",
	    .in_memory = true });
	fd = session_connect();
	procs_let_barriers(&broker, "hold");
	wire_put_produce_one(&request, 1, "t", 0, WIRE_FORCED, "old", 3);
	session_send(fd, &request);
	procs_wait_held(&broker);
	begin_trim(&trim);
	expect_output("topics t", "", "");	/* this connection reaches the worker after the TRIM */
	wire_put_produce_one(&request, 2, "t", 0, WIRE_WRITTEN, "new", 3);
	session_send(fd, &request);
	ck_assert(procs_wait_read(fd, WIRE_DEADLINE_MS));
	ck_assert(!run_has_ended(&trim));
	procs_let_barriers(&broker, "work");
	ck_assert(wire_expect(fd, 1) == WIRE_OK && wire_expect(fd, 2) == WIRE_OK);
	run_end(&trim);
	ck_assert_ptr_nonnull(strstr(trim.out, "removed offsets 0 to 0"));
	expect_output("consume t", "", "");
	ck_assert_str_eq(run.out, "new\n");
	run_free(&trim);
	run_free(&run);
	session_close(fd);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("trim");
	TCase *tests = unit_add_case(suite, "trim", UNIT_TIMEOUT_S);

	tcase_add_test(tests, a_held_fetch_below_the_limit_ends_and_one_at_the_end_waits);
	tcase_add_test(tests, records_that_arrive_before_the_roll_stay);
	return broker_main(suite);
}
