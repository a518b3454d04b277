/* Brokers that the mirror must refuse before it uses Kafka. */
#include <stdio.h>
#include <string.h>

#include "tests/kit/broker.h"
#include "tests/kit/fakebroker.h"
#include "tests/kit/runtool.h"

static const struct {
	struct fake_faults faults;
	const char *arguments;
	int code;
	const char *text;
} rows[] = {
	{ { .only_v2 = true }, "mirror", 3, "METADATA version 3" },
	{ { .only_v1 = true }, "status", 3, "METADATA version 3" },
	{ { .mute = true }, "verify --timeout 200ms", 4, "-b is the broker's address" },
	{ { .mute = true }, "mirror --timeout 200ms", 4, "-b is the broker's address" },
};

START_TEST(an_unusable_broker_ends_the_verb)
{
	static struct fake origin, kafka;
	char program[BROKER_PATH_BYTES], command[256];
	struct run run = { 0 };

	fake_start(&origin, 1, true);
	fake_change(&origin, &rows[_i].faults);
	fake_start(&kafka, 1, true);
	fake_change(&kafka, &(struct fake_faults){ .mute = true });
	broker_build_path("logbroker-kafka", program, sizeof(program));
	snprintf(command, sizeof(command), "%s -b %s -X bootstrap.servers=%s t", rows[_i].arguments, origin.address, kafka.address);
	run_start_program(&run, program, command, -1, -1);
	run_end(&run);
	ck_assert_msg(run.code == rows[_i].code && strstr(run.err, rows[_i].text) != NULL, "exit %d: %s", run.code, run.err);
	run_free(&run);
	fake_stop(&kafka);
	fake_stop(&origin);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("mirror_origin");
	TCase *tests = tcase_create("origin");

	tcase_set_timeout(tests, 120);
	tcase_add_loop_test(tests, an_unusable_broker_ends_the_verb, 0, sizeof(rows) / sizeof(rows[0]));
	suite_add_tcase(suite, tests);
	return broker_main(suite);
}
