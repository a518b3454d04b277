/*
 * counter ADDRESS HTTP_PORT TOPIC: runs the writers of kit/counting.h for counter.sh. It prints "counting" each time every kind of
 * writer has raised the counter further. When the file "stop" exists, it checks the log.
 */
#include <stdlib.h>
#include <unistd.h>

#include "tests/kit/counting.h"
#include "tests/kit/unit.h"
#include "tests/kit/wire.h"

enum { ROUND_BATCHES = 10, TIMEOUT_S = 3600 };

static char **arguments;

START_TEST(the_log_counts_without_a_gap_or_a_double)
{
	struct counting *counting = counting_start(arguments[1], (int)strtol(arguments[2], NULL, 10), arguments[3],
	    (uint64_t)wire_now_ms());

	while (access("stop", F_OK) != 0) {
		counting_await(counting, COUNTING_ACKNOWLEDGED, ROUND_BATCHES);
		puts("counting");
		fflush(stdout);
	}
	ck_assert_int_gt(counting_least(counting, COUNTING_MISMATCH), 0);
	counting_finish(counting);
}
END_TEST

int
main(int count, char **words)
{
	Suite *suite;

	if (count != 4) {
		fputs("usage: counter ADDRESS HTTP_PORT TOPIC\n", stderr);
		return 64;
	}
	arguments = words;
	suite = suite_create("counter");
	tcase_add_test(unit_add_case(suite, "serve", TIMEOUT_S), the_log_counts_without_a_gap_or_a_double);
	return unit_run(suite);
}
